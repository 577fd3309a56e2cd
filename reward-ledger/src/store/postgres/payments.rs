//! The table of payment attempts: reading rows, and writing them as columns.

use tokio_postgres::Row as SqlRow;

use super::columns::{Columns, clamped};
use super::decode::{attempt_id, column, corrupt};
use super::link::Link;
use super::rows::LoadedRows;
use super::trouble::Trouble;
use super::{WRITERS_LOCK, number, signed, statements as sql};
use crate::error::StorageFailure;
use crate::store::payment_records::{ContradictionRow, FindingRow, FoundByRow, PaymentRow, PaymentStatusRow};
use crate::store::schema::{Key, Row};
use crate::types::{AttemptId, OrderId};

macro_rules! select {
    ($rest:literal) => {
        concat!(
            "SELECT attempt_id, order_id, status, resource, fencing_token, currency, amount, started_at_ms, \
               found_at_ms, found_by_token, found_by_reason, note, \
               contradicted_at_ms, contradicted_by_token, contradicted_by_reason, contradiction_note, \
               settled_at_ms, settled_reason FROM payment_attempt ",
            $rest
        )
    };
}

pub(super) const BY_ID: &str = select!("WHERE attempt_id = ANY($1::text[])");
pub(super) const PAGE: &str = select!("WHERE attempt_id > $1 ORDER BY attempt_id LIMIT $2");
pub(super) const UNRESOLVED: &str =
    select!("WHERE status IN ('READY', 'unknown') AND attempt_id > $1 ORDER BY attempt_id LIMIT $2");
/// Includes every row without a key, which the caller must filter.
pub(super) const BY_ORDER: &str = concat!(
    select!("WHERE order_key = $1 UNION ALL "),
    select!("WHERE order_key IS NULL")
);

const UNKEYED: &str = "SELECT attempt_id, order_id FROM payment_attempt WHERE order_key IS NULL LIMIT 2000";
const SET_KEYS: &str = "UPDATE payment_attempt p SET order_key = n.order_key \
     FROM unnest($1::text[], $2::text[]) AS n (attempt_id, order_key) WHERE p.attempt_id = n.attempt_id";

/// Stores the canonical order id in rows written by 0.1.0. Lookups are correct without it, but read all such rows.
pub(super) async fn fill_order_keys(link: &Link) -> Result<(), Trouble> {
    let action = "index order ids";
    loop {
        link.begin(sql::BEGIN).await?;
        let (mut attempts, mut orders) = (Vec::<String>::new(), Vec::new());
        for row in link.rows(action, UNKEYED, &[]).await? {
            attempts.push(column(&row, 0)?);
            orders.push(OrderId::canonical_of(column(&row, 1)?));
        }
        if attempts.is_empty() {
            return link.roll_back().await;
        }
        link.rows(action, sql::ENTER_ALONE, &[&WRITERS_LOCK]).await?;
        let filled = link.write(action, SET_KEYS, &[&attempts, &orders]).await?;
        link.commit().await?;
        // Row-level security can hide the rows from an update.
        if filled == 0 {
            return Ok(());
        }
    }
}

/// A payment attempt, as every statement reads it; answers with its key.
pub(super) fn put_payment(rows: &mut LoadedRows, row: &SqlRow) -> Result<Key, StorageFailure> {
    let attempt = attempt_id(column(row, 0)?)?;
    let record = payment_row(row, attempt.as_str());
    rows.put_checked(
        Key::Payment(attempt.clone()),
        record.map(|record| Row::Payment(attempt, record.into())),
    )
}

fn payment_row(row: &SqlRow, text: &str) -> Result<PaymentRow, StorageFailure> {
    let status: &str = column(row, 2)?;
    let status = match (status, finding(row, 8, text)?) {
        ("READY", None) => PaymentStatusRow::Ready,
        ("unknown", Some(finding)) => PaymentStatusRow::Unknown(finding),
        ("approved", Some(finding)) => PaymentStatusRow::Approved(finding),
        ("failed", Some(finding)) => PaymentStatusRow::Failed(finding),
        _ => {
            return Err(corrupt("payment attempt", text, "its columns are inconsistent"));
        }
    };
    let settled = match column::<Option<i64>>(row, 16)? {
        Some(at) => Some((number("payment attempt", at)?, column(row, 17)?)),
        None => None,
    };
    Ok(PaymentRow {
        order: column(row, 1)?,
        resource: column(row, 3)?,
        token: number("payment attempt", column(row, 4)?)?,
        currency: column(row, 5)?,
        amount: column(row, 6)?,
        started_at_ms: number("payment attempt", column(row, 7)?)?,
        status,
        contradiction: finding(row, 12, text)?.map(|report| ContradictionRow { report, settled }),
    })
}

