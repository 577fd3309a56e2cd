//! The audit: scans all rows in bounded steps, and reports every violated invariant.
//!
//! The store reads and joins the rows, and [`check`] checks each of them.

mod check;
mod debts;
mod details;
pub(crate) mod examples;
mod expectations;
mod outside;
mod period;
mod refunds;
mod report;
mod spellings;
#[cfg(test)]
mod tests;
mod violation;

use std::collections::VecDeque;

pub use details::RecordDetails;
pub use expectations::Expectations;
#[cfg(feature = "server")]
pub(crate) use expectations::Matching;
pub use outside::OutsideRecords;
pub use report::AuditReport;
pub use violation::Violation;

use crate::error::{StorageFailure, StoreError};
use crate::store::{Entry, Store, TablePages};
use crate::types::{ClaimId, PlayerId, UnixMillis, WalletDifference};
use check::Checker;

/// What a ledger is held to besides its own invariants.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Against<'a> {
    pub(crate) expectations: &'a [&'a Expectations],
    /// The records of downstream services and payment gateways.
    pub(crate) outside: Option<&'a OutsideRecords>,
    /// When the audit began.
    pub(crate) now: UnixMillis,
}

/// Audits `store`, handing each violation to `found`, and the number of rows looked at to `progress`.
pub(crate) async fn audit(
    store: &dyn Store,
    against: Against<'_>,
    found: impl FnMut(&Violation),
    progress: impl FnMut(u64),
) -> Result<AuditReport, StoreError> {
    let mut checker = Checker::new(against, found, progress);
    match store.standing().await {
        Ok(_) => {}
        Err(StoreError::Unavailable { failure, .. })
            if matches!(*failure, StorageFailure::ImportUnfinished) =>
        {
            checker.violated(Violation::ImportUnfinished);
        }
        Err(error) => return Err(error),
    }
    let inspection = store.inspect().await?;
    if let Some(problem) = inspection.sequence_fault {
        checker.violated(Violation::UnusableSequence { problem });
    }
    if let Some(problem) = inspection.lost_file {
        checker.violated(Violation::LostFile { problem });
    }
    checker.derived_attempts(inspection.derived_attempts);
    let [mut claims, mut ledger, others @ ..] = inspection.tables.map(|pages| Walk {
        pages,
        upto: inspection.upto,
        unchecked: VecDeque::new(),
        is_last_page: false,
        pages_read: 0,
    });
    let mut balances = Balances {
        pages: inspection.balances,
        pages_read: 0,
        is_complete: false,
    };
    // Both tables are ordered by player, so each player's sums are compared without keeping any other's.
    loop {
        let next = [claims.peek().await?, ledger.peek().await?];
        let Some(player) = next.into_iter().flatten().map(Entry::player).min() else {
            break;
        };
        let granted = claims.check(player, &mut checker).await?;
        let held = ledger.check(player, &mut checker).await?;
        if let Some(player) = player {
            checker.player(player, granted, held);
            checker.refunds(inspection.upto);
        }
        // The balances keep pace with the ledger table, so that the store still has their claims in its cache.
        balances
            .check(ledger.pages_read, |violation| checker.violated(violation))
            .await?;
    }
    for mut walk in others {
        walk.check(None, &mut checker).await?;
    }
    balances
        .check(u64::MAX, |violation| checker.violated(violation))
        .await?;
    let mut report = checker.finish();
    report.wallet_checked = balances.is_complete;
    report.warnings.extend(inspection.warning);
    Ok(report)
}

/// The comparison of the balances with their entries.
struct Balances<'a> {
    /// `None` once it has ended, and in a ledger without balances.
    pages: Option<Box<dyn TablePages<WalletDifference> + 'a>>,
    pages_read: u64,
    is_complete: bool,
}

impl Balances<'_> {
    /// Continues until it has read `pages_max` pages in all. A corrupt row ends the comparison.
    async fn check(&mut self, pages_max: u64, mut found: impl FnMut(Violation)) -> Result<(), StoreError> {
        while self.pages_read < pages_max
            && let Some(mut pages) = self.pages.take()
        {
            let (differences, is_last) = match pages.next().await {
                Err(StoreError::Unavailable { failure, .. }) if failure.is_of_one_request() => {
                    let problem = format!("Balances: {}", lease_core::error_chain(&*failure));
                    found(Violation::UnreadableRow { problem });
                    break;
                }
                page => page?,
            };
            differences
                .into_iter()
                .map(Violation::WalletDiffers)
                .for_each(&mut found);
            self.pages_read += 1;
            self.is_complete = is_last;
            self.pages = (!is_last).then_some(pages);
        }
        Ok(())
    }
}

/// Goes through one table, a page at a time.
struct Walk<'a> {
    pages: Box<dyn TablePages + 'a>,
    upto: ClaimId,
    unchecked: VecDeque<Entry>,
    is_last_page: bool,
    pages_read: u64,
}

impl Walk<'_> {
    async fn peek(&mut self) -> Result<Option<&Entry>, StoreError> {
        while self.unchecked.is_empty() && !self.is_last_page {
            let (entries, is_last) = self.pages.next().await?;
            (self.unchecked, self.is_last_page) = (entries.into(), is_last);
            self.pages_read += 1;
        }
        Ok(self.unchecked.front())
    }

    /// Checks rows up to the first of another player, and returns the sum of their amounts. A corrupt row has no player.
    async fn check(
        &mut self,
        player: Option<PlayerId>,
        checker: &mut Checker<'_, impl FnMut(&Violation), impl FnMut(u64)>,
    ) -> Result<i128, StoreError> {
        let (mut sum, upto) = (0_i128, self.upto);
        while let Some(entry) = self.peek().await?
            && (entry.player().is_none() || entry.player() == player)
        {
            checker.entry(entry);
            sum = sum.saturating_add(entry.amount(upto));
            self.unchecked.pop_front();
        }
        Ok(sum)
    }
}
