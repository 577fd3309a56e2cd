//! Checks the consistency of the state: after entries in debug builds and simulations, and after loading a snapshot.

use thiserror::Error;

use super::State;
use super::keyspace::Group;
use super::tables::RequestState;
use crate::limits::DATABASES_MAX;
use crate::types::Database;

/// A violated state machine invariant, which indicates a bug.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invariant broken: {what}")]
pub struct Broken {
    what: String,
}

/// Above this many records a debug build checks only some entries, since a check walks all of them.
#[cfg(debug_assertions)]
const CHECK_EACH_ENTRY_BELOW: usize = 512;

macro_rules! holds {
    ($what:literal, $condition:expr) => {
        if !$condition {
            return Err(Broken {
                what: $what.to_owned(),
            });
        }
    };
}

impl State {
    pub(crate) fn check(&self) -> Result<(), Broken> {
        self.check_leases()?;
        self.check_co_holders()?;
        let quotas: Vec<_> = self.leases.quotas().iter().cloned().collect();
        holds!(
            "quotas count what there is",
            *self.leases.quotas() == self.leases.counted(&quotas)
                && *self.requests.shares() == self.requests.counted(&quotas)
        );
        self.check_waits()?;
        self.check_requests()?;
        self.check_endings()?;
        for (_, session) in self.sessions.iter() {
            holds!("a session holds what it counts", session.is_sound());
        }
        self.check_scripts()
    }

    fn check_scripts(&self) -> Result<(), Broken> {
        let (bytes, by_use) = self.scripts.counted();
        same("bytes of scripts", self.scripts.bytes(), bytes)?;
        same("scripts by use", by_use, self.scripts.len())
    }

