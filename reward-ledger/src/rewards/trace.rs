//! A span for each call, and an event with its outcome. Both are at `DEBUG`, so they cost nothing unless they are enabled.

use std::fmt::Debug;

use lease_core::LeaseName;
use tracing::field::{Empty, debug, display};
use tracing::{Instrument as _, Span};

use crate::reward_error::RewardError;

/// What a call is about.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Player(&'a str),
    /// A player and an event.
    Event(&'a str, &'a str),
    SourceKey(&'a str),
    Lease(&'a LeaseName),
    #[cfg(all(feature = "sqlx", feature = "leases"))]
    Order(&'a str),
}

/// The outcome of a call whose result has none.
#[derive(Debug)]
pub(super) enum Outcome {
    Done,
    Error,
}

pub(super) struct Trace {
    call: &'static str,
    pub(super) span: Span,
}

impl Trace {
    pub(super) fn start(call: &'static str, subject: Subject<'_>) -> Self {
        let (player, event, source_key, lease, order) = match subject {
            Subject::Player(player) => (Some(player), None, None, None, None::<&str>),
            Subject::Event(player, event) => (Some(player), Some(event), None, None, None),
            Subject::SourceKey(key) => (None, None, Some(key), None, None),
            Subject::Lease(name) => (None, None, None, Some(display(name)), None),
            #[cfg(all(feature = "sqlx", feature = "leases"))]
            Subject::Order(order) => (None, None, None, None, Some(order)),
        };
        let span = tracing::debug_span!(
            "ledger_call",
            %call,
            player,
            event,
            source_key,
            lease,
            order,
            outcome = Empty,
            error = Empty
        );
        Self { call, span }
    }

    /// Runs a call whose result has no outcome of its own.
    pub(super) fn run<T>(
        self,
        call: impl Future<Output = Result<T, RewardError>>,
    ) -> impl Future<Output = Result<T, RewardError>> {
        self.run_with(call, |_| Outcome::Done)
    }

    pub(super) async fn run_with<T, O: Debug>(
        self,
        call: impl Future<Output = Result<T, RewardError>>,
        outcome_of: fn(&T) -> O,
    ) -> Result<T, RewardError> {
        let result = call.instrument(self.span.clone()).await;
        match &result {
            Ok(value) => self.end(&outcome_of(value), None),
            Err(error) => self.fail(error),
        }
        result
    }

    pub(super) fn fail(&self, error: &RewardError) {
        self.end(&Outcome::Error, Some(error.kind()));
    }

    fn end(&self, outcome: &dyn Debug, error: Option<&str>) {
        self.span.record("outcome", debug(outcome));
        if let Some(error) = error {
            self.span.record("error", error);
        }
        self.span
            .in_scope(|| tracing::debug!(call = %self.call, ?outcome, error, "a call has ended"));
    }
}
