//! Checks what the clients of `LEASE.LOCK` observed. All times are true time.

use std::collections::BTreeMap;
use std::fmt;

use lease_core::Sharing;
use lease_core::wire::LockTokens;

use crate::history::Micros;
use crate::sim::coverage::Coverage;

/// The observations of one run. Each request has an owner id of its own.
#[derive(Debug, Default)]
pub(in crate::sim) struct Locks {
    pub(super) requests: BTreeMap<String, Request>,
    /// In the order in which they returned.
    pub(super) replies: Vec<Reply>,
    pub(super) holds: Vec<Hold>,
    pub(super) listings: Vec<Listing>,
}

#[derive(Debug)]
pub(super) struct Request {
    pub(super) names: usize,
    /// When its first release or cancel was sent.
    pub(super) whole_until: Micros,
}

/// A `granted` reply, or a `held` reply, which has no tokens.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) owner: String,
    pub(super) call: Micros,
    pub(super) returned: Micros,
    pub(super) tokens: Vec<LockTokens>,
}

/// One name of a grant. By its own clock, the client considered it valid during `from..to`, which may be empty.
#[derive(Debug, Clone)]
pub(super) struct Hold {
    pub(super) owner: String,
    pub(super) name: &'static str,
    pub(super) sharing: Option<Sharing>,
    pub(super) tokens: LockTokens,
    /// When the answered attempt was sent.
    pub(super) call: Micros,
    /// When the grant arrived.
    pub(super) from: Micros,
    pub(super) to: Micros,
}

/// The owner of each lease in one linearizable listing.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) returned: Micros,
    pub(super) owners: Vec<String>,
}

impl Hold {
    fn is_valid_at(&self, at: Micros) -> bool {
        (self.from..self.to).contains(&at)
    }

    /// The store held the lease at this time or later.
    fn held_since(&self) -> Micros {
        if self.from < self.to { self.from } else { self.call }
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.sharing
            .zip(other.sharing)
            .is_none_or(|(one, other)| one.limit() != other.limit())
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            owner,
            name,
            sharing,
            from,
            to,
            ..
        } = self;
        let (token, fence) = (self.tokens.token.get(), self.tokens.fence.get());
        write!(
            f,
            "{owner} held {name} ({sharing:?}, token {token}, fence {fence}) during {from}..{to}"
        )
    }
}

impl Locks {
    /// Returns the violations. `losses` are the times of restores, and `remembered` is the store's request memory.
    pub(in crate::sim) fn check(
        &self,
        losses: &[Micros],
        remembered: Micros,
        met: &mut Coverage,
    ) -> Vec<String> {
        let mut wrong = Vec::new();
        for (at, hold) in self.holds.iter().enumerate() {
            let LockTokens { token, fence } = hold.tokens;
            if fence > token || (fence == token) != hold.sharing.is_none() {
                wrong.push(format!("wrong fencing token for the mode: {hold}"));
            }
            for other in self.holds.iter().take(at).filter(|other| other.name == hold.name) {
                let (first, second) = if other.from <= hold.from {
                    (other, hold)
                } else {
                    (hold, other)
                };
                wrong.extend(check_pair(first, second, met).map(|rule| format!("{rule}: {first}; {second}")));
            }
            wrong.extend(self.check_permits(hold, met));
        }
        wrong.extend(self.check_retries(losses, remembered, met));
        wrong.extend(self.check_all_or_nothing(met));
        wrong
    }

    /// The permits in use rise only when a grant arrives, so it is enough to count them then.
    fn check_permits(&self, hold: &Hold, met: &mut Coverage) -> Option<String> {
        let limit = hold.sharing?.limit()?;
        let valid = self
            .holds
            .iter()
            .filter(|other| other.name == hold.name && other.is_valid_at(hold.from));
        let used: u32 = valid
            .filter_map(|other| other.sharing)
            .map(Sharing::permits)
            .sum();
        met.add("lock semaphore full", (used == limit).into());
        (hold.from < hold.to && used > limit).then(|| format!("too many permits: {used} when {hold}"))
    }

    fn check_retries(&self, losses: &[Micros], remembered: Micros, met: &mut Coverage) -> Vec<String> {
        let (mut grants, mut wrong) = (BTreeMap::new(), Vec::new());
        for reply in &self.replies {
            let Some(first) = grants.get(&reply.owner).copied() else {
                grants.extend((!reply.tokens.is_empty()).then_some((&reply.owner, reply)));
                continue;
            };
            // The store may have forgotten the request. One percent allows for the drift of its clock.
            let span = first.call..=reply.returned;
            if reply.returned - first.call >= remembered / 100 * 99
                || losses.iter().any(|at| span.contains(at))
            {
                continue;
            }
            met.add("lock grant repeated", 1);
            if reply.tokens != first.tokens {
                wrong.push(format!("a retry got other tokens: {first:?}; {reply:?}"));
            }
        }
        wrong
    }

