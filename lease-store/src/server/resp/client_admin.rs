//! `CLIENT LIST` and `CLIENT KILL`. Both act on this node's connections only.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use lease_core::redis::{shown, syntax_error};
use lease_core::wire::{Reply, Request};

use super::answer::Answer;
use super::plan::Plan;
use super::registry::{Client, Registration, State};
use super::session::Session;
use super::verb::{err, err_quoting, is, lowercase, parse, subcommand, wrong_arity};
use crate::runtime::{TimeSlice, Tokio};

/// Limits the work per connection of one `CLIENT KILL`.
const FILTERS_MAX: usize = 16;

/// Whether a `CLIENT` request is one of these subcommands.
pub(super) fn handles(request: &Request) -> bool {
    request
        .arg(1)
        .is_some_and(|word| is(word, "LIST") || is(word, "KILL"))
}

pub(super) fn plan(own: &mut Registration, session: &Session, request: &Request) -> Plan {
    own.update(session);
    let (subcommand, arguments) = subcommand(request);
    let planned = match subcommand.as_str() {
        "list" => list(own, &arguments),
        _ => kill(own, &arguments),
    };
    planned.unwrap_or_else(Plan::Now)
}

/// Formats one line of `CLIENT LIST` or `CLIENT INFO`.
pub(super) fn describe(client: &Client) -> String {
    let (age, details) = (client.age(), client.details());
    let flags = match details.state {
        State::Normal => 'N',
        State::Subscribed => 'P',
        State::InTransaction => 'x',
        State::Waiting => 'b',
    };
    let command = match details.command.as_slice() {
        [] => "NULL".to_owned(),
        command => lowercase(command),
    };
    format!(
        "id={} addr={} laddr={} name={} age={} idle={} flags={flags} db={} cmd={command} user={} resp={}\n",
        client.id,
        client.address,
        client.local,
        String::from_utf8_lossy(&details.name),
        age.as_secs(),
        age.saturating_sub(details.active_at).as_secs(),
        details.database,
        details.user,
        details.protocol,
    )
}

fn list(own: &Registration, arguments: &[&[u8]]) -> Result<Plan, Reply> {
    let mut clients = own.registry.clients();
    match arguments {
        [] => {}
        [option, kind] if is(option, "TYPE") => {
            let filter = Filter::parse(option, kind)?;
            clients.retain(|client| filter.matches(client));
        }
        [option, ids @ ..] if is(option, "ID") && !ids.is_empty() => {
            let ids: Option<BTreeSet<i128>> = ids.iter().map(|id| parse(id)).collect();
            let ids = ids.ok_or_else(|| err("Invalid client ID"))?;
            clients.retain(|client| ids.contains(&client.id.into()));
        }
        _ => return Err(syntax_error().into()),
    }
    Ok(yielding(async move {
        let (mut text, mut slice) = (String::new(), TimeSlice::<Tokio>::begin());
        for client in clients {
            text.push_str(&describe(&client));
            slice.yield_if_over().await;
        }
        Reply::Verbatim(text.into())
    }))
}

fn kill(own: &Registration, arguments: &[&[u8]]) -> Result<Plan, Reply> {
    let filters = match arguments {
        [] => return Err(wrong_arity("client|kill")),
        [address] => vec![Filter::Address(parse(address))],
        _ => filters(own.client.id, arguments)?,
    };
    let mut victims = own.registry.clients();
    victims.retain(|client| filters.iter().all(|filter| filter.matches(client)));
    let reply = match (arguments.len(), victims.len()) {
        (1, 0) => err("No such client"),
        (1, _) => Reply::OK,
        (_, count) => Reply::count(count as u64),
    };
    for victim in victims.iter().filter(|victim| victim.id != own.client.id) {
        tracing::info!(peer = %victim.address, by = %own.client.address, "closing client connection: CLIENT KILL");
        own.registry.kill(victim);
    }
    if victims.iter().any(|victim| victim.id == own.client.id) {
        return Ok(Plan::Last(reply));
    }
    Ok(yielding(std::future::ready(reply)))
}

/// Each request scans every connection, so a pipeline of them must let Raft run in between.
fn yielding(reply: impl Future<Output = Reply> + Send + 'static) -> Plan {
    Plan::Read(Box::pin(async {
        tokio::task::yield_now().await;
        Answer::from(reply.await)
    }))
}

fn filters<'a>(own_id: u64, arguments: &[&'a [u8]]) -> Result<Vec<Filter<'a>>, Reply> {
    let (mut filters, mut skip_me) = (Vec::new(), true);
    for pair in arguments.chunks(2) {
        match pair {
            [option, value] if is(option, "SKIPME") && (is(value, "YES") || is(value, "NO")) => {
                skip_me = is(value, "YES");
            }
            [option, value] if filters.len() < FILTERS_MAX => filters.push(Filter::parse(option, value)?),
            _ => return Err(syntax_error().into()),
        }
    }
    filters.extend(skip_me.then_some(Filter::Except(own_id)));
    Ok(filters)
}

enum Filter<'a> {
    Id(u64),
    Except(u64),
    Address(Option<SocketAddr>),
    Local(Option<SocketAddr>),
    User(&'a [u8]),
    AgeAtLeast(u64),
    Subscribed(bool),
    /// Peers use their own port, so this matches nothing.
    Replication,
}

impl<'a> Filter<'a> {
    fn parse(option: &[u8], value: &'a [u8]) -> Result<Self, Reply> {
        let positive = |name: &str| {
            let number = parse::<u64>(value).filter(|number| *number > 0);
            number.ok_or_else(|| err(format!("{name} should be greater than 0")))
        };
        Ok(match option.to_ascii_uppercase().as_slice() {
            b"ID" => Self::Id(positive("client-id")?),
            b"MAXAGE" => Self::AgeAtLeast(positive("maxage")?),
            b"ADDR" => Self::Address(parse(value)),
            b"LADDR" => Self::Local(parse(value)),
            b"USER" => Self::User(value),
            b"TYPE" => match value.to_ascii_lowercase().as_slice() {
                b"normal" => Self::Subscribed(false),
                b"pubsub" => Self::Subscribed(true),
                b"master" | b"replica" | b"slave" => Self::Replication,
                _ => return Err(err_quoting(&[b"Unknown client type '", shown(value, 128), b"'"])),
            },
            _ => return Err(syntax_error().into()),
        })
    }

    fn matches(&self, client: &Client) -> bool {
        match *self {
            Self::Id(id) => client.id == id,
            Self::Except(id) => client.id != id,
            Self::Address(address) => address == Some(client.address),
            Self::Local(address) => address == Some(client.local),
            Self::User(name) => client.details().user.as_bytes() == name,
            Self::AgeAtLeast(seconds) => client.age().as_secs() >= seconds,
            Self::Subscribed(wanted) => (client.details().state == State::Subscribed) == wanted,
            Self::Replication => false,
        }
    }
}
