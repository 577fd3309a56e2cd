//! Reads rows in a row: pages of a table, or of a list that other stores keep as rows of their own.
//!
//! Every statement goes on after a key by comparing whole keys, so that an index finds the place.

use std::collections::BTreeMap;

use lease_core::{FenceToken, LeaseName};
use tokio_postgres::Row;

use super::fetch::{column, corrupt, put_answer, put_claim, put_fence, put_ledger, time};
use super::link::{Link, Params};
use super::payments::{self, put_payment};
use super::purchases::{self, put_void};
use super::queues::{self, Wanted};
use super::rows::{LoadedRows, Span, Unit};
use super::trouble::Trouble;
use super::{number, signed};
use crate::error::StorageFailure;
use crate::store::keys::{self, ScanOf};
use crate::types::{AttemptId, OrderId, PlayerId};

const CLAIMS: &str = "SELECT player_id, reward_event_id, receipt FROM reward_claim \
     WHERE (player_id, reward_event_id) > ($1, $2) ORDER BY player_id, reward_event_id LIMIT $3";
const LEDGER: &str = "SELECT player_id, id, reward_event_id, item, amount FROM reward_ledger \
     WHERE (player_id, id) > ($1, $2) AND player_id <= $3 ORDER BY player_id, id LIMIT $4";
const OUTBOX: &str = "SELECT claim_id FROM reward_outbox WHERE claim_id > $1 ORDER BY claim_id LIMIT $2";
const DEAD: &str =
    "SELECT claim_id FROM reward_outbox WHERE state = 'dead' AND claim_id > $1 ORDER BY claim_id LIMIT $2";
const BY_EVENT: &str = "SELECT claim_id FROM reward_claim WHERE reward_event_id = $1 AND claim_id > $2 \
     ORDER BY claim_id LIMIT $3";
const FROM_EVENT: &str = "SELECT reward_event_id, claim_id FROM reward_claim \
     WHERE (reward_event_id, claim_id) > ($1, $2) ORDER BY reward_event_id, claim_id LIMIT $3";
const BY_TOKEN: &str = "SELECT fence_token, claim_id FROM reward_claim \
     WHERE resource = $1 AND (fence_token, claim_id) > ($2, $3) AND fence_token <= $4 \
     ORDER BY fence_token, claim_id LIMIT $5";
const BY_TIME: &str = "SELECT recorded_at_ms, claim_id FROM reward_claim WHERE (recorded_at_ms, claim_id) > ($1, $2) \
     ORDER BY recorded_at_ms, claim_id LIMIT $3";
const ANSWERS: &str = "SELECT w.attempt_id, w.fence_token, w.outcome, w.at_ms, w.seen, w.receipt_shown, \
       w.fields, a.resource, a.player_id, a.reward_event_id, a.item, a.amount \
     FROM claim_answer w JOIN claim_attempt a USING (attempt_id) WHERE (w.attempt_id, w.fence_token) > ($1, $2) \
     ORDER BY w.attempt_id, w.fence_token LIMIT $3";
const REFUSALS: &str = "SELECT at_ms, attempt_id, fence_token FROM claim_answer WHERE outcome <> 'accepted' \
     ORDER BY at_ms LIMIT $1";
const FENCES: &str = "SELECT resource, token, reset_from, reset_at_ms, reset_reason FROM resource_fence \
     WHERE resource > $1 AND (token > 0 OR reset_from IS NOT NULL) ORDER BY resource LIMIT $2";

pub(super) const PREPARED: &[&str] = &[
    CLAIMS,
    LEDGER,
    OUTBOX,
    DEAD,
    BY_EVENT,
    BY_TOKEN,
    BY_TIME,
    ANSWERS,
    REFUSALS,
    FENCES,
    FROM_EVENT,
    purchases::VOID_PAGE,
    payments::PAGE,
    payments::UNRESOLVED,
    payments::BY_ORDER,
];

/// Reads spans; answers with what their rows bring up.
pub(super) async fn fetch(
    link: &Link,
    rows: &mut LoadedRows,
    spans: BTreeMap<Span, usize>,
) -> Result<Vec<Unit>, Trouble> {
    let mut reader = Reader {
        link,
        rows,
        further: Vec::new(),
    };
    let (mut heads, mut open) = (Vec::new(), Vec::new());
    for (span, rows_max) in spans {
        match keys::read_scan(&span.0) {
            Some(ScanOf::Heads(of)) => heads.push(Wanted { of, span, rows_max }),
            Some(ScanOf::Open(of)) => open.push(Wanted { of, span, rows_max }),
            Some(scan) => {
                let found = reader.keys_of(&scan, span.1.as_deref(), limit(rows_max)).await?;
                reader.rows.put_span(span, found, rows_max);
            }
            None => return Err(corrupt("list", span.0.escape_ascii(), "no table keeps such rows").into()),
        }
    }
    queues::heads(link, reader.rows, heads).await?;
    queues::open(link, reader.rows, open).await?;
    Ok(reader.further)
}

