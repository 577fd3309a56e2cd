//! Limits the requests per second for a name prefix, on this node.
//!
//! Each limit is a token bucket that holds one second's allowance, which is the largest burst. A request that renews or
//! releases a lease is never refused.

use std::sync::{Mutex, PoisonError};

use lease_core::machine::LeaseMachine;
use lease_core::redis::KeyVerb;
use lease_core::wire::{ErrorWord, LeaseVerb, Reply, Request};

use super::connection::Connection;
use super::keys::context;
use super::scripts::declared_keys;
use super::verb::Verb;
use crate::runtime::{AsyncRuntime, Rt as _, Tokio};
use crate::server::quotas::Rate;

/// The cost of one request, in a bucket's units.
const REQUEST: u64 = 1_000_000;

/// The maximum number of a script's existing keys that are checked for a holder among its arguments. The cost of the
/// check is the number of keys times the number of arguments.
const SEARCHED_KEYS_MAX: usize = 8;

type Moment = <Tokio as AsyncRuntime>::Instant;

/// The rate limits of a server.
#[derive(Debug, Default)]
pub(crate) struct Rates(Vec<Bucket>);

#[derive(Debug)]
struct Bucket {
    rate: Rate,
    level: Mutex<Level>,
}

#[derive(Debug)]
struct Level {
    /// The remaining allowance, in millionths of a request.
    left: u64,
    at: Moment,
}

impl Rates {
    pub(crate) fn new(rates: Vec<Rate>, now: Moment) -> Self {
        let bucket = |rate: Rate| Bucket {
            level: Mutex::new(Level {
                left: rate.full(),
                at: now,
            }),
            rate,
        };
        Self(rates.into_iter().map(bucket).collect())
    }

    /// Counts a request, and returns an error reply if it exceeds a limit.
    fn refuse(&self, verb: Verb, request: &Request) -> Option<Reply> {
        if self.0.is_empty() {
            return None;
        }
        let name = first_name(verb, request)?;
        let now = Tokio::now();
        let mut buckets = self
            .0
            .iter()
            .filter(|bucket| name.starts_with(&bucket.rate.prefix));
        let full = buckets.find(|bucket| !bucket.admits(now))?;
        let Rate { prefix, per_second } = &full.rate;
        let text = format!(
            "limit reached: requests per second for prefix '{}' (at most {per_second})",
            prefix.escape_ascii()
        );
        Some(Reply::error(ErrorWord::Limit, text))
    }
}

impl Connection {
    /// Returns an error reply if the request exceeds a rate limit. A holder's request counts toward the rate, but is
    /// never refused.
    pub(super) fn refused_by_rate(&self, verb: Verb, request: &Request) -> Option<Reply> {
        let refused = self.facts.rates.refuse(verb, request)?;
        let passes = self
            .store
            .read_local(|machine| self.keeps_or_ends(machine, verb, request));
        (!passes).then(|| {
            self.store.metrics().request_rate_limited();
            refused
        })
    }

    /// Whether a request changes the expiry of a key or deletes it, or presents the value or member that holds it.
    fn keeps_or_ends(&self, machine: &LeaseMachine, verb: Verb, request: &Request) -> bool {
        let (first, count) = match matches!(verb, Verb::Eval(..)) {
            true => (3, declared_keys(request)),
            false => (1, 1),
        };
        let keys = request.args().skip(first).take(count);
        let keys = keys.filter_map(|name| context(self).key(name).ok());
        let mut held = keys
            .filter(|key| machine.type_name(key).is_some())
            .take(SEARCHED_KEYS_MAX);
        let arguments = || request.args().skip(first).skip(count);
        if let Verb::Key(spec) = verb {
            use KeyVerb as V;
            if let Some(
                V::Del | V::Unlink | V::Getdel | V::Expire | V::Pexpire | V::Expireat | V::Pexpireat,
            ) = spec.verb()
            {
                return held.next().is_some();
            }
            // A conditional set proves nothing about the holder, because contenders may all use the same value.
            if spec.verb() == Some(V::Setnx) || arguments().any(|word| word.eq_ignore_ascii_case(b"NX")) {
                return false;
            }
        }
        matches!(verb, Verb::Key(_) | Verb::Eval(..))
            && held.any(|key| arguments().any(|holder| machine.is_held_by(&key, holder)))
    }
}

impl Rate {
    const fn full(&self) -> u64 {
        self.per_second.saturating_mul(REQUEST)
    }
}

impl Bucket {
    fn admits(&self, now: Moment) -> bool {
        // Poisoning is ignored, because no update under this lock can panic halfway.
        let mut level = self.level.lock().unwrap_or_else(PoisonError::into_inner);
        let passed_us = u64::try_from((now - level.at).as_micros()).unwrap_or(u64::MAX);
        let more = passed_us.saturating_mul(self.rate.per_second);
        level.at = now;
        level.left = level.left.saturating_add(more).min(self.rate.full());
        let left = level.left.checked_sub(REQUEST);
        level.left = left.unwrap_or(level.left);
        left.is_some()
    }
}

/// The name that a request is counted under, which is its first. Returns `None` for a request that is exempt.
fn first_name(verb: Verb, request: &Request) -> Option<&[u8]> {
    let keeps = [
        LeaseVerb::Renew,
        LeaseVerb::RenewMany,
        LeaseVerb::Release,
        LeaseVerb::Cancel,
    ];
    if matches!(verb, Verb::Lease(verb) if keeps.contains(&verb)) {
        return None;
    }
    if matches!(verb, Verb::Lease(_) | Verb::Key(_) | Verb::Reserved | Verb::Watch) {
        return request.arg(1);
    }
    if verb == Verb::Lock {
        return request.arg(2);
    }
    let has_keys = matches!(verb, Verb::Eval(..)) && request.arg(2) != Some(b"0");
    if has_keys { request.arg(3) } else { None }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_second_brings_as_many_as_are_allowed_and_a_pause_no_more() {
        let start = Tokio::now();
        let rate = Rate {
            prefix: b"a:".to_vec(),
            per_second: 10,
        };
        let rates = Rates::new(vec![rate], start);
        let bucket = &rates.0[0];
        let admitted = |at: Moment| (0..100).filter(|_| bucket.admits(at)).count();
        assert_eq!(admitted(start), 10);
        assert_eq!(admitted(start + Duration::from_millis(100)), 1);
        assert_eq!(admitted(start + Duration::from_secs(60)), 10);
    }
}
