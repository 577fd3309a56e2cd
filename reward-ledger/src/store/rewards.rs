//! What [`Rewards`](crate::Rewards) needs from a store.

use super::{BatchRequest, StoreFuture};
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::types::{Item, PlayerId, RewardRecord, RewardResult, SourceVoid, Void, VoidResult};

/// A call's result, or its refusal, which has stored nothing.
pub(crate) type Decided<T> = Result<T, RewardError>;

/// The calls with the rules of `ledger_grant` and its related SQL functions. Each is one transaction.
pub trait RewardStore: Sync {
    /// Applies the entries of one grant or spend.
    fn apply_reward(&self, request: BatchRequest) -> StoreFuture<'_, Decided<RewardResult>>;

    fn refund_event(&self, void: Void) -> StoreFuture<'_, Decided<VoidResult>>;

    fn refund_source(&self, void: SourceVoid) -> StoreFuture<'_, Decided<VoidResult>>;

    fn reward(
        &self,
        player: PlayerId,
        event: RewardEventId,
    ) -> StoreFuture<'_, Decided<Option<RewardRecord>>>;

    fn balance(&self, player: PlayerId, item: Item) -> StoreFuture<'_, Decided<i64>>;

    fn keep_balances(&self) -> StoreFuture<'_, ()>;
}