    /// The leases of a request have one deadline, so only a release or cancel can end some of them alone.
    fn check_all_or_nothing(&self, met: &mut Coverage) -> Vec<String> {
        let mut wrong = Vec::new();
        for reply in &self.replies {
            let names = self.requests.get(&reply.owner).map(|request| request.names);
            if !reply.tokens.is_empty() && names != Some(reply.tokens.len()) {
                wrong.push(format!("a partial grant: {reply:?}"));
            }
        }
        for listing in &self.listings {
            for (owner, request) in &self.requests {
                let held = listing.owners.iter().filter(|listed| *listed == owner).count();
                if held == 0 || listing.returned >= request.whole_until {
                    continue;
                }
                met.add("lock listed with several names", (held > 1).into());
                if held != request.names {
                    wrong.push(format!(
                        "a partial grant: {owner} has {} names; {listing:?}",
                        request.names
                    ));
                }
            }
        }
        wrong
    }
}

/// Returns the rule that two holders of one name break. The grant of `first` did not arrive after that of `second`.
fn check_pair(first: &Hold, second: &Hold, met: &mut Coverage) -> Option<&'static str> {
    let (earlier, later, conflict) = (first.tokens, second.tokens, first.conflicts_with(second));
    if earlier.token == later.token {
        return Some("two holders have one token");
    }
    if first.is_valid_at(second.from) && second.is_valid_at(second.from) {
        if conflict {
            return Some("conflicting holders overlap");
        }
        met.add(
            "lock shared holders overlap",
            (first.sharing == Some(Sharing::SHARED)).into(),
        );
        return (earlier.fence != later.fence).then_some("co-holders have different fencing tokens");
    }
    let is_in_order = later.fence > earlier.token || (!conflict && later.fence == earlier.fence);
    (first.from < second.held_since() && !is_in_order).then_some("fencing tokens do not rise")
}

#[cfg(test)]
mod tests {
    use lease_core::FenceToken;

    use super::*;

    const SHARED: Option<Sharing> = Some(Sharing::SHARED);
    const REMEMBERED: Micros = 1_000;

    fn tokens(token: u64, fence: u64) -> LockTokens {
        let [token, fence] = [token, fence].map(|number| FenceToken::new(number).unwrap());
        LockTokens { token, fence }
    }

    fn hold(sharing: Option<Sharing>, (token, fence): (u64, u64), from: Micros) -> Hold {
        Hold {
            owner: token.to_string(),
            name: "a",
            sharing,
            tokens: tokens(token, fence),
            call: from,
            from,
            to: from + 10,
        }
    }

    /// The rules that are broken, without the details.
    fn broken(locks: &Locks, losses: &[Micros]) -> String {
        let wrong = locks.check(losses, REMEMBERED, &mut Coverage::default());
        wrong.iter().filter_map(|line| line.split(':').next()).collect()
    }

    #[test]
    fn each_rule_for_holders_detects_its_violation() {
        let permits = |count| Sharing::semaphore(3, count).ok();
        for (first, second, rule) in [
            (SHARED, hold(SHARED, (6, 4), 5), ""),
            (SHARED, hold(None, (6, 6), 10), ""),
            (permits(2), hold(permits(1), (6, 4), 5), ""),
            (SHARED, hold(None, (6, 6), 9), "conflicting holders overlap"),
            (SHARED, hold(permits(1), (6, 4), 9), "conflicting holders overlap"),
            (
                SHARED,
                hold(SHARED, (7, 6), 5),
                "co-holders have different fencing tokens",
            ),
            (SHARED, hold(None, (3, 3), 10), "fencing tokens do not rise"),
            (
                SHARED,
                hold(SHARED, (6, 6), 10),
                "wrong fencing token for the mode",
            ),
            (SHARED, hold(SHARED, (5, 4), 5), "two holders have one token"),
            (permits(2), hold(permits(2), (6, 4), 5), "too many permits"),
        ] {
            let locks = Locks {
                holds: vec![hold(first, (5, 4), 0), second],
                ..Locks::default()
            };
            assert_eq!(broken(&locks, &[]), rule, "{locks:?}");
        }
    }

    #[test]
    fn changed_tokens_and_partial_grants_are_detected() {
        let reply = |call, token| Reply {
            owner: "a".to_owned(),
            call,
            returned: call + 1,
            tokens: vec![tokens(token, token); 2],
        };
        let locks = |replies, listings| Locks {
            requests: [(
                "a".to_owned(),
                Request {
                    names: 2,
                    whole_until: 50,
                },
            )]
            .into(),
            replies,
            listings,
            holds: Vec::new(),
        };
        let retried = |call, token| locks(vec![reply(0, 1), reply(call, token)], Vec::new());
        assert_eq!(broken(&retried(10, 1), &[]), "");
        assert_eq!(broken(&retried(10, 2), &[]), "a retry got other tokens");
        assert_eq!(broken(&retried(10, 2), &[5]), "");
        assert_eq!(broken(&retried(REMEMBERED, 2), &[]), "");
        let listed = |returned| {
            locks(
                Vec::new(),
                vec![Listing {
                    returned,
                    owners: vec!["a".to_owned()],
                }],
            )
        };
        assert_eq!(broken(&listed(40), &[]), "a partial grant");
        assert_eq!(broken(&listed(60), &[]), "");
    }
}
