//! Lets the calls whose waits for one name end together share one request to the store.

use std::time::Duration;

use lease_core::wire::ErrorReply;
use tokio::sync::Mutex;
use tokio::task::unconstrained;
use tokio::time::Instant;

use crate::error::{AcquireError, Holder};
use crate::runtime::clock::timer_now;
use crate::transport::error::CallError;

/// How long a denial also answers other calls.
const FRESH_FOR: Duration = Duration::from_millis(100);

/// When and why a name was last denied. It is locked while a call asks the store.
#[derive(Default)]
pub(super) struct LastDenial(Mutex<Option<(Instant, Denial)>>);

#[derive(Clone)]
enum Denial {
    Held(Holder),
    Refused(ErrorReply),
    Unavailable,
}

impl LastDenial {
    /// Returns a fresh denial that is no older than the call, or else the result of `ask`.
    pub(super) async fn or_ask<T>(
        &self,
        called_at: Instant,
        ask: impl Future<Output = Result<T, AcquireError>>,
    ) -> Result<T, AcquireError> {
        let now = timer_now();
        let mut last = unconstrained(self.0.lock()).await;
        if let Some((_, denial)) = last
            .clone()
            .filter(|(at, _)| called_at <= *at && now < *at + FRESH_FOR)
        {
            return Err(match denial {
                Denial::Held(holder) => AcquireError::Held { holder },
                Denial::Refused(reply) => AcquireError::Refused { reply },
                Denial::Unavailable => AcquireError::Unavailable {
                    source: CallError::NotSent {
                        patience: called_at.elapsed(),
                    },
                },
            });
        }
        let result = ask.await;
        let denial = match &result {
            Err(AcquireError::Held { holder }) => Denial::Held(holder.clone()),
            Err(AcquireError::Refused { reply }) if reply.is_retryable() => Denial::Refused(reply.clone()),
            Err(error) if error.is_unavailable() => Denial::Unavailable,
            Ok(_) | Err(_) => return result,
        };
        *last = Some((timer_now(), denial));
        result
    }
}
