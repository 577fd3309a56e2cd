//! Requests to an HTTP target, and what its responses mean. `docs/ledger/outbox.md` has the table.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use reqwest::header::{CACHE_CONTROL, CONTENT_TYPE, DATE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER};
use reqwest::{Client, Response, StatusCode, Url};
use serde_json::json;

use super::decide::{Answer, Reply, Status};
use super::redact::Secrets;
use super::run::random;
use super::status_route::{DeliveredKeys, Probes, never_sent, verify};
use super::target::{Target, TargetFuture};
use crate::clock::{Clock as _, SystemClock};
use crate::mutex::lock;
use crate::types::{Delivery, DeliveryState, Note, UnixMillis};

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const FENCE_TOKEN: HeaderName = HeaderName::from_static("fence-token");
/// Not a field of the body, because a target may refuse unknown fields, or compare the bodies of one key.
const SIGNED_AMOUNT: HeaderName = HeaderName::from_static("signed-amount");
/// Bytes of an answer that are read at the most: the connection is used again if that was all, and thrown away if not.
const ANSWER_BYTES_MAX: usize = 16 * 1_024;
/// The longest `Retry-After` of the status route that is honored, since it pauses the queries for all rows.
const STATUS_PAUSE_MAX: Duration = Duration::from_secs(600);

/// A downstream service reached over HTTP or HTTPS. Clones share their settings and connections.
///
/// It posts each delivery as JSON with an `Idempotency-Key` header, and queries `GET URL/KEY` for the status. A status
/// counts only if the route also returns 200 for a delivered key and 404 for a key that was never sent.
#[derive(Clone, derive_more::Debug)]
// Without the rest of the URL: it may hold a password.
#[debug("HttpTarget {{ host: {:?}, .. }}", self.endpoint().url.host_str())]
pub struct HttpTarget(Arc<Mutex<Shared>>);

struct Shared {
    endpoint: Arc<Endpoint>,
    delivered: DeliveredKeys,
    /// Why the status route last failed verification, so that it is logged once.
    unverified: Option<Note>,
}

/// One version of a target's settings.
pub(super) struct Endpoint {
    pub(super) client: Client,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) status_query: Option<String>,
    /// The Unix time in milliseconds before which the status route asked not to be queried.
    pub(super) status_not_before: AtomicU64,
    pub(super) secrets: Secrets,
}

impl HttpTarget {
    pub(super) fn new(endpoint: Endpoint) -> Self {
        Self(Arc::new(Mutex::new(Shared {
            endpoint: Arc::new(endpoint),
            delivered: DeliveredKeys::default(),
            unverified: None,
        })))
    }

    pub(super) fn switch_to(&self, endpoint: Endpoint) {
        lock(&self.0).endpoint = Arc::new(endpoint);
    }

    fn endpoint(&self) -> Arc<Endpoint> {
        Arc::clone(&lock(&self.0).endpoint)
    }

    async fn post(&self, delivery: &Delivery) -> Reply {
        let reply = self.endpoint().post(delivery).await;
        if reply.answer == Answer::Done {
            self.remember_delivered(delivery);
        }
        reply
    }

    async fn verified_status(&self, delivery: &Delivery) -> Status {
        let (endpoint, key) = (self.endpoint(), delivery.idempotency_key());
        let first = endpoint.get(&key).await;
        if matches!(first, Status::Unknown(_)) {
            return first;
        }
        let reference = lock(&self.0).delivered.reference(&key, &first);
        let probe = never_sent(&key, random());
        let (never_sent, delivered, repeated) = tokio::join!(
            endpoint.get(&probe),
            async { Some(endpoint.get(reference.as_ref()?).await) },
            endpoint.get(&key),
        );
        let probes = Probes {
            never_sent,
            delivered,
            repeated,
        };
        let unverified = verify(&first, &probes).err();
        let before = std::mem::replace(&mut lock(&self.0).unverified, unverified.clone());
        let Some(why) = unverified else {
            return first;
        };
        if before.as_ref() != Some(&why) {
            tracing::warn!(key, "{why}; the outcome stays unknown");
        }
        Status::Unknown(why)
    }
}

