//! The refunds and reads of [`Rewards`](crate::Rewards), through `ledger_call`, as in the other clients.

use std::error::Error as _;

use serde::de::DeserializeOwned;

use super::decode::column;
use super::link::Link;
use super::transaction_error::{TransactionError, raised_failure};
use crate::reward_error::RewardError;
use crate::store::documents::{self, CallName, Fields};
use crate::store::sql_calls::{self, ACTION, Reply, decode, refusal};
use crate::store::{Decided, PartialRefundRequest};
use crate::types::{PartialRefundResult, RewardRecord, SourceVoid, Void, VoidResult, VoidSubject};

/// The wallet function gets the session's defaults, which a null value restores, and the store then gets its search path back.
/// The pool decides whether to try again after a lock timeout.
const CALL: &str = "SELECT ledger_call($1::text::jsonb || jsonb_build_object('wait', current_setting('lock_timeout')))::text, \
       set_config('search_path', path, true) \
     FROM (SELECT current_setting('search_path') AS path, set_config('search_path', NULL, true), \
       set_config('enable_seqscan', NULL, true), set_config('enable_bitmapscan', NULL, true), \
       set_config('enable_hashjoin', NULL, true), set_config('enable_mergejoin', NULL, true), \
       set_config('plan_cache_mode', NULL, true)) entered";

type Answer<T> = Result<Decided<T>, TransactionError>;

pub(super) async fn refund_event(link: &Link, void: &Void) -> Answer<VoidResult> {
    let subject = VoidSubject::Event(void.player, void.event.clone());
    refund(
        link,
        CallName::Void,
        documents::void_fields(&subject, &void.reason),
    )
    .await
}

pub(super) async fn refund_source(link: &Link, void: &SourceVoid) -> Answer<VoidResult> {
    let subject = VoidSubject::SourceKey(void.source_key.clone());
    refund(
        link,
        CallName::Void,
        documents::void_fields(&subject, &void.reason),
    )
    .await
}

pub(super) async fn retry_owed(link: &Link, subject: &VoidSubject) -> Answer<VoidResult> {
    refund(link, CallName::RetryOwed, documents::subject_fields(subject)).await
}

async fn refund(link: &Link, name: CallName, fields: Fields) -> Answer<VoidResult> {
    Ok(call::<documents::Refund>(link, name, fields)
        .await?
        .map(Into::into))
}

pub(super) async fn refund_part(link: &Link, request: &PartialRefundRequest) -> Answer<PartialRefundResult> {
    let fields = documents::refund_fields(&request.refund);
    let result = call::<documents::PartialRefund>(link, CallName::RefundPart, fields).await?;
    Ok(result.map(Into::into))
}

pub(super) async fn get(link: &Link, subject: &VoidSubject) -> Answer<Option<RewardRecord>> {
    let fields = documents::subject_fields(subject);
    let result = call::<Option<documents::Record>>(link, CallName::Get, fields).await?;
    Ok(result.map(|record| record.map(Into::into)))
}

/// A refusal leaves the transaction usable.
async fn call<T: DeserializeOwned>(link: &Link, name: CallName, fields: Fields) -> Answer<T> {
    let rows = link
        .rows(ACTION, CALL, &[&sql_calls::request(name, &fields)])
        .await?;
    let text: Option<String> = rows.first().map(|row| column(row, 0)).transpose()?;
    match decode(text.as_ref()) {
        Ok(Reply::Done(result)) => Ok(Ok(result)),
        Ok(Reply::Refused(it)) => {
            match raised_failure(ACTION, &it.code, it.constraint.as_deref(), &it.message) {
                Some(failure) => Err(failure.into()),
                None => Ok(Err(it.into())),
            }
        }
        Err(error) => Ok(Err(error)),
    }
}

pub(super) fn raised_refusal(error: &TransactionError) -> Option<RewardError> {
    let source = error.failure().source()?;
    let error = source.downcast_ref::<tokio_postgres::Error>()?.as_db_error()?;
    refusal(error.code().code(), error.constraint(), error.message())
}
