//! Fences, outside of claims.

use lease_core::{Fence, FenceToken, LeaseName};

use super::decode::{columns, millis, token_column};
use super::link::{Link, Params};
use super::transaction_error::TransactionError;
use crate::store::ResetRequest;
use crate::types::FenceState;

const READ: &str =
    "SELECT token, reset_from, reset_at_ms, reset_reason FROM resource_fence WHERE resource = $1";
const TOKENS: &str =
    "SELECT (SELECT token FROM resource_fence WHERE resource = name) FROM unnest($1::bytea[]) AS name";
const RAISE: &str = "SELECT reward_fence_raise($1, $2)";
const RESET: &str = "UPDATE resource_fence SET token = $2, reset_from = token, reset_at_ms = $3, reset_reason = $4 \
     WHERE resource = $1";

pub(super) async fn read(link: &Link, resource: &LeaseName) -> Result<Option<FenceState>, TransactionError> {
    Ok(link
        .select(READ, &[&resource.as_bytes()], |row| row.fence())
        .await?
        .pop()
        .flatten())
}

/// Locks a fence until the commit, raises it to at least `token`, and returns its token.
pub(super) async fn raise(
    link: &Link,
    resource: &LeaseName,
    token: Option<FenceToken>,
) -> Result<Option<FenceToken>, TransactionError> {
    let params: Params<'_> = &[&resource.as_bytes(), &token_column(token)];
    Ok(link
        .select(RAISE, params, |row| row.token())
        .await?
        .pop()
        .flatten())
}

pub(super) async fn reset(link: &Link, request: &ResetRequest) -> Result<FenceState, TransactionError> {
    let (name, token) = (request.resource.as_bytes(), token_column(request.to));
    let from = raise(link, &request.resource, None).await?;
    let params: Params<'_> = &[&name, &token, &millis(request.at), &&*request.reason];
    link.rows("reset a fence", RESET, params).await?;
    Ok(request.apply(from))
}

/// Whether each of a publisher's leases is the newest that the ledger knows. Only a new token is written, so that an idle
/// publisher commits nothing.
pub(super) async fn pass_guards(
    link: &Link,
    guards: &[Option<&Fence>],
) -> Result<Vec<bool>, TransactionError> {
    let names = columns!(guards, |guard| [guard.map(|guard| guard.resource.as_bytes())]);
    let mut passed = Vec::new();
    for (guard, mut seen) in guards
        .iter()
        .zip(link.select(TOKENS, &names, |row| row.token()).await?)
    {
        if let Some(guard) = guard.filter(|guard| Some(guard.token) > seen) {
            seen = raise(link, &guard.resource, Some(guard.token)).await?;
        }
        passed.push(guard.map(|guard| guard.token) == seen);
    }
    Ok(passed)
}
