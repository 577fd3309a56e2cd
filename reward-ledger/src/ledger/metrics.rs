//! Counts and times a ledger's claims, whether they come from this process or over HTTP.

use std::sync::atomic::{AtomicU64, Ordering};

use lease_process::metrics::{Durations, Exposition, Kind};

use crate::clock::monotonic_now;
use crate::core::{BatchOutcome, ClaimOutcome};
use crate::reward_error::RewardError;
use crate::types::{RewardOutcome, RewardResult};

const OUTCOMES: [&str; 5] = ["applied", "replayed", "stale", "conflict", "rejected"];
/// The upper bounds of the latency buckets, in seconds.
const BOUNDS: [f64; 13] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

#[derive(Debug)]
pub(crate) struct ClaimMetrics {
    /// By the position in [`OUTCOMES`].
    claims: [AtomicU64; OUTCOMES.len()],
    latencies: Durations,
}

/// A store's answer to one or more claims.
pub(super) trait Counted {
    fn count(&self, metrics: &ClaimMetrics);
}

impl ClaimMetrics {
    pub(super) fn new() -> Self {
        Self {
            claims: Default::default(),
            latencies: Durations::new(&BOUNDS),
        }
    }

    /// Awaits a claim, bundle or batch, and records its latency even if it fails.
    pub(super) async fn measure<T: Counted, E>(
        &self,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let start = monotonic_now();
        let result = request.await;
        self.latencies.observe(monotonic_now().duration_since(start));
        result.inspect(|answer| answer.count(self))
    }

    pub(crate) fn expose(&self, out: &mut Exposition) {
        let help = "Time that the store took for a claim, bundle or batch.";
        out.durations("reward_ledger_claim_seconds", help, &self.latencies);
        let claims = OUTCOMES.into_iter().zip(&self.claims);
        let claims =
            claims.map(|(outcome, count)| ([("outcome", outcome.to_owned())], count.load(Ordering::Relaxed)));
        out.labeled(
            Kind::Counter,
            "reward_ledger_claims_total",
            "Claims answered.",
            claims,
        );
    }
}

impl Counted for ClaimOutcome {
    fn count(&self, metrics: &ClaimMetrics) {
        let [applied, replayed, stale, conflict, rejected] = &metrics.claims;
        let counter = match self {
            Self::Applied(_) => applied,
            Self::Replayed(_) => replayed,
            Self::Stale { .. } => stale,
            Self::Conflict { .. } | Self::SpellingConflict { .. } | Self::Voided(_) => conflict,
            Self::Rejected { .. } => rejected,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

impl Counted for Vec<ClaimOutcome> {
    fn count(&self, metrics: &ClaimMetrics) {
        for outcome in self {
            outcome.count(metrics);
        }
    }
}

impl Counted for BatchOutcome {
    fn count(&self, metrics: &ClaimMetrics) {
        match self {
            Self::Accepted(outcomes) => outcomes.count(metrics),
            Self::Refused(refused) => refused.iter().for_each(|it| it.outcome.count(metrics)),
        }
    }
}

/// A grant or a spend counts as one claim.
impl Counted for Result<RewardResult, RewardError> {
    fn count(&self, metrics: &ClaimMetrics) {
        let [applied, replayed, stale, conflict, rejected] = &metrics.claims;
        let counter = match self.as_ref().map(|result| result.outcome) {
            Ok(RewardOutcome::Applied) => applied,
            Ok(RewardOutcome::Replayed) => replayed,
            Err(RewardError::StaleToken { .. }) => stale,
            Ok(RewardOutcome::Voided) | Err(RewardError::Conflict { .. } | RewardError::Voided { .. }) => {
                conflict
            }
            Err(RewardError::Rejected { .. }) => rejected,
            Err(_) => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
