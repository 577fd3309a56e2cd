//! Compares the application's balances with the ledger.

use super::Ledger;
use crate::audit::examples::Examples;
use crate::audit::{AuditReport, Violation};
use crate::error::StoreError;
use crate::types::Debt;

const FORGIVEN: &str = "forgiven debts, where refunds stopped at zero";

impl Ledger {
    /// Compares a wallet with the ledger in one snapshot, and adds each difference to an audit report. Every difference is
    /// also passed to `found`. Writers continue meanwhile. A forgiven debt is only a warning, if `ledger_set_stops_at_zero`
    /// has declared that the wallet stops refunds at zero.
    ///
    /// `balances` is a query whose columns are the player, the item and the balance, or the name of such a table or view. It
    /// runs in a read-only transaction, with the privileges of the store's role, so it must not come from an untrusted source.
    ///
    /// ```no_run
    /// # async fn check(ledger: reward_ledger::Ledger) -> Result<(), reward_ledger::StoreError> {
    /// let mut report = ledger.audit().await?;
    /// ledger.audit_wallet("SELECT id, 'points', points FROM member", &mut report, |_| {}).await?;
    /// assert!(report.is_clean());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`StoreError::Field`] unless the ledger is in PostgreSQL and up to date, and [`StoreError::Unavailable`] if the query
    /// fails. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn audit_wallet(
        &self,
        balances: &str,
        report: &mut AuditReport,
        mut found: impl FnMut(&Violation),
    ) -> Result<(), StoreError> {
        let mut differences = self.store.wallet_differences(balances.to_owned()).await?;
        let mut forgiven = Examples::default();
        loop {
            let (page, is_last) = differences.0.next().await?;
            for difference in page {
                if difference.debt == Some(Debt::Forgiven) {
                    forgiven.note(difference);
                    continue;
                }
                let violation = Violation::WalletDiffers(difference);
                found(&violation);
                report.note(violation);
            }
            if is_last {
                report.warnings.extend(forgiven.warning(FORGIVEN));
                report.wallet_checked = true;
                return Ok(());
            }
        }
    }
}
