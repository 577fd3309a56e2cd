//! What [`Rewards`](super::Rewards) runs on.

use std::fmt::Debug;
use std::pin::Pin;

use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::reward_error::RewardError;
use crate::types::{
    Authority, Bundle, PlayerId, Reason, RewardRecord, RewardResult, SourceVoid, Void, VoidResult,
};

pub(super) type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, RewardError>> + Send + 'a>>;

/// A [`Ledger`], or an sqlx pool or transaction. Arguments are valid, except that a player id may have the wrong type.
pub trait Backend: Debug + Send + Sync {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult>;

    fn refund_event(&self, player: PlayerId, event: RewardEventId, reason: Reason) -> Call<'_, VoidResult>;

    fn refund_source(&self, source_key: String, reason: Reason) -> Call<'_, VoidResult>;

    fn reward(&self, player: PlayerId, event: RewardEventId) -> Call<'_, Option<RewardRecord>>;
}

impl Backend for Ledger {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(self.apply_reward(bundle, authority))
    }

    fn refund_event(&self, player: PlayerId, event: RewardEventId, reason: Reason) -> Call<'_, VoidResult> {
        Box::pin(async move {
            let player = self.player_id_type().await?.admit(player)?;
            let void = Void::new(player, &event, self.now(), reason);
            self.store().refund_event(void).await?
        })
    }

    fn refund_source(&self, source_key: String, reason: Reason) -> Call<'_, VoidResult> {
        let void = SourceVoid {
            source_key,
            recorded_at: self.now(),
            reason,
        };
        Box::pin(async move { self.store().refund_source(void).await? })
    }

    fn reward(&self, player: PlayerId, event: RewardEventId) -> Call<'_, Option<RewardRecord>> {
        Box::pin(async move {
            let player = self.resolve(player).await?;
            self.store().reward(player, event.of(player)).await?
        })
    }
}
