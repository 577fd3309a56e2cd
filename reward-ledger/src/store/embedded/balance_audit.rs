//! Compares the stored balances with the sums of their entries, in bounded steps between other requests.
//!
//! A player's balances are read together with the ledger's last id. Entries never change, so those up to that id can be added
//! up in later steps.

use std::collections::BTreeMap;

use super::row_store::RowStore;
use super::rows::Rows;
use super::transaction::Transaction;
use crate::error::StorageFailure;
use crate::limits::PAGE_ROWS_MAX;
use crate::store::schema::{Key, PlayerKey, Range, Row, Tables as _};
use crate::store::{StoreFuture, TablePages};
use crate::types::{ClaimId, WalletDifference};

#[derive(Debug)]
pub(super) struct BalanceAudit<'a, S> {
    store: &'a S,
    /// `None` before the first step.
    account: Option<Account>,
}

/// The comparison of one player key.
#[derive(Debug)]
struct Account {
    key: PlayerKey,
    /// The last entry that was read.
    after: ClaimId,
    /// The last entry that the stored balances include.
    upto: ClaimId,
    /// By player and item, the stored balance and the sum of the entries.
    sums: BTreeMap<(String, String), (i64, i128)>,
}

impl<'a, S> BalanceAudit<'a, S> {
    pub(super) const fn new(store: &'a S) -> Self {
        Self { store, account: None }
    }
}

impl<S: RowStore> TablePages<WalletDifference> for BalanceAudit<'_, S> {
    fn next(&mut self) -> StoreFuture<'_, (Vec<WalletDifference>, bool)> {
        Box::pin(async move {
            let account = self.account.take();
            let (differences, unfinished) = self.store.run(1, move |it| step(it, account)).await?;
            self.account = unfinished;
            Ok((differences, self.account.is_none()))
        })
    }
}

/// Reads about a page of entries. Returns the account with which to continue, if any.
fn step(
    transaction: &Transaction<'_>,
    mut current: Option<Account>,
) -> Result<(Vec<WalletDifference>, Option<Account>), StorageFailure> {
    if current.is_none() {
        current = Account::first_from(transaction, PlayerKey::MIN)?;
    }
    let (mut differences, mut rows_read) = (Vec::new(), 0);
    while rows_read < PAGE_ROWS_MAX
        && let Some(account) = &mut current
    {
        let added = account.add_page(transaction.rows())?;
        rows_read += added.max(1);
        if added < PAGE_ROWS_MAX {
            differences.extend(account.differences());
            let next = account.key.checked_add(1);
            current = next.map_or(Ok(None), |next| Account::first_from(transaction, next))?;
        }
    }
    Ok((differences, current))
}

impl Account {
    /// The first key, from `lowest` on, that has an entry or a balance.
    fn first_from(transaction: &Transaction<'_>, lowest: PlayerKey) -> Result<Option<Self>, StorageFailure> {
        let (rows, after) = (transaction.rows(), ClaimId::new(0));
        let mut keys = Vec::new();
        for (range, start) in [
            (Range::Ledger(None), Key::Ledger(lowest, after)),
            (
                Range::Balances(None),
                Key::Balance(lowest, String::new(), String::new()),
            ),
        ] {
            match rows.scan(&range, Some(&start), 1)?.pop() {
                Some(Row::Ledger(key, ..) | Row::Balance(key, ..)) => keys.push(key),
                Some(other) => return Err(other.unreadable()),
                None => {}
            }
        }
        let Some(key) = keys.into_iter().min() else {
            return Ok(None);
        };
        let mut sums = BTreeMap::new();
        for row in rows.scan(&Range::Balances(Some(key)), None, usize::MAX)? {
            let Row::Balance(_, player, item, balance) = row else {
                return Err(row.unreadable());
            };
            sums.insert((player, item), (balance.amount, 0));
        }
        let upto = transaction.last_number();
        Ok(Some(Self {
            key,
            after,
            upto,
            sums,
        }))
    }

    /// Adds the next entries, and returns their number.
    fn add_page(&mut self, rows: &dyn Rows) -> Result<usize, StorageFailure> {
        let after = Key::Ledger(self.key, self.after);
        let mut page = rows.scan(&Range::Ledger(Some(self.key)), Some(&after), PAGE_ROWS_MAX)?;
        page.retain(|row| row.key().last_id() <= Some(self.upto));
        for row in &page {
            let Row::Ledger(_, id, line) = row else {
                return Err(row.unreadable());
            };
            self.after = *id;
            // The audit of the ledger table reports a missing claim.
            if let Some(claim) = rows.claim(self.key, line.event.clone())? {
                let name = (claim.player().canonical().to_string(), claim.item().to_string());
                let (_, sum) = self.sums.entry(name).or_default();
                *sum += i128::from(line.amount.signum() * claim.signed_amount());
            }
        }
        Ok(page.len())
    }

    fn differences(&self) -> impl Iterator<Item = WalletDifference> {
        let differing = self
            .sums
            .iter()
            .filter(|(_, (stored, sum))| i128::from(*stored) != *sum);
        differing.map(|((player, item), (stored, sum))| WalletDifference {
            player: player.clone(),
            item: item.clone(),
            wallet: stored.to_string(),
            ledger: sum.to_string(),
            wallet_rows: u64::from(*stored != 0),
            is_forgiven: false,
        })
    }
}
