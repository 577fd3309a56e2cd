//! One client of the load generator.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease_core::FenceToken;
use lease_core::wire::{AcquireReply, ReleaseReply, RenewReply, Reply};

use super::{Load, Shared, State, owner_prefix, seed};
use crate::clock::{Deadline, SOON, Stopwatch};
use crate::history::{History, Op, Outcome, Record};
use crate::random::Random;
use crate::resp::has_no_outcome;
use crate::resp::{Client, encoded};
use crate::show::show;
use crate::sweep::is_whole;

/// The number of names that only one client uses.
const OWN: u64 = 4;
/// The number of names that all clients use.
const SHARED: u64 = 4;
/// Longer than any test.
const LONG_MS: u64 = 600_000;
const SHORT_MS: u64 = 3_000;
/// The delay before the next node is tried.
const RETRY_AFTER: Duration = Duration::from_millis(10);
/// The time between two requests of a client that is in no hurry.
const REST: Duration = Duration::from_millis(150);

/// What a client does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Takes leases that expire during the test, and abandons some.
    ShortLeases,
    /// Takes leases that outlast the test.
    LongLeases,
    /// As `LongLeases`, and fails if a retried acquire finds that its lease has ended.
    LastingLeases,
    /// Takes a new name each time with `SET NX PX`.
    PlainSet,
}

pub(super) struct Worker {
    process: u32,
    role: Role,
    timeout: Duration,
    /// Selects the node to connect to.
    node: usize,
    random: Random,
    history: Arc<History>,
    clock: Stopwatch,
    shared: Arc<Shared>,
    client: Option<Client>,
    /// The token of each lease that it holds.
    held: BTreeMap<String, u64>,
    next_request: u64,
}

impl Worker {
    pub(super) fn new(load: &Load, process: u32, role: Role, timeout: Duration) -> Self {
        Self {
            process,
            role,
            timeout,
            node: usize::try_from(process).unwrap_or_default(),
            random: Random::new(seed() ^ u64::from(process)),
            history: Arc::clone(&load.history),
            clock: load.clock,
            shared: Arc::clone(&load.shared),
            client: None,
            held: BTreeMap::new(),
            next_request: 0,
        }
    }

    pub(super) fn run(mut self) {
        let rests = !is_whole();
        while !self.shared.lock().stopped {
            if rests {
                self.rest();
            }
            if self.role == Role::PlainSet {
                self.set();
                continue;
            }
            if self.random.percent(self.shared.lock().roaming_percent) {
                (self.client, self.node) = (None, self.node + 1);
            }
            let resource = match self.random.percent(75) {
                true => format!("own-{}-{}", self.process, self.random.below(OWN)),
                false => format!("shared-{}", self.random.below(SHARED)),
            };
            match self.held.get(&resource).copied() {
                None => self.acquire(&resource),
                // Like a client that dies: the lease expires.
                Some(_) if self.role == Role::ShortLeases && self.random.percent(10) => {
                    self.held.remove(&resource);
                }
                Some(token) if self.random.percent(50) => self.renew(&resource, token),
                Some(token) => self.release(&resource, token),
            }
        }
    }

    fn rest(&self) {
        let is_calm = |state: &mut State| !state.stopped && self.clock.micros() > state.hurries_until;
        let redirected = &self.shared.redirected;
        drop(redirected.wait_timeout_while(self.shared.lock(), REST, is_calm));
    }

    const fn ttl_ms(&self) -> u64 {
        match self.role {
            Role::ShortLeases => SHORT_MS,
            Role::LongLeases | Role::LastingLeases | Role::PlainSet => LONG_MS,
        }
    }

    fn record(&self, op: Op, resource: &str) -> Record {
        Record {
            process: self.process,
            op,
            resource: resource.to_owned(),
            request_id: None,
            call: 0,
            returned: None,
            outcome: Outcome::Unknown,
            token: None,
            ttl_ms: None,
        }
    }

    /// Takes the open connection, or opens one.
    fn connection(&mut self) -> Option<Client> {
        if let Some(client) = self.client.take() {
            return Some(client);
        }
        let addresses = self.shared.lock().addresses.clone();
        let address = addresses.get(self.node.checked_rem(addresses.len())?)?;
        let client = Client::try_connect(*address).ok()?;
        client.socket().set_read_timeout(Some(self.timeout)).ok()?;
        Some(client)
    }

    /// Moves to the next node after a delay, which a redirect or a stop cuts short.
    fn back_off(&mut self) {
        self.node += 1;
        drop(
            self.shared
                .redirected
                .wait_timeout(self.shared.lock(), RETRY_AFTER),
        );
    }

    /// Records an attempt that got a reply, and keeps its connection.
    fn complete(&mut self, client: Client, record: Record) {
        self.client = Some(client);
        let (is_grant, call) = (
            (record.op, record.outcome) == (Op::Acquire, Outcome::Ok),
            record.call,
        );
        self.history.add(record);
        let mut state = self.shared.lock();
        state.replies += 1;
        state.grants += u64::from(is_grant && call > state.marked_at);
        self.shared.progressed.notify_all();
    }

