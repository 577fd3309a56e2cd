//! Reads and imports payment attempts. `payment_events` changes them.

use super::WRITERS_LOCK;
use super::decode::{Decoded, Fields, INCONSISTENT, columns, millis, signed, token_column};
use super::link::{BEGIN, Link, Params};
use super::transaction_error::{TransactionError, failed};
use crate::store::payment_records::{ContradictionRow, FindingRow, FoundByRow, PaymentRow, PaymentStatusRow};
use crate::store::{PaymentQuery, Payments, corrupt};
use crate::types::{AttemptId, Finding, FoundBy, OrderId, PaymentAttempt, PaymentDetails, Recording};

pub(super) const COLUMNS: &str = "attempt_id, status, found_at_ms, found_by_token, found_by_reason, note, \
     contradicted_at_ms, contradicted_by_token, contradicted_by_reason, contradiction_note, settled_at_ms, settled_reason, \
     order_id, p.resource, fencing_token, currency, amount, started_at_ms, \
     order_in_kind, gateway, reference, data, pending, resend_until_ms, charged_amount, recording, closed_reason, \
     extra_charges";
const CHECK_KEYS: &str = "SELECT FROM reward_check_order_keys()";
const UNKEYED: &str = "SELECT attempt_id, order_id FROM payment_attempt WHERE order_key IS NULL LIMIT 2000";
const SET_KEYS: &str = "UPDATE payment_attempt p SET order_key = n.order_key \
     FROM unnest($1::text[], $2::text[]) AS n (attempt_id, order_key) WHERE p.attempt_id = n.attempt_id RETURNING true";

/// The attempts that `rest`, which follows `WHERE`, selects.
pub(super) async fn select(
    link: &Link,
    rest: &str,
    params: Params<'_>,
) -> Result<Vec<PaymentAttempt>, TransactionError> {
    let text = format!("SELECT {COLUMNS} FROM payment_attempt p WHERE {rest}");
    link.select(&text, params, read).await
}

pub(super) async fn by_id(
    link: &Link,
    attempt: &AttemptId,
) -> Result<Option<PaymentAttempt>, TransactionError> {
    Ok(select(link, "attempt_id = $1", &[&attempt.as_str()]).await?.pop())
}

/// Fails if an attempt has no order key, because a lookup by order would miss it. [`fill_order_keys`] is the remedy.
pub(super) async fn check_order_keys(link: &Link) -> Result<(), TransactionError> {
    link.rows("read payments", CHECK_KEYS, &[]).await.map(drop)
}

/// Oldest first.
pub(super) async fn of_order(link: &Link, order: &OrderId) -> Result<Vec<PaymentAttempt>, TransactionError> {
    check_order_keys(link).await?;
    let mut attempts = select(link, "order_key = $1", &[&order.canonical()]).await?;
    attempts.sort_by_key(|it| (it.started_at, it.attempt.clone()));
    Ok(attempts)
}

pub(super) async fn find(
    link: &Link,
    (query, after, rows_max): &(PaymentQuery, Option<AttemptId>, usize),
) -> Result<Payments, TransactionError> {
    let indexed = match query {
        PaymentQuery::Ready | PaymentQuery::Unknown | PaymentQuery::Unresolved => {
            "status IN ('READY', 'unknown') AND"
        }
        PaymentQuery::Unrecorded => "attempt_id = ANY (ARRAY(TABLE payment_attempt_unrecorded)) AND",
        PaymentQuery::Contradicted => "contradicted_at_ms IS NOT NULL AND settled_at_ms IS NULL AND",
        PaymentQuery::All | PaymentQuery::Approved | PaymentQuery::Failed => "",
    };
    let rest = format!("{indexed} attempt_id > $1 ORDER BY attempt_id LIMIT $2");
    let after = after.as_ref().map_or("", AttemptId::as_str);
    Ok(query.page(
        select(link, &rest, &[&after, &signed(*rows_max)]).await?,
        *rows_max,
    ))
}

/// Stores the canonical order id in rows written by 0.1.0. SQL cannot compute it, so no migration does.
pub(super) async fn fill_order_keys(link: &Link) -> Result<(), TransactionError> {
    let action = "index order ids";
    loop {
        link.begin(BEGIN).await?;
        let keys = link.select(UNKEYED, &[], missing_key).await?;
        if keys.is_empty() {
            return link.roll_back().await;
        }
        link.run(action, &format!("SELECT pg_advisory_xact_lock({WRITERS_LOCK})"))
            .await?;
        let params = columns!(keys, |it| [&it.0, &it.1]);
        let filled = link.rows(action, SET_KEYS, &params).await?;
        link.commit().await?;
        // Row-level security can hide the rows from an update.
        if filled.is_empty() {
            return Ok(());
        }
    }
}

/// An attempt's id and its order's key.
fn missing_key(row: &mut Fields<'_>) -> Decoded<(String, String)> {
    Ok((row.get()?, OrderId::canonical_of(row.get()?)))
}

