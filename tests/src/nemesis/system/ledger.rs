//! A ledger: its services, each with a publisher, and the item server that they deliver to.

use std::io;
use std::process::Command;
use std::sync::Arc;

use serde_json::Value;

use super::host::Host;
use super::process::{Process, Subject};
use super::{Endpoint, ask, role};
use crate::books::{Audit, Books, OutboxRow, Receipt, Reversal};
use crate::http::Request;
use crate::nemesis::control::Protection;
use crate::nemesis::failure::Result;
use crate::nemesis::pace::Pace;
use crate::nemesis::workload::{AMOUNT_MAX, CLAIMS, Store};
use crate::proxy::Proxy;

/// A process that serves HTTP.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) endpoint: Endpoint,
    pub(crate) process: Arc<Process>,
}

#[derive(Debug)]
pub(crate) struct Ledger {
    pub(crate) store: Store,
    pub(crate) services: Vec<Server>,
    pub(crate) items: Server,
}

/// Runs the command that creates the ledger in `store`.
fn create(host: &Host, command: &str, store: &str) -> Result {
    let mut program = Command::new(&host.binaries.ledger);
    let output = program.args([command, "--outbox", "--store", store]).output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned()).into()),
    }
}

impl Ledger {
    /// Prepares one service on a sled directory.
    pub(super) fn on_sled(host: &Host, without: Option<Protection>) -> Result<Self> {
        let mut ledger = Self::without_services(host, Store::Sled, without)?;
        let (name, endpoint) = ("ledger-sled", Endpoint::new(host, Proxy::before)?);
        let directory = host.directory.join(name);
        let store = format!("sled:{}", directory.display());
        create(host, "create", &store)?;
        let mut command = ledger.serve(host, &endpoint, &store);
        if without == Some(Protection::Fencing) {
            command = role("unfenced-ledger")?;
            command
                .arg(endpoint.listen.to_string())
                .arg(directory)
                .arg(ledger.target());
        }
        let process = host.process(name, command)?;
        process.start()?;
        ledger.services.push(Server { endpoint, process });
        Ok(ledger)
    }

    /// Makes the disk skip syncs once the ledger exists. If a power cut also undid its creation, the ledger would
    /// refuse to open, and the checker would never see the lost receipts.
    pub(crate) fn skip_syncs(&self, pace: &Pace) -> Result {
        self.services.iter().try_for_each(|Server { process, .. }| {
            process.wait_until_ready(pace)?;
            process.order(Subject::LyingDisk, Some("sync lies"))
        })
    }

    /// Prepares two services on one database. They divide the deliveries using leases from the store at `nodes`.
    pub(super) fn on_postgres(
        host: &Host,
        database: &Endpoint,
        nodes: &str,
        without: Option<Protection>,
    ) -> Result<Self> {
        let mut ledger = Self::without_services(host, Store::Postgres, without)?;
        let url = format!(
            "postgres://postgres@{}/postgres?sslmode=disable",
            database.proxy.address()
        );
        create(host, "migrate", &url)?;
        for name in ["ledger-postgres-1", "ledger-postgres-2"] {
            let endpoint = Endpoint::new(host, Proxy::before)?;
            let mut command = ledger.serve(host, &endpoint, &url);
            command.args(["--publish-guard", nodes, "--publish-guard-name=rewards"]);
            let process = host.process(name, command)?;
            process.start()?;
            ledger.services.push(Server { endpoint, process });
        }
        Ok(ledger)
    }

    fn without_services(host: &Host, store: Store, without: Option<Protection>) -> Result<Self> {
        let endpoint = Endpoint::new(host, Proxy::before)?;
        let mut command = role("item-server")?;
        command
            .arg(endpoint.listen.to_string())
            .arg(format!("--amount-max={AMOUNT_MAX}"));
        command.args((without == Some(Protection::Idempotency)).then_some("--forget-keys"));
        let process = host.process(&format!("items-{}", store.name()), command)?;
        process.start()?;
        Ok(Self {
            store,
            services: Vec::new(),
            items: Server { endpoint, process },
        })
    }

    fn serve(&self, host: &Host, endpoint: &Endpoint, store: &str) -> Command {
        let mut command = Command::new(&host.binaries.ledger);
        command.args([
            "serve",
            "--trust-local-users",
            "--store",
            store,
            "--listen",
            &endpoint.listen.to_string(),
        ]);
        command.args(["--target", &self.target(), "--target-timeout", "1"]);
        command.args(["--target-remembers", "86400"]);
        command
    }

    fn target(&self) -> String {
        format!("http://{}/items", self.items.endpoint.proxy.address())
    }

    /// Whether the ledger reports that nothing is left to deliver.
    pub(crate) fn is_drained(&self) -> bool {
        self.store.players().iter().all(|player| {
            let open = self.get(&format!("/v1/outbox?player_id={player}&limit=1"));
            open.is_some_and(|open| open.get("deliveries") == Some(&Value::Array(Vec::new())))
        })
    }

    /// Returns the contents of the ledger and its item server, or `None` if either does not reply or deliveries remain.
    pub(crate) fn books(&self) -> Option<Books> {
        let audit = self.get("/v1/audit").filter(|_| self.is_drained())?;
        let outbox = |state| -> Option<Vec<_>> {
            let rows = self.pages(&format!("/v1/outbox?state={state}"), "deliveries")?;
            rows.iter().map(OutboxRow::from_json).collect()
        };
        let mut books = Books {
            audit: Audit::from_json(&audit)?,
            outbox: outbox("all")?,
            dead_letters: outbox("dead")?.iter().map(|row| row.id).collect(),
            effects: self.effects()?,
            ..Books::default()
        };
        for player in self.store.players() {
            for row in self.pages(&format!("{CLAIMS}?player_id={player}"), "claims")? {
                books.claims.push(Receipt::from_json(row.get("receipt")?)?);
                books.reversals.extend(Reversal::from_json(row.get("reversal")?));
            }
        }
        (self.get("/v1/audit")? == audit).then_some(books)
    }

    fn effects(&self) -> Option<Vec<String>> {
        let answer = Request::new("GET", "/effects")
            .send(self.items.endpoint.listen)
            .ok()?;
        let key = |line| {
            Some(
                serde_json::from_str::<Value>(line)
                    .ok()?
                    .get("idempotency_key")?
                    .as_str()?
                    .to_owned(),
            )
        };
        answer.body.lines().map(key).collect()
    }

    fn pages(&self, query: &str, field: &str) -> Option<Vec<Value>> {
        let (mut rows, mut after) = (Vec::new(), String::new());
        loop {
            let mut page = self.get(&format!("{query}&limit=500{after}"))?;
            rows.append(page.get_mut(field)?.as_array_mut()?);
            match page.get("next")?.as_str() {
                Some(next) => after = format!("&after={next}"),
                None => return Some(rows),
            }
        }
    }

    fn get(&self, path: &str) -> Option<Value> {
        ask(self.services.first()?.endpoint.listen, &Request::new("GET", path))
    }
}
