//! The steps common to all requests: the concurrency limit, the timeout, and the parsing of the body.

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequest, Query, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::IntoResponse;
use serde_json::json;

use super::problem::Problem;
use super::{BODY_BYTES_MAX, REQUEST_TIMEOUT, Reply, State};
use crate::json::{BadField, Fields};

/// Lets a request in if there is room for one.
pub(super) async fn admit(state: State, request: Request, next: Next) -> Reply {
    let Ok(_room) = state.metrics.room.try_acquire() else {
        let detail = "the limit of concurrent requests is reached; nothing was applied, so retry";
        let problem = Problem::unavailable("too-many-requests-at-once", detail);
        return Err(problem.with(json!({ "may_have_applied": false })));
    };
    Ok(next.run(request).await)
}

/// A whole body, if it is not too large and arrives in time.
pub(super) async fn read_body(body: Body, bytes_max: usize) -> Result<Bytes, Problem> {
    match tokio::time::timeout(REQUEST_TIMEOUT, to_bytes(body, bytes_max)).await {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(_)) => Err(Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "body-too-large",
            format!("the request body exceeds the limit of {bytes_max} bytes"),
        )
        .with(json!({ "field": "body" }))),
        Err(_) => Err(Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            "request-timeout",
            "the body did not arrive in time; nothing was applied",
        )),
    }
}

/// The request with its whole body, so that one that is cut off while it is sent has applied nothing.
pub(super) async fn buffered(request: Request) -> Result<Request, Problem> {
    let (parts, body) = request.into_parts();
    let bytes = read_body(body, BODY_BYTES_MAX).await?;
    Ok(Request::from_parts(parts, Body::from(bytes)))
}

/// Refuses a write with `dry_run`, in any spelling, in its query. Ignoring it would make the change.
fn refuse_dry_run(request: &Request) -> Result<(), BadField> {
    let Query::<Vec<(String, String)>>(pairs) = Query::try_from_uri(request.uri()).unwrap_or_default();
    let is_dry_run = |name: &str| name.replace(['_', '-'], "").eq_ignore_ascii_case("dryrun");
    match pairs.iter().find(|(name, _)| is_dry_run(name)) {
        Some((name, _)) if !request.method().is_safe() => {
            Err(BadField::new(name, "is not a query parameter of this route"))
        }
        _ => Ok(()),
    }
}

/// Ends a request that takes too long. No route with this limit has a `dry_run` query parameter.
pub(super) async fn in_time(request: Request, next: Next) -> Reply {
    let request = buffered(request).await?;
    refuse_dry_run(&request)?;
    let response = tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await;
    let detail = "the store did not respond in time; send the same request again";
    response.map_err(|_| {
        Problem::unavailable("store-unavailable", detail).with(json!({ "may_have_applied": true }))
    })
}

/// A JSON object in the body. With `IS_OPTIONAL`, an empty body is an object without fields.
pub(super) struct Json<const IS_OPTIONAL: bool = false>(pub(super) Fields);

pub(super) type OptionalJson = Json<true>;

impl<S: Send + Sync, const IS_OPTIONAL: bool> FromRequest<S> for Json<IS_OPTIONAL> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        match &*read_body(body, BODY_BYTES_MAX).await? {
            [] if IS_OPTIONAL => Ok(Self(Fields::default())),
            body => Ok(Self(Fields::parse(json_text(&parts.headers, body)?.as_bytes())?)),
        }
    }
}

/// The decoded text of a body that is declared as JSON.
pub(super) fn json_text(headers: &HeaderMap, body: &[u8]) -> Result<String, Problem> {
    let media = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media = media
        .and_then(|media| media.split(';').next())
        .unwrap_or_default();
    if !media.trim().eq_ignore_ascii_case("application/json") {
        let detail = "Content-Type must be application/json";
        let problem = Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "media-type", detail);
        return Err(problem.with(json!({ "field": "content-type" })));
    }
    let text = lease_process::text::decode(body).map_err(|error| BadField::new("body", error.to_string()))?;
    Ok(text)
}

pub(super) async fn no_such_route() -> Problem {
    Problem::not_found("route")
}

pub(super) async fn no_such_method() -> Problem {
    Problem::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "method-not-allowed",
        "this route does not support the method",
    )
}

/// The parameters behind the question mark, as fields.
pub(super) struct Params(pub(super) Fields);

impl<S: Send + Sync> axum::extract::FromRequestParts<S> for Params {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut axum::http::request::Parts, state: &S) -> Result<Self, Problem> {
        type Pairs = Vec<(String, String)>;
        let pairs = Query::<Pairs>::from_request_parts(parts, state).await;
        let Query(pairs) = pairs.map_err(|error| BadField::new("query", error.body_text()))?;
        Ok(Self(Fields::of_pairs(pairs)?))
    }
}

#[derive(serde::Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Flag {
    True,
    False,
}

/// The parameters in the path, as fields. Clients and proxies rewrite some segments, such as `..`, so a segment `-` stands
/// for the query parameter of the same name, if there is one. `IS_STRICT` refuses every other query parameter.
pub(super) struct Path<const IS_STRICT: bool = false>(pub(super) Fields);

impl<S: Send + Sync, const IS_STRICT: bool> axum::extract::FromRequestParts<S> for Path<IS_STRICT> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut axum::http::request::Parts, state: &S) -> Result<Self, Problem> {
        let pairs = axum::extract::Path::from_request_parts(parts, state).await;
        let axum::extract::Path::<Vec<(String, String)>>(mut pairs) =
            pairs.map_err(|error| BadField::new("path", error.body_text()))?;
        if IS_STRICT || pairs.iter().any(|(_, value)| value == "-") {
            let Params(mut params) = Params::from_request_parts(parts, state).await?;
            for (name, value) in pairs.iter_mut().filter(|(_, value)| value == "-") {
                if let Some(given) = params.get(name)? {
                    *value = given;
                }
            }
            if IS_STRICT {
                params.end()?;
            }
        }
        Ok(Self(Fields::of_pairs(pairs)?))
    }
}

/// A JSON response with sorted keys.
pub(super) fn answer(status: StatusCode, body: impl serde::Serialize) -> Reply {
    Ok((status, axum::Json(json!(body))).into_response())
}

pub(super) fn ok(body: impl serde::Serialize) -> Reply {
    answer(StatusCode::OK, body)
}