/// Reads [`COLUMNS`].
pub(super) fn read(row: &mut Fields<'_>) -> Decoded<PaymentAttempt> {
    let id: &str = row.get()?;
    let status = match (row.get()?, finding(row, id)?) {
        ("READY", None) => PaymentStatusRow::Ready,
        ("unknown", Some(finding)) => PaymentStatusRow::Unknown(finding),
        ("approved", Some(finding)) => PaymentStatusRow::Approved(finding),
        ("failed", Some(finding)) => PaymentStatusRow::Failed(finding),
        _ => return Err(corrupt("payment attempt", id, INCONSISTENT)),
    };
    let (report, settled) = (finding(row, id)?, row.number()?.zip(row.get()?));
    let payment = PaymentRow {
        order: row.get()?,
        resource: row.get()?,
        token: row.count()?,
        currency: row.get()?,
        amount: row.get()?,
        started_at_ms: row.count()?,
        status,
        contradiction: report.map(|report| ContradictionRow { report, settled }),
        details: Some(details(row, id)?),
    };
    let attempt = AttemptId::new(id)
        .map_err(Into::into)
        .and_then(|id| payment.attempt(id));
    attempt.map_err(|error| corrupt("payment attempt", id, error))
}

fn details(row: &mut Fields<'_>, attempt: &str) -> Decoded<PaymentDetails> {
    let recording = |name: &str| {
        name.parse()
            .map_err(|error| corrupt("payment attempt", attempt, error))
    };
    Ok(PaymentDetails {
        order_in_kind: row.get()?,
        gateway: row.get()?,
        reference: row.get()?,
        data: row.get()?,
        pending: row.get()?,
        resend_until_ms: row.get()?,
        charged_amount: row.get()?,
        recording: row.get::<Option<&str>>()?.map(recording).transpose()?,
        closed_reason: row.get()?,
        extra_charges: row
            .get::<Option<&str>>()?
            .unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect(),
    })
}

/// Time, token, reason and note.
fn finding(row: &mut Fields<'_>, attempt: &str) -> Decoded<Option<FindingRow>> {
    let (at_ms, by, note) = match (row.number()?, row.number()?, row.get()?, row.get()?) {
        (None, ..) => return Ok(None),
        (Some(at), Some(token), None, Some(note)) => (at, FoundByRow::Worker { token }, note),
        (Some(at), None, Some(reason), Some(note)) => (at, FoundByRow::Person { reason }, note),
        _ => return Err(corrupt("payment attempt", attempt, INCONSISTENT)),
    };
    Ok(Some(FindingRow { at_ms, by, note }))
}

/// The inverse of [`finding`].
fn columns_of(finding: Option<&Finding>) -> (Option<i64>, Option<i64>, Option<&str>, Option<&str>) {
    let (token, reason) = match finding.map(|it| &it.by) {
        Some(FoundBy::Worker(token)) => (Some(token_column(*token)), None),
        Some(FoundBy::Person(reason)) => (None, Some(reason.as_str())),
        None => (None, None),
    };
    (
        finding.map(|it| millis(it.at)),
        token,
        reason,
        finding.map(|it| it.note.as_str()),
    )
}

pub(super) async fn put(link: &Link, attempts: &[PaymentAttempt]) -> Result<(), TransactionError> {
    let rows = Vec::from_iter(attempts.iter().map(|it| {
        let found = it.status.finding();
        let status = found.map_or("READY", |_| it.status.name());
        let contradiction = it.contradiction.as_deref();
        let settled = contradiction.and_then(|it| it.settled.as_ref());
        (
            status,
            columns_of(found),
            columns_of(contradiction.map(|it| &it.report)),
            settled,
        )
    }));
    let started = columns!(attempts, |it| [
        it.attempt.as_str(),
        it.order.as_str(),
        it.order.canonical(),
        it.fence.resource.as_bytes(),
        token_column(it.fence.token),
        it.currency.as_str(),
        it.amount.get(),
        millis(it.started_at),
    ]);
    let status = columns!(rows, |it| [it.0, (it.0 != "failed").then_some("active")]);
    let found = columns!(rows, |(_, it, ..)| [it.0, it.1, it.2, it.3]);
    let contradicted = columns!(rows, |(.., it, _)| [it.0, it.1, it.2, it.3]);
    let settled = columns!(rows, |(.., it)| [
        it.map(|it| millis(it.0)),
        it.map(|it| it.1.as_str())
    ]);
    let details = columns!(attempts, |it| [
        it.details.order_in_kind.as_deref(),
        it.details.gateway.as_deref(),
        it.details.reference.as_deref(),
        it.details.data.as_deref(),
        it.details.pending,
        it.details.resend_until_ms,
        it.details.charged_amount,
        it.details.recording.map(Recording::name),
        it.details.closed_reason.as_deref(),
        Some(it.details.extra_charges.join("\n")).filter(|lines| !lines.is_empty()),
    ]);
    let params = [
        started.as_slice(),
        &status,
        &found,
        &contradicted,
        &settled,
        &details,
    ]
    .concat();
    let (action, text) = ("write payments", include_str!("sql/put_payments.sql"));
    if link.rows(action, text, &params).await?.len() != attempts.len() {
        let problem = "another order took the attempt id meanwhile";
        return Err(TransactionError::Overtaken(failed(action, problem)));
    }
    Ok(())
}