impl Target for HttpTarget {
    fn deliver<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Answer> {
        Box::pin(async { self.post(delivery).await.answer })
    }

    fn status<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Status> {
        Box::pin(self.verified_status(delivery))
    }

    fn deliver_with_hints<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Reply> {
        Box::pin(self.post(delivery))
    }

    fn verifies_status(&self) -> bool {
        true
    }

    fn remember_delivered(&self, delivery: &Delivery) {
        if let DeliveryState::Delivered { at } | DeliveryState::Leased { since: at, .. } =
            delivery.progress.state()
        {
            lock(&self.0).delivered.insert(delivery.idempotency_key(), *at);
        }
    }
}

impl Endpoint {
    async fn post(&self, delivery: &Delivery) -> Reply {
        let mut request = self
            .client
            .post(self.url.clone())
            .header(IDEMPOTENCY_KEY, delivery.idempotency_key())
            .header(SIGNED_AMOUNT, delivery.signed_amount())
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"))
            .body(body(delivery));
        // A reversal has no token: the ledger writes it, and the lease of the claim that it reverses may have ended.
        if let (None, Some(token)) = (&delivery.reversal, delivery.receipt.token()) {
            request = request.header(FENCE_TOKEN, token.get());
        }
        let response = match request.headers(self.headers.clone()).send().await {
            Ok(response) => response,
            Err(error) if error.is_connect() => return Answer::Unreachable(self.failure(error)).into(),
            Err(error) if error.is_builder() => return Answer::Refused(self.failure(error)).into(),
            Err(error) => return Answer::Unknown(self.failure(error)).into(),
        };
        let (status, retry_after) = (
            response.status(),
            retry_after(response.headers(), SystemClock.now()),
        );
        let text = read(response).await;
        let note = || self.note(status, &text);
        let answer = match status {
            status if status.is_success() => Answer::Done,
            status if is_unauthorized(status) => Answer::Unreachable(note()),
            StatusCode::TOO_MANY_REQUESTS => Answer::Busy(note()),
            StatusCode::PAYLOAD_TOO_LARGE if retry_after.is_some() => Answer::Busy(note()),
            // The same key is in flight, or the request was not read whole: an earlier copy may be at work.
            StatusCode::REQUEST_TIMEOUT | StatusCode::CONFLICT | StatusCode::TOO_EARLY => {
                Answer::Unknown(note())
            }
            status if status.is_client_error() => Answer::Refused(note()),
            _ => Answer::Unknown(note()),
        };
        Reply {
            answer,
            retry_after,
            unauthorized: is_unauthorized(status),
        }
    }

    /// What the status route says of a key, unverified.
    async fn get(&self, key: &str) -> Status {
        if SystemClock.now().get() < self.status_not_before.load(Ordering::Relaxed) {
            return Status::Unknown("waiting for the status route's Retry-After".into());
        }
        let mut url = self.url.clone();
        if let Some(name) = &self.status_query {
            url.query_pairs_mut().append_pair(name, key);
        } else if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().push(key);
        }
        let request = self.client.get(url).header(CACHE_CONTROL, "no-cache");
        let response = match request.headers(self.headers.clone()).send().await {
            Ok(response) => response,
            Err(error) => return Status::Unknown(self.failure(error)),
        };
        let (status, now) = (response.status(), SystemClock.now());
        if !matches!(status, StatusCode::OK | StatusCode::NOT_FOUND)
            && let Some(wait) = retry_after(response.headers(), now)
        {
            let until = now.after(wait.min(STATUS_PAUSE_MAX));
            self.status_not_before.store(until.get(), Ordering::Relaxed);
        }
        let text = read(response).await;
        match status {
            StatusCode::OK => Status::Done,
            StatusCode::NOT_FOUND => Status::NotDone,
            _ => Status::Unknown(self.note(status, &text)),
        }
    }

    fn note(&self, status: StatusCode, text: &str) -> Note {
        Note::new(format!("status {status}: {}", self.secrets.redact(text)))
    }

    fn failure(&self, error: reqwest::Error) -> Note {
        Note::new(self.secrets.redact(&with_causes(error)))
    }
}

