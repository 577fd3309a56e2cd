//! Whether the response of a status route proves anything. Pure.
//!
//! A route that is missing returns 404 for every key, and a catch-all route 200. So a response counts only if the route,
//! at the same time, returns 200 for a delivered key and 404 for a key that was never sent.

use std::collections::BTreeMap;

use super::decide::Status;
use crate::types::{Note, UnixMillis};

/// Key lengths beyond which routers and database columns commonly stop matching.
const LENGTH_LIMITS: [usize; 4] = [64, 100, 128, 255];
const SHAPES_MAX: usize = 64;

/// The properties of a key that can decide whether a route finds it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Shape {
    kind: String,
    /// One bit for each ASCII character that a router or decoder may treat specially, and bit 0 for a player id that is
    /// not a number.
    punctuation: u128,
    limits_exceeded: usize,
}

impl Shape {
    fn of(key: &str) -> Self {
        let (kind, player, event) = parts(key);
        let special = |byte: &u8| byte.is_ascii_punctuation() && !b"-_:".contains(byte);
        Self {
            kind: kind.to_owned(),
            punctuation: event
                .bytes()
                .chain(player.bytes())
                .filter(special)
                .fold(player.parse::<i64>().is_err().into(), |bits, byte| {
                    bits | (1 << byte)
                }),
            limits_exceeded: LENGTH_LIMITS.iter().filter(|limit| key.len() > **limit).count(),
        }
    }

    /// Whether a route that finds keys of this shape also finds those of `other`.
    fn covers(&self, other: &Self) -> bool {
        self.kind == other.kind
            && other.punctuation & !self.punctuation == 0
            && self.limits_exceeded >= other.limits_exceeded
    }
}

/// Kind, player and event id.
fn parts(key: &str) -> (&str, &str, &str) {
    let mut parts = key.splitn(3, '/');
    let mut next = || parts.next().unwrap_or_default();
    (next(), next(), next())
}

/// The most recently delivered key of each shape.
#[derive(Debug, Default)]
pub(super) struct DeliveredKeys(BTreeMap<Shape, (UnixMillis, String)>);

impl DeliveredKeys {
    pub(super) fn insert(&mut self, key: String, at: UnixMillis) {
        let newest = self.0.entry(Shape::of(&key)).or_insert((at, String::new()));
        if newest.0 <= at {
            *newest = (at, key);
        }
        if self.0.len() > SHAPES_MAX {
            let oldest = self.0.iter().min_by_key(|(_, (at, _))| *at);
            if let Some(shape) = oldest.map(|(shape, _)| shape.clone()) {
                self.0.remove(&shape);
            }
        }
    }

    /// The key with which to verify that the route gave `status` for `key`. A route can fail to find some keys only, so a
    /// 404 needs one that resembles `key`.
    pub(super) fn reference(&self, key: &str, status: &Status) -> Option<String> {
        let wanted = Shape::of(key);
        let known = self.0.iter();
        let usable = known.filter(|(shape, _)| *status == Status::Done || shape.covers(&wanted));
        usable.map(|(_, newest)| newest).max().map(|(_, key)| key.clone())
    }
}

/// A key that was never sent, with the kind, player and punctuation of `key`.
pub(super) fn never_sent(key: &str, random: u64) -> String {
    let (kind, player, event) = parts(key);
    format!("{kind}/{player}/probe-{:08x}-{event}", random >> 32)
}

/// The responses that test a first response.
#[derive(Debug)]
pub(super) struct Probes {
    pub(super) never_sent: Status,
    /// `None` if there is no suitable delivered key.
    pub(super) delivered: Option<Status>,
    /// For the same key again: the route may have been replaced since the first response.
    pub(super) repeated: Status,
}

/// Checks that `first`, which is 200 or 404, is proof. The error says why it is not.
pub(super) fn verify(first: &Status, probes: &Probes) -> Result<(), Note> {
    let why = match (&probes.never_sent, &probes.delivered, &probes.repeated) {
        (Status::Done, ..) => "200 for a key that was never sent; check for a catch-all route",
        (_, Some(Status::NotDone), _) => {
            "404 for a delivered key; fix the route, or use --target-status-query or --target-no-status"
        }
        (Status::Unknown(note), ..) | (_, Some(Status::Unknown(note)), _) | (.., Status::Unknown(note)) => {
            note.as_str()
        }
        (_, None, _) if *first == Status::Done => "200 for this key, but no key is known to be delivered yet",
        (_, None, _) => "404 for this key, but no similar key is known to be delivered yet",
        (.., repeated) if repeated != first => "two queries for this key gave different results",
        _ => return Ok(()),
    };
    Err(Note::new(format!("status route not verified: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_combination_of_responses_is_proof() {
        let all = [
            Status::Done,
            Status::NotDone,
            Status::Unknown("status 500".into()),
        ];
        for first in [Status::Done, Status::NotDone] {
            let mut proofs = Vec::new();
            for delivered in all.iter().cloned().map(Some).chain([None]) {
                for (never_sent, repeated) in all.iter().flat_map(|a| all.iter().map(move |b| (a, b))) {
                    let probes = Probes {
                        never_sent: never_sent.clone(),
                        delivered: delivered.clone(),
                        repeated: repeated.clone(),
                    };
                    let is_proof = verify(&first, &probes).is_ok();
                    proofs.extend(is_proof.then_some((probes.never_sent, probes.delivered, probes.repeated)));
                }
            }
            assert_eq!(proofs, [(Status::NotDone, Some(Status::Done), first)]);
        }
    }

    #[test]
    fn a_404_is_verified_only_by_a_similar_key() {
        let mut keys = DeliveredKeys::default();
        keys.insert("grant/1/new.x".into(), UnixMillis::new(2));
        keys.insert("grant/1/old.x".into(), UnixMillis::new(1));
        let long = format!("grant/2/{}", "a".repeat(100));
        for (key, is_similar) in [
            ("grant/-2/s34:player-2:rank_3", true),
            ("grant/D5A3F0C19B7E2468/s34:rank_3", false),
            ("grant/2/v1.2", true),
            ("grant/2/a/b", false),
            ("grant/2/a+b", false),
            ("grant-utf8/2/%EC%B6%94", false),
            ("reverse/1/new.x", false),
            (long.as_str(), false),
        ] {
            let newest = Some("grant/1/new.x".to_owned());
            assert_eq!(keys.reference(key, &Status::Done), newest);
            assert_eq!(
                keys.reference(key, &Status::NotDone),
                newest.filter(|_| is_similar),
                "{key}"
            );
        }
    }

    #[test]
    fn the_oldest_shapes_are_forgotten() {
        let mut keys = DeliveredKeys::default();
        for number in 0..100 {
            keys.insert(format!("kind{number}/1/a"), UnixMillis::new(number));
        }
        assert_eq!(keys.0.len(), SHAPES_MAX);
        assert_eq!(keys.reference("kind0/1/a", &Status::NotDone), None);
        assert!(keys.reference("kind99/1/a", &Status::NotDone).is_some());
    }
}
