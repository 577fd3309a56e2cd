//! `SENTINEL` and `ROLE`.

use lease_core::wire::{ErrorWord, Line, Reply, Request};

use super::Mode;
use super::monitor::View;
use super::tracker::Node;
use crate::config::sentinel::HostPort;
use crate::server::resp::connection::Connection;
use crate::server::resp::verb::{Verb, err, lowercase, unknown_subcommand, wrong_subcommand_arity};

impl Connection {
    /// `ROLE`. Every node accepts writes, so its client port always reports a master.
    pub(in crate::server::resp) fn role(&self) -> Reply {
        Reply::Array(match self.facts.mode {
            Mode::Standalone => vec![Reply::word("master"), Reply::Integer(0), Reply::Array(Vec::new())],
            Mode::Sentinel => {
                let names = vec![Reply::bulk(self.facts.sentinel.name.as_str())];
                vec![Reply::word("sentinel"), Reply::Array(names)]
            }
        })
    }

    /// `SENTINEL subcommand [name]`
    pub(in crate::server::resp) fn sentinel(&self, request: &Request) -> Reply {
        let subcommand = lowercase(request.arg(1).unwrap_or_default());
        let arguments = match subcommand.as_str() {
            "masters" | "myid" => 2,
            "get-master-addr-by-name" | "master" | "sentinels" | "replicas" | "slaves" | "ckquorum" => 3,
            "failover" => {
                return err("SENTINEL FAILOVER is not supported; use `lease-store cluster transfer`");
            }
            _ => return unknown_subcommand(request),
        };
        if request.len() != arguments {
            return wrong_subcommand_arity(request);
        }
        let (view, name) = (self.facts.sentinel.view(), self.facts.sentinel.name.as_str());
        let is_ours = request.arg(2).is_none_or(|asked| asked == name.as_bytes());
        match (subcommand.as_str(), view.master.as_ref().filter(|_| is_ours)) {
            ("myid", _) => Reply::bulk(run_id(view.own)),
            ("masters", master) => Reply::Array(master.iter().map(|node| self.master(node, &view)).collect()),
            ("get-master-addr-by-name", None) => Reply::NilArray,
            ("get-master-addr-by-name", Some(master)) => {
                let HostPort { host, port } = self.resolved(&master.addresses.client);
                Reply::Array(vec![Reply::bulk(host), Reply::bulk(port.to_string())])
            }
            _ if !is_ours => err("No such master with that name"),
            ("sentinels", _) => Reply::Array(self.sentinels(&view).collect()),
            ("replicas" | "slaves", _) => Reply::Array(Vec::new()),
            ("master", Some(master)) => self.master(master, &view),
            (_, Some(_)) => Reply::Simple(Line::from_static("OK This node is in contact with a quorum")),
            // An error makes node-redis ask the next sentinel. With a record flagged `s_down` it would ask this one again.
            (_, None) => Reply::error(
                ErrorWord::ClusterDown,
                "this node knows no leader; ask another node",
            ),
        }
    }

    /// The lines of the `sentinel` section of `INFO`.
    pub(in crate::server::resp) fn sentinel_info(&self) -> String {
        let (view, name) = (self.facts.sentinel.view(), self.facts.sentinel.name.as_str());
        let sentinels = self.sentinels(&view).count().saturating_add(1);
        view.master.map_or("sentinel_masters:0\r\n".to_owned(), |master| {
            let address = self.resolved(&master.addresses.client);
            format!(
                "sentinel_masters:1\r\n\
                 master0:name={name},status=ok,address={address},slaves=0,sentinels={sentinels}\r\n"
            )
        })
    }

    /// Returns the error for a command that the second listener does not serve.
    pub(in crate::server::resp) fn refuse_in_sentinel_mode(&self, verb: Verb) -> Option<Reply> {
        use Verb::{Local, Psubscribe, Punsubscribe, Quit, Reset, Subscribe, Unsubscribe};
        let is_served = self.facts.mode == Mode::Standalone
            || matches!(
                verb,
                Local(_) | Subscribe | Psubscribe | Unsubscribe | Punsubscribe | Quit | Reset
            );
        let text = "this is a Sentinel port and serves no data; connect to the address that \
                    SENTINEL GET-MASTER-ADDR-BY-NAME returns";
        (!is_served).then(|| err(text))
    }

    fn master(&self, master: &Node, view: &View) -> Reply {
        let name = self.facts.sentinel.name.as_str();
        let mut fields = self.record(name, master.id, &master.addresses.client, "master");
        fields.extend([
            field("role-reported", "master"),
            field("config-epoch", view.term),
            field("num-slaves", 0),
            field("num-other-sentinels", self.sentinels(view).count()),
            field("quorum", view.quorum),
        ]);
        Reply::Map(fields)
    }

    /// Lists the other nodes' listeners of the same kind as this one. Without a quorum, it lists none: Redisson
    /// ignores an empty list, but forgets every node that any other list omits or flags.
    fn sentinels(&self, view: &View) -> impl Iterator<Item = Reply> {
        view.others.iter().filter_map(|node| {
            let address = match self.facts.mode {
                _ if !view.reaches_quorum => return None,
                Mode::Standalone => &node.addresses.client,
                Mode::Sentinel => node.addresses.sentinel.as_ref()?,
            };
            let flags = if node.is_reachable {
                "sentinel"
            } else {
                "s_down,sentinel,disconnected"
            };
            Some(Reply::Map(self.record(&run_id(node.id), node.id, address, flags)))
        })
    }

    /// The first fields of a record, in Redis's order: Predis reads them by position.
    fn record(&self, name: &str, node: u64, address: &HostPort, flags: &str) -> Vec<(Reply, Reply)> {
        let HostPort { host, port } = self.resolved(address);
        vec![
            field("name", name),
            field("ip", host),
            field("port", port),
            field("runid", run_id(node)),
            field("flags", flags),
        ]
    }

    /// A single node on a wildcard address has no peer address, so it reports the one that this client connected to.
    fn resolved(&self, address: &HostPort) -> HostPort {
        address.or_host(&HostPort::from(self.registration.client.local).host)
    }
}

fn field(name: &'static str, value: impl ToString) -> (Reply, Reply) {
    (Reply::word(name), Reply::bulk(value.to_string()))
}

/// The node id, as the 40 hexadecimal digits of a Redis run id.
fn run_id(node: u64) -> String {
    format!("{node:040x}")
}
