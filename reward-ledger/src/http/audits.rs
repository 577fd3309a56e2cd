//! Audits. The response is one final report, or a stream of lines if the client accepts `application/jsonl`.

use std::convert::Infallible;
use std::mem;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::bulk::Reservation;
use super::problem::Problem;
use super::request::{self, json_text, read_body};
use super::whole::JSON_LINES;
use super::{BODY_BYTES_MAX, Reply, State};
use crate::audit::Violation;
use crate::json::{self, BadField, Books, Fields, Raw};
use crate::limits::BOOKS_BYTES_MAX;
use crate::mutex::lock;
use crate::types::{Period, PlayerIdType};

/// Rows between two lines of progress: several a second, so that no proxy takes the answer for dead.
const PROGRESS_ROWS: u64 = 10_000;

const REPORT: &str = "The report; clean is true if there are no violations. With Accept: application/jsonl, \
    violations and progress are streamed, and the last line is the report or a problem";

/// Audit the ledger
///
/// The balances are checked only if the ledger keeps them. With a wallet function, run `reward-ledger audit --wallet`.
#[utoipa::path(get, path = "/v1/audit", responses(
    (status = 200, description = REPORT, content((json::AuditReport = "application/json"), ("application/jsonl"))),
))]
pub(super) async fn audit(state: State, headers: HeaderMap) -> Reply {
    answer(state, &headers, Books::default(), Reservation::default()).await
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AuditRequest {
    /// One object per downstream effect, gateway charge, receipt or expected reward. If present, `amount`, `item`,
    /// `player_id` and `reward_event_id` of an effect, and `amount`, `currency` and `order_id` of a charge, are compared
    /// with the ledger. An empty list is a violation
    #[schema(value_type = Vec<Object>)]
    #[serde(rename = "books")]
    _books: Vec<Raw>,
    /// Start of the period that the effects and charges cover, inclusive, in Unix milliseconds
    from_ms: Option<json::Millis>,
    /// End of that period, inclusive
    to_ms: Option<json::Millis>,
}

/// Audit the ledger against external records
///
/// It makes the checks of GET /v1/audit too. A streamed response without a final report or problem line is incomplete.
#[utoipa::path(post, path = "/v1/audit", operation_id = "auditAgainst", request_body = AuditRequest, responses(
    (status = 200, description = REPORT, content((json::AuditReport = "application/json"), ("application/jsonl"))),
))]
pub(super) async fn audit_against(state: State, headers: HeaderMap, body: Body) -> Reply {
    let reservation = state.bulk.audits.reserve_for(&body).await;
    let id_type = state.ledger.player_id_type().await?;
    let books = read_books(
        &json_text(&headers, &read_body(body, BOOKS_BYTES_MAX).await?)?,
        id_type,
    )?;
    answer(state, &headers, books, reservation).await
}

/// Returns the request with an empty `books`, and the unparsed records. A tree of the whole body could take a hundred
/// times its size.
fn split_records(text: &str) -> serde_json::Result<(String, Vec<&RawValue>)> {
    #[derive(Deserialize)]
    struct Unparsed<'a> {
        #[serde(borrow)]
        books: &'a RawValue,
    }
    let books = serde_json::from_str::<Unparsed<'_>>(text)?.books.get();
    Ok((text.replacen(books, "[]", 1), serde_json::from_str(books)?))
}

fn parse_object(text: &str) -> Result<Fields, BadField> {
    if text.len() > BODY_BYTES_MAX {
        return Err(BadField::new(
            "body",
            format!("one object exceeds the limit of {BODY_BYTES_MAX} bytes"),
        ));
    }
    Fields::parse(text.as_bytes())
}

fn read_books(text: &str, id_type: PlayerIdType) -> Result<Books, BadField> {
    let (rest, records) = match split_records(text) {
        Ok(parts) => parts,
        Err(error) => {
            // The usual parser names the invalid field.
            if text.len() <= BODY_BYTES_MAX {
                parse_object(text)?.part::<AuditRequest>()?;
            }
            return Err(BadField::new("body", error.to_string()));
        }
    };
    let mut fields = parse_object(&rest)?;
    let mut books = Books::new(id_type);
    let request: AuditRequest = fields.part()?;
    let [from, to] = [request.from_ms, request.to_ms].map(|at| Some(at?.0.get()));
    let period = Period::of(from, to).map_err(|why| BadField::new("from_ms", why))?;
    if records.is_empty() {
        books.unusable("books is empty; use GET /v1/audit to check the ledger alone".to_owned());
    }
    for (index, record) in records.into_iter().enumerate() {
        let place = format!("books[{index}]");
        let taken = parse_object(record.get()).and_then(|fields| books.take(fields, &place));
        taken.map_err(|bad| bad.within(&place))?;
    }
    fields.end()?;
    books.limit_to(period);
    Ok(books)
}

async fn answer(state: State, headers: &HeaderMap, books: Books, reservation: Reservation) -> Reply {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let mut kinds = accepted.unwrap_or_default().split([',', ';']);
    if kinds.any(|kind| kind.trim().eq_ignore_ascii_case(JSON_LINES)) {
        return Ok((
            [(header::CONTENT_TYPE, JSON_LINES)],
            streamed(state, books, reservation),
        )
            .into_response());
    }
    let report = books.audit(&state.ledger, |_| {}, |_| {}).await?;
    request::ok(json::AuditReport::from(&report))
}

/// The audit goes on only while the client takes its lines, and ends with the connection.
fn streamed(state: State, books: Books, reservation: Reservation) -> Body {
    let unsent = Arc::new(Mutex::new(String::new()));
    let lines = Arc::clone(&unsent);
    let push = move |line: &Value| lock(&lines).extend([line.to_string().as_str(), "\n"]);
    let mut running = Some(Box::pin(async move {
        let _reservation = reservation;
        // It is worked on although its head was answered.
        let _room = state.metrics.room.acquire().await;
        let found = |violation: &Violation| push(&json!({ "violation": json::Violation::from(violation) }));
        let progress = |rows: u64| {
            if rows.is_multiple_of(PROGRESS_ROWS) {
                push(&json!({ "progress": { "rows": rows.to_string() } }));
            }
        };
        let last = match books.audit(&state.ledger, found, progress).await {
            Ok(report) => json!({ "report": json::AuditReport::counts(&report) }),
            Err(error) => json!({ "problem": Problem::from(error).into_json() }),
        };
        push(&last);
    }));
    Body::from_stream(futures_util::stream::poll_fn(move |context| {
        running.take_if(|audit| audit.as_mut().poll(context).is_ready());
        let text = mem::take(&mut *lock(&unsent));
        match (text.is_empty(), &running) {
            (false, _) => Poll::Ready(Some(Ok::<_, Infallible>(text))),
            (true, Some(_)) => Poll::Pending,
            (true, None) => Poll::Ready(None),
        }
    }))
}