/// Reads spans one after another.
struct Reader<'a> {
    link: &'a Link,
    rows: &'a mut LoadedRows,
    /// What is to be read beside the rows that were found.
    further: Vec<Unit>,
}

/// The keys of a span's rows, in order.
type Keys = Result<Vec<Vec<u8>>, Trouble>;

const ACTION: &str = "read a page";

impl Reader<'_> {
    async fn keys_of(&mut self, scan: &ScanOf, after: Option<&[u8]>, limit: i64) -> Keys {
        let after_id = after.and_then(keys::read_number).map_or(0, |id| signed(id.get()));
        match scan {
            ScanOf::Claims => self.claims(after, limit).await,
            ScanOf::Ledger(of) => self.ledger(*of, after, limit).await,
            ScanOf::Attempts => self.answers(after, limit).await,
            ScanOf::Fences => self.fences(after, limit).await,
            ScanOf::Payments => self.payments(payments::PAGE, keys::PAYMENTS, after, limit).await,
            ScanOf::UnresolvedPayments => {
                self.payments(payments::UNRESOLVED, keys::UNRESOLVED, after, limit)
                    .await
            }
            ScanOf::Voids => self.voids(after, limit).await,
            ScanOf::ByEventPrefix(prefix) => self.by_event_prefix(prefix, after, limit).await,
            ScanOf::PaymentsOf(order) => self.payments_of(order).await,
            ScanOf::Refusals => {
                let found = self.link.rows(ACTION, REFUSALS, &[&limit]).await?;
                Ok(found.iter().map(refusal).collect::<Result<_, _>>()?)
            }
            ScanOf::Heads(_) | ScanOf::Open(_) => unreachable!("queues are read together"),
            ScanOf::Outbox => {
                let found = self.link.rows(ACTION, OUTBOX, &[&after_id, &limit]).await?;
                self.listed(&found, 0, |_| Ok(keys::OUTBOX.to_vec()))
            }
            ScanOf::Dead => {
                let found = self.link.rows(ACTION, DEAD, &[&after_id, &limit]).await?;
                self.listed(&found, 0, |_| Ok(keys::DEAD.to_vec()))
            }
            ScanOf::ByEvent(event) => {
                let params: Params<'_> = &[&event.as_str(), &after_id, &limit];
                let found = self.link.rows(ACTION, BY_EVENT, params).await?;
                self.listed(&found, 0, |_| Ok(keys::by_event(event)))
            }
            ScanOf::ByToken(resource, token) => self.by_token(resource, *token, after, limit).await,
            ScanOf::ByTime => self.by_time(after, limit).await,
        }
    }

    async fn claims(&mut self, after: Option<&[u8]>, limit: i64) -> Keys {
        let after = after.and_then(keys::read_claim);
        let (player, event) = after
            .as_ref()
            .map_or((i64::MIN, ""), |(player, event)| (player.key(), event.as_str()));
        let found = self.link.rows(ACTION, CLAIMS, &[&player, &event, &limit]).await?;
        let keys = found.iter().map(|row| put_claim(self.rows, row, 0));
        Ok(keys.collect::<Result<_, _>>()?)
    }

    async fn ledger(&mut self, of: Option<PlayerId>, after: Option<&[u8]>, limit: i64) -> Keys {
        let (first, last) = of.map_or((i64::MIN, i64::MAX), |player| (player.key(), player.key()));
        let (player, id) = after
            .and_then(keys::read_ledger)
            .map_or((first, 0), |(player, id)| (player.key(), signed(id.get())));
        let params: Params<'_> = &[&player, &id, &last, &limit];
        let found = self.link.rows(ACTION, LEDGER, params).await?;
        if of.is_some() {
            for row in &found {
                self.further.push(Unit::Outbox(column(row, 1)?));
            }
        }
        let keys = found.iter().map(|row| put_ledger(self.rows, row));
        Ok(keys.collect::<Result<_, _>>()?)
    }

    async fn answers(&mut self, after: Option<&[u8]>, limit: i64) -> Keys {
        let after = after.and_then(keys::read_attempt);
        let (attempt, token) = after.as_ref().map_or(("", -1), |(attempt, token)| {
            (attempt.as_str(), token.map_or(0, |token| signed(token.get())))
        });
        let params: Params<'_> = &[&attempt, &token, &limit];
        let found = self.link.rows(ACTION, ANSWERS, params).await?;
        for row in &found {
            self.further.push(Unit::Claim(column(row, 8)?, column(row, 9)?));
        }
        let keys = found.iter().map(|row| put_answer(self.rows, row));
        Ok(keys.collect::<Result<_, _>>()?)
    }

    async fn fences(&mut self, after: Option<&[u8]>, limit: i64) -> Keys {
        let after = after.and_then(keys::read_fence);
        let resource = after.as_ref().map_or(&[][..], |name| name.as_bytes());
        let found = self.link.rows(ACTION, FENCES, &[&resource, &limit]).await?;
        let keys = found
            .iter()
            .filter_map(|row| put_fence(self.rows, row).transpose());
        Ok(keys.collect::<Result<_, _>>()?)
    }

    async fn payments(
        &mut self,
        text: &'static str,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: i64,
    ) -> Keys {
        let after = after.and_then(keys::read_payment);
        let attempt = after.as_ref().map_or("", |attempt| attempt.as_str());
        let mut keys = Vec::new();
        for row in &self.link.rows(ACTION, text, &[&attempt, &limit]).await? {
            put_payment(self.rows, row)?;
            keys.push([prefix, column::<&str>(row, 0)?.as_bytes()].concat());
        }
        Ok(keys)
    }

    async fn voids(&mut self, after: Option<&[u8]>, limit: i64) -> Keys {
        let after = after.and_then(keys::read_spelling);
        let (player, event) = after.map_or((i64::MIN, ""), |(player, event)| (player.key(), event));
        let found = self
            .link
            .rows(ACTION, purchases::VOID_PAGE, &[&player, &event, &limit])
            .await?;
        let keys = found.iter().map(|row| put_void(self.rows, row));
        Ok(keys.collect::<Result<_, _>>()?)
    }

    async fn by_event_prefix(&mut self, prefix: &str, after: Option<&[u8]>, limit: i64) -> Keys {
        let after = after.and_then(|key| keys::read_by_event(key).zip(keys::read_number(key)));
        let (from, id) = after.map_or((prefix, 0), |(event, id)| (event, signed(id.get())));
        let mut found = self.link.rows(ACTION, FROM_EVENT, &[&from, &id, &limit]).await?;
        found.retain(|row| column::<&str>(row, 0).is_ok_and(|event| event.starts_with(prefix)));
        self.listed(&found, 1, |row| {
            Ok([keys::by_event_prefix(column(row, 0)?), vec![0]].concat())
        })
    }

    /// All attempts of an order, by its canonical id.
    async fn payments_of(&mut self, order: &str) -> Keys {
        let mut keys = Vec::new();
        for row in &self.link.rows(ACTION, payments::BY_ORDER, &[&order]).await? {
            if OrderId::canonical_of(column(row, 1)?) == order {
                put_payment(self.rows, row)?;
                keys.push([keys::by_order(order), column::<&str>(row, 0)?.into()].concat());
            }
        }
        keys.sort_unstable();
        Ok(keys)
    }

    async fn by_token(
        &mut self,
        resource: &LeaseName,
        token: Option<FenceToken>,
        after: Option<&[u8]>,
        limit: i64,
    ) -> Keys {
        let (first, last) = token.map_or((0, i64::MAX), |token| (signed(token.get()), signed(token.get())));
        let after = after.and_then(|key| keys::read_by_token(resource, key).zip(keys::read_number(key)));
        let (from, id) = after.map_or((first, 0), |(token, id)| (signed(token.get()), signed(id.get())));
        let params: Params<'_> = &[&resource.as_bytes(), &from, &id, &last, &limit];
        let found = self.link.rows(ACTION, BY_TOKEN, params).await?;
        self.listed(&found, 1, |row| {
            let token = FenceToken::new(number("claim", column(row, 0)?)?)
                .map_err(|_| corrupt("claim", "of a token", "it is invalid"))?;
            Ok(keys::by_token(resource, Some(token)))
        })
    }

    async fn by_time(&mut self, after: Option<&[u8]>, limit: i64) -> Keys {
        let (from, id) = after.and_then(keys::read_by_time).map_or((0, 0), |(at, id)| {
            (super::millis(at), id.map_or(0, |id| signed(id.get())))
        });
        let found = self.link.rows(ACTION, BY_TIME, &[&from, &id, &limit]).await?;
        self.listed(&found, 1, |row| {
            Ok(keys::by_time(time("claim", column(row, 0)?)?))
        })
    }

    /// The keys of a list's rows: what each begins with, and the number in column `at`, whose outbox row is read as well.
    fn listed(
        &mut self,
        found: &[Row],
        at: usize,
        prefix: impl Fn(&Row) -> Result<Vec<u8>, StorageFailure>,
    ) -> Keys {
        let mut keys = Vec::with_capacity(found.len());
        for row in found {
            let id = number("outbox", column(row, at)?)?;
            self.further.push(Unit::Outbox(signed(id)));
            keys.push([prefix(row)?.as_slice(), &id.to_be_bytes()].concat());
        }
        Ok(keys)
    }
}

fn refusal(row: &Row) -> Result<Vec<u8>, StorageFailure> {
    let text: &str = column(row, 1)?;
    let attempt = AttemptId::new(text).map_err(|error| corrupt("answer", text, error))?;
    let token = match number("answer", column(row, 2)?)? {
        0 => None,
        token => Some(FenceToken::new(token).map_err(|_| corrupt("answer", text, "its token is invalid"))?),
    };
    Ok(keys::refusal(time("answer", column(row, 0)?)?, &attempt, token))
}

pub(super) fn limit(rows_max: usize) -> i64 {
    i64::try_from(rows_max).unwrap_or(i64::MAX)
}