/// Time, token, reason and note, from column `first` on.
fn finding(row: &SqlRow, first: usize, attempt: &str) -> Result<Option<FindingRow>, StorageFailure> {
    let Some(at) = column::<Option<i64>>(row, first)? else {
        return Ok(None);
    };
    let by = match (
        column::<Option<i64>>(row, first + 1)?,
        column::<Option<String>>(row, first + 2)?,
    ) {
        (Some(token), None) => FoundByRow::Worker {
            token: number("payment attempt", token)?,
        },
        (None, Some(reason)) => FoundByRow::Person { reason },
        (Some(_), Some(_)) | (None, None) => {
            return Err(corrupt(
                "payment attempt",
                attempt,
                "a report needs exactly one of a token and a reason",
            ));
        }
    };
    Ok(Some(FindingRow {
        at_ms: number("payment attempt", at)?,
        by,
        note: column(row, first + 3)?,
    }))
}

#[derive(Debug, Default)]
pub(super) struct Payments {
    attempt: Vec<String>,
    order: Vec<String>,
    status: Vec<&'static str>,
    resource: Vec<Vec<u8>>,
    token: Vec<i64>,
    currency: Vec<String>,
    amount: Vec<i64>,
    started_at_ms: Vec<i64>,
    active_key: Vec<Option<&'static str>>,
    found: Findings,
    order_key: Vec<String>,
    contradicted: Findings,
    settled_at_ms: Vec<Option<i64>>,
    settled_reason: Vec<Option<String>>,
}

impl Payments {
    pub(super) fn columns(&self) -> Columns<'_, 20> {
        Columns {
            rows: self.attempt.len(),
            params: [
                &self.attempt,
                &self.order,
                &self.status,
                &self.resource,
                &self.token,
                &self.currency,
                &self.amount,
                &self.started_at_ms,
                &self.active_key,
                &self.found.at_ms,
                &self.found.by_token,
                &self.found.by_reason,
                &self.found.note,
                &self.order_key,
                &self.contradicted.at_ms,
                &self.contradicted.by_token,
                &self.contradicted.by_reason,
                &self.contradicted.note,
                &self.settled_at_ms,
                &self.settled_reason,
            ],
        }
    }

    pub(super) fn push(&mut self, attempt: &AttemptId, row: PaymentRow) -> Result<(), StorageFailure> {
        let is_active = row
            .attempt(attempt.clone())
            .map_err(|error| corrupt("payment attempt", attempt, error))?
            .is_active();
        let (status, finding) = match row.status {
            PaymentStatusRow::Ready => ("READY", None),
            PaymentStatusRow::Unknown(finding) => ("unknown", Some(finding)),
            PaymentStatusRow::Approved(finding) => ("approved", Some(finding)),
            PaymentStatusRow::Failed(finding) => ("failed", Some(finding)),
        };
        let (report, settled) = row.contradiction.map(|row| (row.report, row.settled)).unzip();
        let (settled_at_ms, settled_reason) = settled.flatten().unzip();
        self.attempt.push(attempt.as_str().to_owned());
        self.order_key.push(OrderId::canonical_of(&row.order));
        self.order.push(row.order);
        self.status.push(status);
        self.resource.push(row.resource);
        self.token.push(signed(row.token));
        self.currency.push(row.currency);
        self.amount.push(row.amount);
        self.started_at_ms.push(clamped(row.started_at_ms));
        self.active_key.push(is_active.then_some("active"));
        self.found.push(finding);
        self.contradicted.push(report);
        self.settled_at_ms.push(settled_at_ms.map(clamped));
        self.settled_reason.push(settled_reason);
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Findings {
    at_ms: Vec<Option<i64>>,
    by_token: Vec<Option<i64>>,
    by_reason: Vec<Option<String>>,
    note: Vec<Option<String>>,
}

impl Findings {
    fn push(&mut self, finding: Option<FindingRow>) {
        let (token, reason) = match finding.as_ref().map(|finding| &finding.by) {
            Some(FoundByRow::Worker { token }) => (Some(signed(*token)), None),
            Some(FoundByRow::Person { reason }) => (None, Some(reason.clone())),
            None => (None, None),
        };
        self.at_ms
            .push(finding.as_ref().map(|finding| clamped(finding.at_ms)));
        self.by_token.push(token);
        self.by_reason.push(reason);
        self.note.push(finding.map(|finding| finding.note));
    }
}
