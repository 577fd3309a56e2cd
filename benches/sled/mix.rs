//! A game's mix of calls for returning players, on the ledger or on its baseline.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use reward_ledger::{Fence, FenceToken, LeaseName, RewardOutcome, Rewards};
use tokio::task::JoinSet;

use crate::Error;
use crate::rewards::{GOLD, Reward};

/// Each player has this many claims when a measurement starts.
pub(crate) const CLAIMS_PER_PLAYER: u32 = 5;
const PRICE: i64 = 10;

/// A fenced change of a player's gold. A negative amount is a sale, which needs that balance.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) player: i64,
    pub(crate) resource: String,
    pub(crate) token: u64,
    pub(crate) event: String,
    pub(crate) amount: i64,
    pub(crate) source_key: Option<String>,
}

impl Entry {
    /// The grant at position `number` of a sequence that goes through the players in a scattered order.
    pub(crate) fn grant(number: u32, players: u32) -> Self {
        let Reward { player, resource, .. } = Reward::number(number % players);
        Self {
            player,
            resource,
            token: u64::from(number) + 1,
            event: format!("quest-{number}"),
            amount: GOLD,
            source_key: None,
        }
    }

    /// A grant with a random source key of 27 characters, as long as the id of a Stripe payment.
    pub(crate) fn purchase(number: u32, players: u32) -> Self {
        let random = Reward::number(number).attempt.replace('-', "");
        Self {
            source_key: Some(format!("pi_{}", &random[..24])),
            ..Self::grant(number, players)
        }
    }
}

/// Where a game keeps its players' gold.
pub(crate) trait Wallet: Clone + Send + Sync + 'static {
    /// Returns whether the entry is new. It is durable either way.
    fn write(&self, entry: Entry) -> impl Future<Output = Result<bool, Error>> + Send;

    fn gold(&self, player: i64) -> impl Future<Output = Result<i64, Error>> + Send;
}

impl Wallet for Rewards {
    async fn write(&self, entry: Entry) -> Result<bool, Error> {
        let fence = Fence::new(LeaseName::new(entry.resource)?, FenceToken::new(entry.token)?);
        let items = [("gold", entry.amount.abs())];
        let result = match entry.source_key {
            _ if entry.amount < 0 => self.spend(entry.player, entry.event, items).fence(fence).await?,
            Some(key) => {
                self.grant(entry.player, entry.event, items)
                    .source_key(key)
                    .fence(fence)
                    .await?
            }
            None => self.grant(entry.player, entry.event, items).fence(fence).await?,
        };
        Ok(result.outcome == RewardOutcome::Applied)
    }

    async fn gold(&self, player: i64) -> Result<i64, Error> {
        Ok(self.balance(player, "gold").await?)
    }
}

/// Writes the first `claims` entries of a sequence from 64 callers.
pub(crate) async fn fill(
    wallet: impl Wallet,
    claims: u32,
    entry: fn(u32, u32) -> Entry,
) -> Result<(), Error> {
    let next = Arc::new(AtomicU32::new(0));
    let caller = |_| {
        let (wallet, next) = (wallet.clone(), Arc::clone(&next));
        async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= claims {
                    return Ok(());
                }
                assert!(wallet.write(entry(number, claims / CLAIMS_PER_PLAYER)).await?);
            }
        }
    };
    JoinSet::from_iter((0..64).map(caller))
        .join_all()
        .await
        .into_iter()
        .collect()
}

/// Plays on a wallet that [`fill`] has given `claims` purchases, and returns the time of each call.
pub(crate) async fn play(
    wallet: impl Wallet,
    claims: u32,
    callers: u32,
    length: Duration,
) -> Result<Vec<Duration>, Error> {
    let (next, end) = (Arc::new(AtomicU32::new(claims)), Instant::now() + length);
    let caller = |_| {
        let (wallet, next) = (wallet.clone(), Arc::clone(&next));
        async move {
            let mut times = Vec::new();
            while Instant::now() < end {
                let start = Instant::now();
                call(
                    &wallet,
                    next.fetch_add(1, Ordering::Relaxed),
                    claims / CLAIMS_PER_PLAYER,
                )
                .await?;
                times.push(start.elapsed());
            }
            Ok(times)
        }
    };
    let times = JoinSet::from_iter((0..callers).map(caller)).join_all().await;
    Ok(times.into_iter().collect::<Result<Vec<_>, Error>>()?.concat())
}

/// Of ten calls, four are grants, two sales, one a purchase, one a repeat of an old purchase, and two reads.
async fn call(wallet: &impl Wallet, number: u32, players: u32) -> Result<(), Error> {
    let grant = Entry::grant(number, players);
    // A player's next call is of another kind.
    match (number + number / players) % 10 {
        0..4 => assert!(wallet.write(grant).await?),
        4 | 5 => assert!(
            wallet
                .write(Entry {
                    amount: -PRICE,
                    ..grant
                })
                .await?
        ),
        6 => assert!(wallet.write(Entry::purchase(number, players)).await?),
        7 => {
            let first = Entry::purchase(number % players, players);
            assert!(
                !wallet
                    .write(Entry {
                        token: grant.token,
                        ..first
                    })
                    .await?
            );
        }
        _ => assert!(wallet.gold(grant.player).await? > GOLD),
    }
    Ok(())
}
