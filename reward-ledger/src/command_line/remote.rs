//! Connects to a running service, and reads its streamed responses.

use std::path::Path;
use std::time::Duration;

use lease_core::error_chain;
use reqwest::header::{ACCEPT, HeaderMap, HeaderValue};
use serde_json::Value;

use super::Failure;
use super::watched::{self, Watched};
use crate::error::{StorageFailure, StoreError};
use crate::http::OPERATOR_HEADER;
use crate::reward_error::RewardError;
use crate::rewards::RemoteLedger;

/// The service answers or reports progress within 30 s, but an export waits for the one before it.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// Checks the token and the service's version before a command sends anything else.
pub(super) async fn connect(
    url: &str,
    token_file: Option<&Path>,
    ca: Option<&Path>,
) -> Result<RemoteLedger, Failure> {
    let mut builder = RemoteLedger::builder(url);
    if let Some(file) = Watched::open(token_file, watched::token)? {
        builder = builder.bearer_token(file.value);
    }
    if let Some(file) = Watched::open(ca, watched::ca_bundle)? {
        builder = builder.ca_pem(file.value);
    }
    let mut headers = HeaderMap::new();
    let operator = super::operator::name();
    headers.insert(OPERATOR_HEADER, HeaderValue::from_bytes(operator.as_bytes())?);
    headers.insert(
        ACCEPT,
        HeaderValue::from_static("application/jsonl, application/json"),
    );
    let remote = builder.build_with(|client| client.default_headers(headers).read_timeout(SILENCE_MAX))?;
    match remote.check_version().await? {
        Ok(()) => Ok(remote),
        Err(problem) if problem.kind == "unauthorized" => {
            Err(format!("{problem}; pass the token with --store-token-file").into())
        }
        Err(problem) => Err(problem.into()),
    }
}

/// Passes each line of a streamed response to `take`, and returns the last one.
pub(super) async fn lines(
    remote: &RemoteLedger,
    route: &str,
    body: Option<&Value>,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<Value, Failure> {
    let mut response = remote.send(remote.url(route, &[]), body).await??;
    // The URL may hold a password.
    let cut_off =
        |error: reqwest::Error| format!("the reply was cut off: {}", error_chain(&error.without_url()));
    let (mut line, mut last) = (Vec::new(), Vec::new());
    while let Some(chunk) = response.chunk().await.map_err(cut_off)? {
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(part);
            if line.ends_with(b"\n") {
                take(&line)?;
                last = std::mem::take(&mut line);
            }
        }
    }
    Ok(serde_json::from_slice(&last).map_err(|_| "the reply is not a ledger's; check any proxy")?)
}

/// How a request to a service failed, if that is the error. The error's own message then includes its cause.
pub(super) fn service_failure(error: &Failure) -> Option<&StorageFailure> {
    use StorageFailure::{Service, ServiceMismatch, ServiceRefused};

    let Some(RewardError::Store(StoreError::Unavailable { failure, .. })) = error.downcast_ref() else {
        return None;
    };
    matches!(
        **failure,
        Service { .. } | ServiceMismatch { .. } | ServiceRefused { .. }
    )
    .then_some(&**failure)
}
