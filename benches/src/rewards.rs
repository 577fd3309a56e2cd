//! Claims with keys as scattered as a real game's.

/// The lowest Steam id of a person, which has 17 digits.
const FIRST_PLAYER: i64 = 76_561_197_960_265_728;
/// The amount of each reward.
pub(crate) const GOLD: i64 = 500;

/// A reward for a player who has no other, under a resource of its own and with a random attempt id.
#[derive(Debug)]
pub(crate) struct Reward {
    pub(crate) player: i64,
    pub(crate) resource: String,
    pub(crate) event: String,
    pub(crate) attempt: String,
}

impl Reward {
    /// Multiplying by an odd number permutes the numbers, so no player or attempt id repeats.
    pub(crate) fn number(n: u32) -> Self {
        let player = FIRST_PLAYER + i64::from(n.wrapping_mul(0x9e37_79b9));
        let random = (u128::from(n) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        let mut attempt = format!("{random:032x}");
        for at in [8, 13, 18, 23] {
            attempt.insert(at, '-');
        }
        Self {
            player,
            resource: format!("lock:reward:{player}"),
            event: format!("season-2026-week-34:player-{player}:rank-3"),
            attempt,
        }
    }
}