    /// Retries a request until its outcome is known, and records every attempt. `decode` fills in the last record.
    ///
    /// Returns `None` if the load was stopped without a server.
    fn call<T, E: std::fmt::Display>(
        &mut self,
        args: &[&str],
        template: &Record,
        decode: impl Fn(Reply, &mut Record) -> Result<T, E>,
    ) -> Option<T> {
        let deadline = Deadline::after(SOON);
        while deadline.left().is_some() {
            if let Some(mut client) = self.connection() {
                let mut record = template.clone();
                record.call = self.clock.micros();
                if let Ok(reply) = client.try_call(args)
                    && !has_no_outcome(&reply)
                {
                    record.returned = Some(self.clock.micros());
                    let text = show(&reply);
                    let decoded =
                        decode(reply, &mut record).unwrap_or_else(|error| panic!("{error}: {text}"));
                    self.complete(client, record);
                    return Some(decoded);
                }
                self.history.add(record);
            }
            let state = self.shared.lock();
            if state.stopped && state.addresses.is_empty() {
                return None;
            }
            drop(state);
            self.back_off();
        }
        panic!("no node answers {args:?}");
    }

    fn acquire(&mut self, resource: &str) {
        self.next_request += 1;
        let owner = format!("{}me", owner_prefix(self.process));
        let request = format!("{owner}-{}", self.next_request);
        let template = Record {
            request_id: Some(request.clone()),
            ttl_ms: Some(self.ttl_ms()),
            ..self.record(Op::Acquire, resource)
        };
        let (ttl, role) = (self.ttl_ms().to_string(), self.role);
        let args = ["LEASE.ACQUIRE", resource, &owner, &ttl, "REQ", &request];
        let granted = self.call(&args, &template, |reply, record| {
            AcquireReply::from_reply(reply).map(|reply| match reply {
                AcquireReply::Granted {
                    token,
                    remaining_ms,
                    waited_ms,
                } => {
                    record.outcome = Outcome::Ok;
                    record.token = Some(token.get());
                    record.ttl_ms = remaining_ms.map(|remaining| remaining + waited_ms);
                    Some(token.get())
                }
                AcquireReply::Held { token, .. } => {
                    record.outcome = Outcome::Fail;
                    record.token = Some(token.get());
                    None
                }
                // An attempt whose reply was lost was granted, and the lease ended before the retry.
                AcquireReply::Ended { token, .. } => {
                    assert!(role != Role::LastingLeases, "nobody ended {resource}: {token:?}");
                    record.outcome = Outcome::Ended;
                    record.token = token.map(FenceToken::get);
                    None
                }
            })
        });
        if let Some(token) = granted.flatten() {
            self.held.insert(resource.to_owned(), token);
        }
    }

    fn renew(&mut self, resource: &str, token: u64) {
        let ttl_ms = self.ttl_ms();
        let template = Record {
            token: Some(token),
            ttl_ms: Some(ttl_ms),
            ..self.record(Op::Renew, resource)
        };
        let args = ["LEASE.RENEW", resource, &token.to_string(), &ttl_ms.to_string()];
        let renewed = self.call(&args, &template, |reply, record| {
            RenewReply::from_reply(reply).map(|reply| match reply {
                RenewReply::Renewed { remaining_ms } => {
                    record.outcome = Outcome::Ok;
                    record.ttl_ms = remaining_ms;
                    true
                }
                RenewReply::Lost { .. } => {
                    record.outcome = Outcome::Fail;
                    false
                }
            })
        });
        if renewed == Some(false) {
            // The history check decides whether the loss was allowed.
            self.held.remove(resource);
        }
    }

    fn release(&mut self, resource: &str, token: u64) {
        let template = Record {
            token: Some(token),
            ..self.record(Op::Release, resource)
        };
        let args = ["LEASE.RELEASE", resource, &token.to_string()];
        self.call(&args, &template, |reply, record| {
            ReleaseReply::from_reply(reply).map(|reply| {
                record.outcome = match reply {
                    ReleaseReply::Released => Outcome::Ok,
                    // An attempt whose reply was lost released it, or it expired.
                    ReleaseReply::Lost { .. } => Outcome::Fail,
                };
            })
        });
        self.held.remove(resource);
    }

    /// Locks as Redis clients do, and reads the token in the same pipeline. It is never retried, so each attempt has its
    /// own name. Without both replies its outcome is unknown.
    fn set(&mut self) {
        let Some(mut client) = self.connection() else {
            return self.back_off();
        };
        self.next_request += 1;
        let resource = format!("set-{}", self.next_request);
        let owner = format!("{}{}", owner_prefix(self.process), self.next_request);
        let mut bytes = encoded(&["SET", &resource, &owner, "NX", "PX", &LONG_MS.to_string()]);
        bytes.extend_from_slice(&encoded(&["LEASE.TOKEN", &resource, &owner]));
        let mut record = self.record(Op::Acquire, &resource);
        record.call = self.clock.micros();
        let sent = client.try_send_raw(&bytes);
        let replies = sent.and_then(|()| Ok((client.try_receive()?, client.try_receive()?)));
        let Ok((Reply::Simple(_), Reply::Integer(token))) = replies else {
            self.history.add(record);
            return;
        };
        record.returned = Some(self.clock.micros());
        record.outcome = Outcome::Ok;
        record.token = u64::try_from(token).ok();
        record.ttl_ms = Some(LONG_MS);
        self.complete(client, record);
    }
}
