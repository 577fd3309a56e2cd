//! The SQL kit (`sql/`), on real servers: what it promises, asked by two sessions that know nothing of this crate.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a test fails by panicking"
)]

mod mariadb;
mod postgres;

use crate::event_id::RewardEventId;
use crate::types::Claim;

/// Ids at both sides of each rule, and what the library says of them; SQL must say the same.
fn event_ids() -> Vec<(&'static str, bool)> {
    let ids = [
        "season-2026-week-34:player-42:rank-3",
        "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11",
        "reward:5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11:x",
        "11111111-1111-1111-1111-111111111111",
        "grant-5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11",
        "5f0c4a7e-8a44-4c0e-9a53-0d8",
        "x:0123456789abcdef",
        "zz0123456789ABCDEFzz",
        "0123456789abcde",
        "0123456789012345",
        "abcdefabcdefabcdefa",
        "aaaaaaaaaaaaaaaaaaa1zz",
        "12345678901234567890123",
        "congratulationstoeveryone",
        "tok:Zq8wPz0LmNv4RtYx7KbC",
        "Zq8wPz0LmNv4RtYx7Kb",
        "week34_player42_rank3_gold1",
        "order-1881-refund",
    ];
    let random = |id: &&'static str| (*id, RewardEventId::parse(id).is_err());
    ids.iter().map(random).collect()
}

/// Further ids at both sides of each rule.
const FORMS: [&str; 32] = [
    "season-2026-week-34:player-43:rank-3",
    "s:player--42:rank-3",
    "s:player-43:rank-3:gold:v2",
    "s:player-43:rank-3:v2:v3",
    "Season:player-43:rank-3",
    "s:player-43",
    "s:player-042:rank-3",
    "s:player-+42:rank-3",
    "s:player--0:rank-3",
    "S:player-042",
    "s:player-42:v1",
    "s:player-42:rank-3:v1",
    "s:player-42:rank-3:v2",
    "s:player-42:rank-3:v02",
    "s:player-42:rank-3:v4294967295",
    "s:player-42:rank-3:v4294967296",
    "s:player-42:rank-3:gold:v0",
    "s:player-42:rank-3:gold:v1",
    "s:player-42:rank-3:gold:v3",
    "s:player-42:rank-3:gold:gems:v1",
    "s:player-9223372036854775807:rank-3",
    "s:player--9223372036854775808:rank-3",
    "s:player-9223372036854775808:rank-3",
    "s:player-009223372036854775808:rank-3",
    "Quest/7",
    "s:42:rank",
    "s:player-x:rank",
    "a:b",
    "",
    "a b",
    "a\tb",
    "caf\u{fffd}",
];

/// Ids as player 42 claims them, and whether the library takes them; SQL must say the same.
fn claimed() -> Vec<(String, bool)> {
    let mut ids: Vec<_> = event_ids().iter().map(|(id, _)| (*id).to_owned()).collect();
    ids.extend(FORMS.map(str::to_owned));
    ids.extend(["x".repeat(256), "x".repeat(257)]);
    let judged = ids.into_iter().map(|id| {
        let event = RewardEventId::parse(&id);
        let taken = event.is_ok_and(|event| Claim::unfenced_builder(42, event, 1).build().is_ok());
        (id, taken)
    });
    judged.collect()
}