    fn check_endings(&self) -> Result<(), Broken> {
        let bytes = self.endings.iter().map(|ending| ending.bytes());
        same(
            "bytes of endings",
            self.endings.bytes(),
            bytes.fold(0, usize::saturating_add),
        )?;
        let (by_token, in_order) = self.endings.index_lens();
        same("endings by token", by_token, self.endings.len())?;
        same("endings in order", in_order, self.endings.len())
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_sometimes(&self) {
        let records = self.leases.records().len().saturating_add(self.requests.len());
        let records = records.saturating_add(self.endings.len());
        let every = u64::try_from(records.wrapping_div(CHECK_EACH_ENTRY_BELOW)).unwrap_or(u64::MAX);
        if self.now.as_millis().is_multiple_of(every.saturating_add(1)) {
            let checked = self.check();
            assert!(checked.is_ok(), "{checked:?} at {}", self.now);
        }
    }

    fn check_leases(&self) -> Result<(), Broken> {
        let (mut held, mut bytes, mut waiters) = (0_usize, 0_usize, 0_usize);
        let mut waited_for = 0_usize;
        let mut keys = 0_u64;
        for (slot, record) in self.leases.records().iter() {
            bytes = bytes.saturating_add(record.key.name.as_bytes().len());
            waiters = waiters.saturating_add(self.leases.waiters(slot) as usize);
            holds!(
                "a name finds its record",
                self.leases.find(&record.key) == Some(self.leases.name_of(slot))
            );
            holds!(
                "an idle name has no record",
                record.hold.is_some() || self.leases.waiters(slot) > 0
            );
            let Some(hold) = &record.hold else { continue };
            held = held.saturating_add(hold.group().is_none().into());
            keys = keys.saturating_add(hold.share().is_none().into());
            bytes = bytes.saturating_add(hold.bytes());
            holds!(
                "no collection is empty",
                hold.value.holders() > 0 || hold.group().is_some()
            );
            holds!(
                "no token is above the counter",
                hold.token.get() <= self.tokens.last()
            );
            holds!("no grant lies in the future", hold.granted_at <= self.now);
            if let Some(request) = hold.request {
                let state = self.requests.get(request).map(|request| &request.state);
                holds!(
                    "a lease's request holds it",
                    state == Some(&RequestState::Held(hold.token))
                );
            }
            if let Some(waited) = hold.waited() {
                waited_for = waited_for.saturating_add(1);
                let found = self.leases.granted_to(waited.attachment);
                holds!(
                    "who waited for a lease finds it",
                    found.is_some_and(|(_, found)| found.token == hold.token)
                );
            }
        }
        for (_, wait) in self.waits.iter() {
            bytes = bytes.saturating_add(wait.bytes());
        }
        let databases = (0..u64::from(DATABASES_MAX)).filter_map(|number| Database::new(number).ok());
        let held_in: u64 = databases.map(|database| self.leases.held_in(database)).sum();
        holds!("keys by database are all that exist", held_in == keys);
        same("leases held", self.leases.held(), held)?;
        holds!(
            "deadlines are in order",
            self.leases.deadlines().matches(self.leases.records())
        );
        same("leases waited for", self.leases.waited_for_len(), waited_for)?;
        let names = self.waits.iter().flat_map(|(_, wait)| wait.records());
        same("waiters of all names", waiters, names.count())?;
        same("bytes", self.leases.bytes(), bytes)
    }

    fn check_co_holders(&self) -> Result<(), Broken> {
        let mut co_holders = 0_usize;
        for (name, record) in self.leases.records().iter() {
            let Some((fence, group)) = record
                .hold
                .as_ref()
                .and_then(|hold| Some((hold.token, hold.group()?)))
            else {
                continue;
            };
            let mut counted = Group::empty(group.limit);
            for slot in self.leases.co_holders(name) {
                let share = self
                    .leases
                    .hold(slot)
                    .and_then(|hold| Some((hold.token, hold.share()?.0)));
                holds!(
                    "a co-holder is found by its token, and fits its name",
                    share.is_some_and(|(token, sharing)| token > fence
                        && self.leases.find_grant(name, token) == Some(slot)
                        && sharing.limit() == group.limit
                        && counted.has_room_for(sharing.permits()))
                );
                let permits = share.map_or(0, |(_, sharing)| sharing.permits());
                counted.permits = counted.permits.saturating_add(permits);
                counted.holders = counted.holders.saturating_add(1);
                co_holders = co_holders.saturating_add(1);
            }
            holds!(
                "a name counts its co-holders",
                counted == group && group.holders > 0
            );
        }
        let (by_name, by_token, in_order) = self.leases.index_lens();
        same("co-holders by token", by_token, co_holders)?;
        same("co-holders in order", in_order, co_holders)?;
        same(
            "records in the indexes",
            by_name.saturating_add(by_token),
            self.leases.records().len(),
        )
    }

    fn check_waits(&self) -> Result<(), Broken> {
        let mut names = 0_usize;
        for (slot, wait) in self.waits.iter() {
            holds!(
                "a wait has a name",
                wait.records().all(|record| self.leases.get(record).is_some())
            );
            holds!(
                "an attachment finds its wait",
                self.waits.by_attachment(wait.attachment) == Some(slot)
            );
            holds!(
                "no wait began in the future",
                wait.attempt_at <= self.now && wait.id <= self.waits.last_id()
            );
            names = names.saturating_add(wait.records().count());
            for request in wait.requests() {
                let state = self.requests.get(request).map(|request| &request.state);
                holds!(
                    "a wait's request waits",
                    state == Some(&RequestState::Waiting(slot))
                );
            }
        }
        let (queued, deadlines, attachments) = self.waits.index_lens();
        same("queued waits", queued, names)?;
        same("waits by deadline", deadlines, self.waits.len())?;
        same("waits by attachment", attachments, self.waits.len())
    }

    fn check_requests(&self) -> Result<(), Broken> {
        let (mut ended, mut bytes) = (0_usize, 0_usize);
        for (slot, request) in self.requests.iter() {
            bytes = bytes.saturating_add(request.key.bytes());
            holds!(
                "a request id finds its request",
                self.requests.find(&request.key) == Some(slot)
            );
            match &request.state {
                RequestState::Ended(_) => ended = ended.saturating_add(1),
                RequestState::Held(token) => {
                    let hold = self
                        .leases
                        .find(&request.key.key)
                        .and_then(|name| self.leases.hold(self.leases.find_grant(name, *token)?));
                    let linked = hold.is_some_and(|hold| hold.token == *token && hold.request == Some(slot));
                    holds!("a granted request has its lease", linked);
                }
                RequestState::Waiting(wait) => {
                    let linked = self
                        .waits
                        .get(*wait)
                        .is_some_and(|wait| wait.requests().any(|request| request == slot));
                    holds!("a waiting request has its wait", linked);
                }
            }
        }
        same("bytes of requests", self.requests.bytes(), bytes)?;
        same(
            "requests in the index",
            self.requests.index_len(),
            self.requests.len(),
        )?;
        same("ended requests", self.requests.ended_len(), ended)
    }
}

fn same(what: &str, found: usize, expected: usize) -> Result<(), Broken> {
    if found == expected {
        Ok(())
    } else {
        Err(Broken {
            what: format!("{what}: {found} counted, {expected} expected"),
        })
    }
}
