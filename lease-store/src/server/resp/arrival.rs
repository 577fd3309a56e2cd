//! Bounds how long input has waited in a socket, for [the rule on late writes](crate::node::stalls).
//!
//! A socket does not report when its input arrived. Input therefore counts as received when the socket was last known
//! to be empty.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use lease_core::wire::RequestDecoder;
use lease_tls::Stream;
use tokio::net::TcpStream;

use super::connection::{READ_AHEAD_BYTES_MAX, read};
use crate::api::store::LeaseStore;
use crate::runtime::{AsyncRuntime, Tokio, must_yield};

type Instant = <Tokio as AsyncRuntime>::Instant;

/// How long a busy connection goes without checking that its socket is empty.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Awaits `input`. If it had to wait, the socket was empty, so `store.received_at` advances.
///
/// A short wait does not prove that on a new socket, which Tokio has not polled yet, or within a request, whose rest
/// may be held back by TCP's flow control. In those cases, pass the current time as `waiting_since`, so that only a
/// wait through a tick of the stall detector counts. Cancel safe if `input` is.
pub(super) async fn timed<T>(
    store: &mut LeaseStore,
    waiting_since: Option<Instant>,
    input: impl Future<Output = T>,
) -> T {
    let (mut input, mut was_empty) = (pin!(input), false);
    let output = poll_fn(|context| {
        let poll = input.as_mut().poll(context);
        was_empty |= poll.is_pending() && !must_yield();
        poll
    })
    .await;
    let arrival = store.earliest_arrival();
    if was_empty && waiting_since < arrival {
        store.received_at = arrival;
    }
    output
}

/// Tries to read the rest of the socket's input, and returns the earliest arrival of what follows it.
///
/// A connection that many callers share gets new requests while it serves the previous ones, so it may never wait.
pub(super) fn catch_up(
    store: &LeaseStore,
    socket: &mut Stream<TcpStream>,
    decoder: &mut RequestDecoder,
) -> Option<Instant> {
    let (received_at, arrival) = store.received_at.zip(store.earliest_arrival())?;
    let mut ahead = 0_usize;
    while arrival > received_at + CHECK_INTERVAL && ahead < READ_AHEAD_BYTES_MAX {
        match read(socket, decoder).now_or_never() {
            None => return (!must_yield()).then_some(arrival),
            Some(Ok(bytes @ 1..)) => ahead = ahead.saturating_add(bytes),
            // The next read reports the end again.
            Some(Ok(0) | Err(_)) => break,
        }
    }
    None
}
