//! The refunds and reads of a backend that exchanges JSON with its ledger.

use std::fmt::Debug;

use serde::de::DeserializeOwned;

use super::backend::{Call, Calls};
use crate::store::documents::{self, CallName, Fields};
use crate::types::{
    Amounts, ClaimId, HistoryPage, Item, PartialRefund, PartialRefundResult, PlayerId, Reason, RewardRecord,
    VoidResult, VoidSubject,
};

/// Sends a request to `ledger_call` or to the service, and decodes its result.
pub(super) trait Exchange: Debug + Send + Sync {
    fn exchange<T: DeserializeOwned + Send + 'static>(&self, name: CallName, fields: Fields) -> Call<'_, T>;
}

impl<L: Exchange> Calls for L {
    fn void(&self, subject: VoidSubject, reason: Reason) -> Call<'_, VoidResult> {
        let fields = documents::void_fields(&subject, &reason);
        converted::<documents::Refund, _>(self.exchange(CallName::Void, fields))
    }

    fn refund_part(&self, refund: PartialRefund) -> Call<'_, PartialRefundResult> {
        let fields = documents::refund_fields(&refund);
        converted::<documents::PartialRefund, _>(self.exchange(CallName::RefundPart, fields))
    }

    fn retry_owed(&self, subject: VoidSubject) -> Call<'_, VoidResult> {
        let fields = documents::subject_fields(&subject);
        converted::<documents::Refund, _>(self.exchange(CallName::RetryOwed, fields))
    }

    fn reward(&self, subject: VoidSubject) -> Call<'_, Option<RewardRecord>> {
        let fields = documents::subject_fields(&subject);
        let record = self.exchange::<Option<documents::Record>>(CallName::Get, fields);
        Box::pin(async { Ok(record.await?.map(Into::into)) })
    }

    fn balance(&self, player: PlayerId, item: Item) -> Call<'_, i64> {
        let fields = vec![("player_id", player.to_string()), ("item", item.to_string())];
        converted::<documents::Balance, _>(self.exchange(CallName::Balance, fields))
    }

    fn balances(&self, player: PlayerId) -> Call<'_, Amounts> {
        let fields = vec![("player_id", player.to_string())];
        converted::<documents::Balances, _>(self.exchange(CallName::Balances, fields))
    }

    fn history(&self, player: PlayerId, before: Option<ClaimId>, limit: usize) -> Call<'_, HistoryPage> {
        let mut fields = vec![("player_id", player.to_string()), ("limit", limit.to_string())];
        // Every entry is before an id that does not fit a `bigint`.
        let before = before.and_then(|id| i64::try_from(id.get()).ok());
        fields.extend(before.map(|id| ("before", id.to_string())));
        converted::<documents::History, _>(self.exchange(CallName::History, fields))
    }
}

fn converted<D: Into<T> + 'static, T: 'static>(call: Call<'_, D>) -> Call<'_, T> {
    Box::pin(async { Ok(call.await?.into()) })
}