const fn is_unauthorized(status: StatusCode) -> bool {
    matches!(status.as_u16(), 401 | 403 | 407)
}

/// `Retry-After` in seconds or as a date (RFC 9110, section 10.2.3). A date is read by the server's clock if it sent one.
fn retry_after(headers: &HeaderMap, now: UnixMillis) -> Option<Duration> {
    let text = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let value = text(RETRY_AFTER)?;
    if value.starts_with(|first: char| first.is_ascii_digit()) {
        return Some(Duration::try_from_secs_f64(value.parse().ok()?).unwrap_or(Duration::MAX));
    }
    let sent = text(DATE).and_then(|date| httpdate::parse_http_date(date).ok());
    let sent = sent.or(UNIX_EPOCH.checked_add(Duration::from_millis(now.get())))?;
    let until = httpdate::parse_http_date(value).ok()?;
    Some(until.duration_since(sent).unwrap_or_default())
}

/// The delivery as JSON; numbers of 64 bits as text.
#[expect(clippy::indexing_slicing, reason = "indexing a JSON object inserts the key")]
fn body(delivery: &Delivery) -> String {
    let receipt = &delivery.receipt;
    let mut body = json!({
        "kind": delivery.kind(),
        "delivery_id": delivery.id.to_string(),
        "claim_id": receipt.claim_id().to_string(),
        "player_id": receipt.player().to_string(),
        "reward_event_id": receipt.event().as_str(),
        "item": receipt.item().as_str(),
        "amount": receipt.amount().to_string(),
        "resource": receipt.claim().resource().map(|name| String::from_utf8_lossy(name.as_bytes())),
        "fence_token": receipt.token().map(|token| token.get().to_string()),
        "reason": delivery.reversal.as_ref().map(|reversal| reversal.reason.as_str()),
    });
    if let Some(key) = receipt.source_key() {
        body["source_key"] = key.into();
    }
    if !receipt.metadata().is_empty() {
        body["metadata"] = json!(receipt.metadata());
    }
    if let Some((position, size)) = receipt.bundle() {
        body["bundle_position"] = position.into();
        body["bundle_size"] = size.into();
    }
    body.to_string()
}

/// The start of an answer, in words. Reading it to its end lets the connection be used again.
async fn read(mut response: Response) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < ANSWER_BYTES_MAX {
        match response.chunk().await {
            Ok(Some(chunk)) => bytes.extend_from_slice(&chunk),
            Ok(None) | Err(_) => break,
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// An error with its causes, and without the URL: reqwest says the most in the last cause.
pub(super) fn with_causes(error: reqwest::Error) -> String {
    lease_core::error_chain(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_read_as_seconds_or_a_date() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        for (value, date, expected) in [
            ("120", None, seconds(120)),
            ("0", None, seconds(0)),
            ("1.5", None, Some(Duration::from_millis(1_500))),
            ("99999999999999999999999", None, Some(Duration::MAX)),
            ("Thu, 01 Jan 1970 00:02:00 GMT", None, seconds(110)),
            ("Thu, 01 Jan 1970 00:00:01 GMT", None, seconds(0)),
            (
                "Sunday, 06-Nov-94 08:49:37 GMT",
                Some("Sun, 06 Nov 1994 08:49:00 GMT"),
                seconds(37),
            ),
            ("-5", None, None),
            ("soon", None, None),
            ("", None, None),
        ] {
            let mut headers = HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static(value))]);
            headers.extend(date.map(|date| (DATE, HeaderValue::from_static(date))));
            assert_eq!(
                retry_after(&headers, UnixMillis::new(10_000)),
                expected,
                "{value}"
            );
        }
    }
}
