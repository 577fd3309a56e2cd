//! Reversals of the claims that match a filter.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{ClaimFilter, Ledger};
use crate::core::{ReversalOutcome, refund};
use crate::error::StoreError;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::{ClaimRecord, Cursor, Records, ReversalRequest};
use crate::types::{InvalidField, PartialRefund, Reason, Receipt, Reversal, UnixMillis};

/// The years 2001 to 2286 in Unix milliseconds. A time in another unit, or a date written as digits, is outside.
const PLAUSIBLE_MILLIS: Range<u64> = 1_000_000_000_000..10_000_000_000_000;
const NOT_MILLIS: &str = "must be a Unix time in milliseconds, which has 13 digits";
const OPEN_PREFIX: &str = "must end with a separator, because season-3 would also match season-34; \
     add the separator, as in season-3:, or name one event";

/// A page of [`Ledger::reverse_matching`].
#[derive(Debug)]
#[non_exhaustive]
pub(crate) struct Reversals {
    /// The matching claims.
    pub(crate) claims: Vec<Selected>,
    /// The start of the next page; `None` on the last page.
    pub(crate) next: Option<Cursor>,
}

/// The result of [`Ledger::reverse_exactly`].
#[derive(Debug)]
#[must_use = "nothing may have been reversed"]
pub(crate) enum CountedReversals {
    /// The expected number of claims matched. These are all of them.
    Done(Vec<Selected>),
    /// Nothing was changed, because this other number of claims matched.
    Unexpected(u64),
}

/// A claim that matched the filter of a reversal.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) struct Selected {
    /// The receipt.
    pub(crate) receipt: Receipt,
    /// Its reversal; `None` if a dry run would have made it.
    pub(crate) reversal: Option<Reversal>,
    /// What partial refunds had taken of it before.
    pub(crate) refunded: i128,
    /// The player's balance of its item after its page, if the ledger keeps the balances and could read them.
    pub(crate) balance: Option<i64>,
    /// Whether it was already reversed before this call.
    pub(crate) was_reversed: bool,
    /// The other items of its bundle that the player keeps, because they are not reversed and do not match the filter.
    pub(crate) left_in_bundle: Vec<Receipt>,
}

impl Selected {
    /// What its reversal takes, or has yet to take if it is owed. It is negative for a cost.
    pub(crate) fn rest(&self) -> i128 {
        i128::from(self.receipt.signed_amount()) - self.refunded
    }

    /// Returns `reversed`, `already-reversed` or `would-reverse`, as in JSON.
    #[must_use]
    pub(crate) const fn outcome(&self) -> &'static str {
        match (self.was_reversed, &self.reversal) {
            (true, _) => "already-reversed",
            (false, Some(_)) => "reversed",
            (false, None) => "would-reverse",
        }
    }
}

impl From<ClaimRecord> for Selected {
    fn from(record: ClaimRecord) -> Self {
        Self {
            receipt: record.receipt,
            was_reversed: record.reversal.is_some(),
            reversal: record.reversal,
            refunded: 0,
            balance: None,
            left_in_bundle: Vec::new(),
        }
    }
}

impl ClaimFilter {
    /// The filter without the times that mean "no limit": 0 as the first, and the largest integer as the last.
    pub(crate) fn without_open_ends(&self) -> Self {
        Self {
            from: self.from.filter(|from| from.get() > 0),
            to: self.to.filter(|to| to.get() < i64::MAX.unsigned_abs()),
            ..self.clone()
        }
    }

    /// Refuses values that would select other claims than were meant. A test's clock at `now` may count from zero.
    pub(crate) fn check_for_reversal(&self, now: UnixMillis) -> Result<(), InvalidField> {
        let Self {
            from,
            to,
            event_prefix,
            ..
        } = self.without_open_ends();
        let is_plausible = |time: UnixMillis| PLAUSIBLE_MILLIS.contains(&time.get());
        let is_unusable = |time| is_plausible(now) && !is_plausible(time);
        let (what, problem) = if from.is_some_and(is_unusable) {
            ("from_ms", NOT_MILLIS)
        } else if to.is_some_and(is_unusable) {
            ("to_ms", NOT_MILLIS)
        } else if to.is_some() && to < from {
            ("to_ms", "must not be before the start of the range")
        } else if event_prefix.as_ref().is_some_and(String::is_empty) {
            ("reward_event_prefix", "must not be empty")
        } else if event_prefix.is_some_and(|prefix| prefix.ends_with(char::is_alphanumeric)) {
            ("reward_event_prefix", OPEN_PREFIX)
        } else {
            return Ok(());
        };
        Err(InvalidField::Format { what, problem })
    }
}

impl Ledger {
    /// Reverses one page of matching claims. Without a `reason` it is a dry run, which changes nothing. Pass the page's
    /// `next` as `after` until it is `None`. An empty filter matches every grant, and a bundle's event id all of its items.
    /// The entries of a spend match only a filter with their player and event; use [`Ledger::void`] to cancel a spend.
    ///
    /// # Errors
    /// [`StoreError::Field`] for a prefix that does not end with a separator, a time that is not in milliseconds, or a
    /// range that ends before its start. After any other error some of the page may have been reversed; retrying is safe.
    ///
    /// # Cancel safety
    /// A dropped call may have reversed some of the page; repeat it.
    pub(crate) async fn reverse_matching(
        &self,
        filter: &ClaimFilter,
        reason: Option<&Reason>,
        after: Option<Cursor>,
    ) -> Result<Reversals, StoreError> {
        filter.check_for_reversal(self.now())?;
        let Records { records, next } = self.select(filter, after).await?;
        let mut claims: Vec<Selected> = records.into_iter().map(Into::into).collect();
        self.reverse_selected(filter, reason, &mut claims).await?;
        Ok(Reversals { claims, next })
    }

