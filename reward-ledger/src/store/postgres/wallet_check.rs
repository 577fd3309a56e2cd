//! Finds the claims that the wallet function would reject, by granting them in a transaction that is rolled back.

use std::sync::Arc;

use tokio_postgres::error::SqlState;

use super::link::Link;
use super::pool::Mode;
use super::transaction_error::{TransactionError, sql_state, wallet_rejection};
use super::{PostgresConfig, PostgresStore, claims, settings};
use crate::error::StoreError;
use crate::store::{BatchRequest, WalletCheck};

const ACTION: &str = "check the wallet";
const READ_ONLY: &str = "SELECT WHERE pg_is_in_recovery() OR current_setting('default_transaction_read_only')::boolean \
     OR NOT has_any_column_privilege('reward_claim', 'INSERT')";

pub(super) async fn check(store: &PostgresStore, request: BatchRequest) -> Result<WalletCheck, StoreError> {
    if let Some(not_asked) = store
        .run(Mode::Read, (), |link, ()| Box::pin(obstacle(link)))
        .await?
    {
        return Ok(not_asked);
    }
    let trial = (request, Arc::clone(&store.writes.config));
    let asked = store.run(Mode::Trial, trial, |link, (request, config)| {
        Box::pin(ask(link, request, config))
    });
    match asked.await {
        Err(StoreError::Unavailable { failure, .. })
            if sql_state(&failure) == Some(&SqlState::INSUFFICIENT_PRIVILEGE) =>
        {
            Ok(cannot_write())
        }
        rejections => rejections.map(WalletCheck::Asked),
    }
}

fn cannot_write() -> WalletCheck {
    WalletCheck::NotAsked("this role or server cannot write to the ledger".to_owned())
}

async fn obstacle(link: &Link) -> Result<Option<WalletCheck>, TransactionError> {
    if !settings::read(link).await?.values().contains_key("wallet") {
        return Ok(Some(WalletCheck::no_wallet()));
    }
    Ok(link
        .rows(ACTION, READ_ONLY, &[])
        .await?
        .first()
        .map(|_| cannot_write()))
}

/// Tries the claims together and, if that fails, each on top of those before it.
async fn ask(
    link: &Link,
    request: &BatchRequest,
    config: &PostgresConfig,
) -> Result<Vec<Option<String>>, TransactionError> {
    if request.claims.is_empty() || rejection(link, request, config).await?.is_none() {
        return Ok(vec![None; request.claims.len()]);
    }
    let mut rejections = Vec::new();
    for claim in &request.claims {
        let claims = vec![claim.clone()];
        rejections.push(rejection(link, &BatchRequest { claims, ..*request }, config).await?);
    }
    Ok(rejections)
}

async fn rejection(
    link: &Link,
    request: &BatchRequest,
    config: &PostgresConfig,
) -> Result<Option<String>, TransactionError> {
    link.run(ACTION, "SAVEPOINT claims").await?;
    let Err(error) = claims::record(link, &[request], config).await else {
        return Ok(None);
    };
    let reason = wallet_rejection(error.failure())
        .map(str::to_owned)
        .ok_or(error)?;
    link.run(ACTION, "ROLLBACK TO claims; RELEASE claims").await?;
    Ok(Some(reason))
}
