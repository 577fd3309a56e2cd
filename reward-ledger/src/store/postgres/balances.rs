//! The balances of a ledger that keeps them. `sql/functions/wallet/kept_balances.sql` has the rules.

use std::sync::Arc;
use std::time::Duration;

use super::decode::columns;
use super::link::{BEGIN, Link, Params};
use super::pool::{Mode, Pool};
use super::rewards::raised_refusal;
use super::transaction_error::{TransactionError, is_lock_timeout};
use super::{PostgresStore, settings};
use crate::clock::monotonic_now;
use crate::error::{Certainty, StoreError};
use crate::store::{Backlog, Decided};
use crate::types::{Amounts, Item, PlayerId};

/// The service's role may be unable to call the public function.
const ALL: &str = "SELECT item, balance::bigint FROM reward_balances($1, NULL)";
const OF_ITEMS: &str = "SELECT reward_item_balances($1, $2)";
const KEEP: &str = "SELECT FROM ledger_keep_balances()";
const KEEP_AND_CREDIT: &str = "SELECT FROM ledger_keep_balances(pending => 'credit')";
const REBUILD: &str = "SELECT reward_begin(true); SELECT reward_rebuild_balances()";

pub(super) async fn of_items(
    link: &Link,
    wanted: &[(PlayerId, Item)],
) -> Result<Decided<Vec<i64>>, TransactionError> {
    let params = columns!(wanted, |it| [it.0.to_string(), it.1.as_str()]);
    decided(link.select(OF_ITEMS, &params, |row| row.get()).await)
}

pub(super) async fn all(link: &Link, player: &PlayerId) -> Result<Decided<Amounts>, TransactionError> {
    let params: Params<'_> = &[&player.to_string()];
    let rows = link.select(ALL, params, |row| Ok((row.get()?, row.get()?))).await;
    decided(rows.map(Amounts::from_iter))
}

fn decided<T>(read: Result<T, TransactionError>) -> Result<Decided<T>, TransactionError> {
    read.map(Ok)
        .or_else(|error| raised_refusal(&error).map(Err).ok_or(error))
}

pub(super) async fn keep(store: &PostgresStore, backlog: Backlog) -> Result<(), StoreError> {
    let keep = match backlog {
        Backlog::Refuse => KEEP,
        Backlog::Credit => KEEP_AND_CREDIT,
    };
    match are_kept(store).await? {
        true => Ok(()),
        false => store.spawn(sum_entries(Arc::clone(&store.writes), keep)).await,
    }
}

/// Computes the balances of an import, with its undelivered entries, if the ledger keeps them already.
pub(super) async fn rebuild(store: &PostgresStore) -> Result<(), StoreError> {
    match are_kept(store).await? {
        true => store.spawn(sum_entries(Arc::clone(&store.writes), REBUILD)).await,
        false => Ok(()),
    }
}

async fn are_kept(store: &PostgresStore) -> Result<bool, StoreError> {
    let read = store.run(Mode::Inspect, (), |link, ()| {
        Box::pin(settings::has_kept_wallet(link))
    });
    read.await
}

/// Runs statements that may read every entry, and so have their own connection and no time limit, like a migration.
async fn sum_entries(pool: Arc<Pool>, statements: &'static str) -> Result<(), StoreError> {
    let patience = pool.config.options.patience;
    let mut link = Link::open(&pool.config).await.map_err(not_applied)?;
    let since = monotonic_now();
    loop {
        let begun = link.begin_with(
            BEGIN,
            "SET LOCAL statement_timeout = 0; SET LOCAL work_mem = '32MB'",
        );
        begun.await.map_err(not_applied)?;
        link.patience = Duration::MAX;
        let result = link.run("compute the balances", statements).await;
        link.patience = patience;
        match result {
            Ok(()) => break,
            // Another process may be making the same call.
            Err(error) if is_lock_timeout(&error) && monotonic_now() - since < patience => {
                link.roll_back().await.map_err(not_applied)?;
            }
            Err(error) => return Err(not_applied(error)),
        }
    }
    link.commit()
        .await
        .map_err(|error| unavailable(Certainty::Unknown, error))
}

fn not_applied(error: TransactionError) -> StoreError {
    unavailable(Certainty::NotApplied, error)
}

fn unavailable(certainty: Certainty, error: TransactionError) -> StoreError {
    let failure = Arc::new(error.into_failure());
    StoreError::Unavailable { certainty, failure }
}