    /// Like [`Ledger::reverse_matching`], for all pages, but changes nothing unless exactly `expected` claims match. Claims
    /// that are already reversed count. Claims that arrive after the count are not reversed.
    ///
    /// # Errors
    /// As [`Ledger::reverse_matching`].
    ///
    /// # Cancel safety
    /// A dropped call may have reversed some of the claims; repeat it.
    pub(crate) async fn reverse_exactly(
        &self,
        filter: &ClaimFilter,
        reason: Option<&Reason>,
        expected: u64,
    ) -> Result<CountedReversals, StoreError> {
        filter.check_for_reversal(self.now())?;
        let (mut claims, mut matched, mut after) = (Vec::new(), 0, None);
        loop {
            let page = self.select(filter, after).await?;
            matched += page.records.len() as u64;
            if matched <= expected {
                claims.extend(page.records.into_iter().map(Selected::from));
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        if matched != expected {
            return Ok(CountedReversals::Unexpected(matched));
        }
        self.reverse_selected(filter, reason, &mut claims).await?;
        Ok(CountedReversals::Done(claims))
    }

    /// A filter that is meant to take back gold must not also refund the gold that players spent.
    async fn select(&self, filter: &ClaimFilter, after: Option<Cursor>) -> Result<Records, StoreError> {
        let mut page = self
            .search_bundles(filter, |first| !first.is_spend(), after, QUERY_ROWS_MAX)
            .await?;
        let names_one_claim = filter.player.is_some() && filter.event.is_some();
        page.records
            .retain(|record| names_one_claim || !record.receipt.is_spend());
        Ok(page)
    }

    async fn reverse_selected(
        &self,
        filter: &ClaimFilter,
        reason: Option<&Reason>,
        claims: &mut [Selected],
    ) -> Result<(), StoreError> {
        let selected = BTreeSet::from_iter(claims.iter().map(|claim| claim.receipt.claim_id()));
        // Without an event in the filter, a bundle can continue on another page.
        let is_left = |item: &Receipt| match filter.event {
            Some(_) => !selected.contains(&item.claim_id()),
            None => !filter.matches(item),
        };
        let keeps_balances = self.settings().await?.keeps_balances();
        for page in claims.chunks_mut(QUERY_ROWS_MAX) {
            self.reverse_page(&is_left, reason, page).await?;
            // No part can be added after the reversal.
            let mut parts = BTreeMap::<_, Vec<_>>::new();
            for part in self.parts(page.iter().map(|it| &it.receipt).collect()).await? {
                let receipt = part.record.receipt;
                parts
                    .entry(PartialRefund::claim_of(receipt.event()))
                    .or_default()
                    .push(receipt);
            }
            for claim in page.iter_mut() {
                claim.refunded = parts
                    .get(&Some(claim.receipt.claim_id()))
                    .map_or(0, |it| refund::taken(it));
            }
            if keeps_balances {
                self.read_balances(page).await;
            }
        }
        Ok(())
    }

    /// The reversals are done, so a failure only leaves the balances unknown.
    async fn read_balances(&self, claims: &mut [Selected]) {
        let wanted = claims
            .iter()
            .map(|it| (it.receipt.player(), it.receipt.item().clone()));
        match self.store.item_balances(wanted.collect()).await {
            Ok(Ok(balances)) => {
                for (claim, balance) in claims.iter_mut().zip(balances) {
                    claim.balance = Some(balance);
                }
            }
            Ok(Err(error)) => tracing::warn!(%error, "could not read the balances"),
            Err(error) => tracing::warn!(%error, "could not read the balances"),
        }
    }

    async fn reverse_page(
        &self,
        is_left: &(impl Fn(&Receipt) -> bool + Sync),
        reason: Option<&Reason>,
        claims: &mut [Selected],
    ) -> Result<(), StoreError> {
        let receipts = Vec::from_iter(claims.iter().map(|claim| &claim.receipt));
        let others = self.other_items(&receipts).await?;
        for (claim, items) in claims.iter_mut().zip(others) {
            let kept = items.into_iter().filter(|item| item.reversal.is_none());
            claim.left_in_bundle = kept.map(|item| item.receipt).filter(is_left).collect();
        }
        let Some(reason) = reason else {
            return Ok(());
        };
        let at = self.now();
        let request = |claim: &Selected| ReversalRequest {
            player: claim.receipt.player(),
            event: claim.receipt.event().clone(),
            reason: reason.clone(),
            at,
        };
        let outcomes = self
            .store
            .reverse_each(claims.iter().map(request).collect())
            .await?;
        for (claim, outcome) in claims.iter_mut().zip(outcomes) {
            claim.was_reversed = matches!(outcome, ReversalOutcome::Replayed(_));
            if let ReversalOutcome::Reversed(reversal) | ReversalOutcome::Replayed(reversal) = outcome {
                claim.reversal = Some(reversal);
            }
        }
        Ok(())
    }
}
