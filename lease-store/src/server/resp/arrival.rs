//! Bounds how long input has waited in a socket, for [the rule on late writes](crate::node::stalls).
//!
//! Sockets do not say when their input arrived. It counts as received when the socket was last known to be empty.

use std::future::poll_fn;
use std::pin::pin;

use crate::api::store::LeaseStore;
use crate::runtime::{AsyncRuntime, Tokio, must_yield};

/// Awaits `input`. If it had to wait, there was no older input, and the handle's `received_at` advances.
///
/// A short wait proves nothing on a new socket, which Tokio has not polled yet, or within a request, whose rest may be
/// held back by TCP's flow control. In those cases, `waiting_since` must be the current time. Cancel safe if `input` is.
pub(super) async fn timed<T>(
    store: &mut LeaseStore,
    waiting_since: Option<<Tokio as AsyncRuntime>::Instant>,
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
