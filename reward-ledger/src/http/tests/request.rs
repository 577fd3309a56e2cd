//! The time limits of a request.
#![expect(clippy::disallowed_methods, reason = "the tests read the paused clock")]

use std::future::pending;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::middleware::from_fn;
use axum::routing::get;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use serde_json::Value;
use tokio::time::Instant;

use crate::http::request::in_time;

/// Sends a request to a route that never responds. Returns the problem and the time taken.
async fn problem(body: Body) -> (Value, Duration) {
    let routes = Router::new()
        .route("/", get(pending::<()>))
        .layer(from_fn(in_time));
    let began = Instant::now();
    let response = TowerToHyperService::new(routes)
        .call(Request::new(body))
        .await
        .unwrap();
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (serde_json::from_slice(&body).unwrap(), began.elapsed())
}

#[tokio::test(start_paused = true)]
async fn a_body_must_arrive_within_30_seconds() {
    let never = futures_util::stream::pending::<std::io::Result<Bytes>>();
    let (problem, took) = problem(Body::from_stream(never)).await;
    assert_eq!((&problem["status"], took.as_secs()), (&408.into(), 30));
}

#[tokio::test(start_paused = true)]
async fn a_request_has_an_unknown_outcome_after_30_seconds() {
    let (problem, took) = problem(Body::empty()).await;
    assert_eq!((&problem["status"], took.as_secs()), (&503.into(), 30));
    assert_eq!(problem["may_have_applied"], true);
}
