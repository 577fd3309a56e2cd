//! Redis clients that reuse an owner, and so notice a write that the store applies late.
//!
//! They connect to the nodes without a proxy, since no server can prevent delay on the way to it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::history::reused_owner::{Effect, LateWrite, ReusedOwner, Step, TTL_MS};
use crate::nemesis::failure::Result;
use crate::nemesis::pace::Pace;
use crate::random::Random;
use crate::resp::{Client, words};
use crate::show::show;

pub(crate) const REDIS_CLIENTS: usize = 4;
/// Longer than the timeout that `docs/reference/guarantees.md` promises for one fault, because faults overlap here.
const TIMEOUT: Duration = Duration::from_secs(3);
const STEPS_AFTER_FAULTS: usize = 10;

/// What a Redis client observed.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) effects: Vec<Effect>,
    pub(crate) late_writes: Vec<LateWrite>,
}

/// Locks and unlocks a key of its own until `is_done`.
pub(crate) fn reuse_owner(
    seed: u64,
    nodes: &[SocketAddr],
    pace: &Pace,
    is_done: impl Fn() -> bool,
) -> Result<Observed> {
    let (name, mut random) = (format!("reused-{seed}"), Random::new(seed));
    let (mut client, mut observed) = (ReusedOwner::default(), Observed::default());
    let (mut connections, mut avoided) = (BTreeMap::new(), None);
    // A write that the last fault held back lands after it.
    let mut steps_after = STEPS_AFTER_FAULTS;
    while steps_after > 0 {
        steps_after -= usize::from(is_done());
        pace.pass(Duration::from_millis(random.below(200)))?;
        let node = *random.choose(nodes);
        if avoided == Some(node) {
            continue;
        }
        let Some(mut connection) = connections.remove(&node).or_else(|| connect(node)) else {
            continue;
        };
        let command = match client.next {
            Step::Lock => format!("SET {name} {name} NX PX {TTL_MS}"),
            Step::Unlock => format!("DELEX {name} IFEQ {name}"),
        };
        let sent = pace.clock.now();
        let effect = match connection
            .try_call(&words(&command))
            .as_ref()
            .map(show)
            .as_deref()
        {
            Ok("+OK" | ":1") => Effect::Changed,
            Ok(reply) if !reply.starts_with('-') => Effect::Unchanged,
            Ok(reply) if !reply.starts_with("-UNKNOWN") => Effect::Refused,
            Ok(_) | Err(_) => Effect::Unknown,
        };
        let returned = pace.clock.now();
        observed.effects.push(effect);
        observed.late_writes.extend(client.note(sent, returned, effect));
        if effect == Effect::Unknown {
            avoided = Some(node);
            drop(connection);
            pace.pass(TIMEOUT.saturating_sub(Duration::from_micros(returned - sent)))?;
        } else {
            connections.insert(node, connection);
        }
    }
    Ok(observed)
}

fn connect(node: SocketAddr) -> Option<Client> {
    let client = Client::try_connect(node).ok()?;
    client.socket().set_read_timeout(Some(TIMEOUT)).ok()?;
    Some(client)
}
