//! Claims with keys as scattered as a real game's.

use std::collections::HashMap;

/// The lowest Steam id of a person, which has 17 digits.
const FIRST_PLAYER: i64 = 76_561_197_960_265_728;
/// The amount of each reward.
pub(crate) const GOLD: i64 = 500;

/// Returning players come in groups. A group is large enough that concurrent callers do not meet at one player.
const GROUP_PLAYERS: u32 = 1_024;
const REWARDS_PER_PLAYER: u32 = 3;

/// A reward under its player's resource, with a random attempt id.
#[derive(Debug)]
pub(crate) struct Reward {
    pub(crate) player: i64,
    pub(crate) resource: String,
    pub(crate) event: String,
    pub(crate) attempt: String,
}

impl Reward {
    /// The reward at position `n` of a sequence in which each player gets several.
    pub(crate) fn of_returning_player(n: u32) -> Self {
        let pass = n / GROUP_PLAYERS;
        let (group, week) = (pass / REWARDS_PER_PLAYER, pass % REWARDS_PER_PLAYER);
        let first = Self::number(group * GROUP_PLAYERS + n % GROUP_PLAYERS);
        Self {
            event: format!("season-2026-week-3{week}:player-{}:rank-3", first.player),
            attempt: Self::number(n).attempt,
            ..first
        }
    }

    /// Each player's gold after the first `paid` rewards of that sequence.
    pub(crate) fn balances_after(paid: u32) -> HashMap<i64, i64> {
        let mut balances = HashMap::new();
        for reward in (0..paid).map(Self::of_returning_player) {
            *balances.entry(reward.player).or_default() += GOLD;
        }
        balances
    }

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
