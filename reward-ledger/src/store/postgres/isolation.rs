//! Serves a job that has held up its group, so that one player's claim does not fail the others in its batch.

use std::ops::Range;
use std::time::Duration;

use tokio::sync::oneshot;

use super::batcher::{Batch, Job, Splits, serve};
use super::pool::{Delay, Pool, Tries};
use super::transaction_error::{TransactionError, wallet_rejection};
use crate::clock::monotonic_now;
use crate::core::ClaimOutcome;
use crate::error::{Certainty, StoreError};
use crate::store::BatchRequest;

/// A batch waits this long as a whole, so that ordinary contention neither splits nor reorders it.
const SPLIT_AFTER: Duration = Duration::from_secs(1);

type Answer = Result<Vec<ClaimOutcome>, StoreError>;

pub(super) async fn serve_alone(pool: &Pool, job: Job, mut tries: Tries) {
    tries.restart(&pool.config);
    let mut parts = Parts {
        pool,
        job: &job,
        tries,
        outcomes: vec![None; job.request.claims.len()],
    };
    let answer = match parts.serve_all().await {
        Ok(()) => Ok(parts.outcomes.into_iter().flatten().collect()),
        Err(error) if parts.outcomes.iter().all(Option::is_none) => Err(error),
        // Some of the batch was recorded.
        Err(StoreError::Unavailable { failure, .. }) => Err(StoreError::Unavailable {
            certainty: Certainty::Unknown,
            failure,
        }),
        Err(_) => Err(super::died(Certainty::Unknown)),
    };
    let _gone = job.reply.send(answer);
}

/// A job whose claims may be served in several transactions.
struct Parts<'a> {
    pool: &'a Pool,
    job: &'a Job,
    tries: Tries,
    outcomes: Vec<Option<ClaimOutcome>>,
}

impl Parts<'_> {
    /// Halves each part that is rejected. One that is blocked or slow is sent claim by claim, because each half would wait again.
    /// The claims that are blocked or slow by themselves wait last.
    async fn serve_all(&mut self) -> Result<(), StoreError> {
        let split_at = monotonic_now() + SPLIT_AFTER;
        let is_blocked = |error: &TransactionError| {
            Delay::of(error) == Some(Delay::Slow)
                || (matches!(error, TransactionError::Overtaken(_)) && monotonic_now() >= split_at)
        };
        let whole = 0..self.outcomes.len();
        let (mut parts, mut blocked) = (vec![whole], Vec::new());
        while let Some(part) = parts.pop() {
            let is_divisible = self.job.batch == Batch::Each && part.len() > 1;
            match self.attempt(part.clone(), &is_blocked).await {
                Some(answer) if !is_divisible || rejection(&answer).is_none() => self.record(part, answer)?,
                None if !is_divisible => blocked.push(part),
                None => parts.extend(part.rev().map(|claim| claim..claim + 1)),
                Some(_) => {
                    let middle = part.start.midpoint(part.end);
                    parts.extend([middle..part.end, part.start..middle]);
                }
            }
        }
        for part in blocked {
            let answer = self.attempt(part.clone(), &|_| false).await;
            self.record(part, answer.ok_or_else(|| super::died(Certainty::Unknown))?)?;
        }
        Ok(())
    }

    /// Returns `None` after a failure for which `splits` holds.
    async fn attempt(&mut self, part: Range<usize>, splits: Splits<'_>) -> Option<Answer> {
        let (reply, answer) = oneshot::channel();
        let job = Job {
            request: BatchRequest {
                claims: self.job.request.claims.get(part)?.to_vec(),
                ..self.job.request
            },
            batch: self.job.batch,
            reply,
        };
        drop(serve(self.pool, vec![job], &mut self.tries, splits).await);
        answer.await.ok()
    }

    fn record(&mut self, part: Range<usize>, answer: Answer) -> Result<(), StoreError> {
        let outcomes = match rejection(&answer) {
            Some(reason) => vec![ClaimOutcome::Rejected { reason }; part.len()],
            None => answer?,
        };
        self.outcomes.splice(part, outcomes.into_iter().map(Some));
        self.tries.restart(&self.pool.config);
        Ok(())
    }
}

fn rejection(answer: &Answer) -> Option<String> {
    let Err(StoreError::Unavailable { failure, .. }) = answer else {
        return None;
    };
    wallet_rejection(failure).map(str::to_owned)
}
