//! Gathers concurrent claims into groups, each of which is one transaction and one round trip.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::claims::{self, Decided};
use super::isolation::serve_alone;
use super::link::BEGIN;
use super::pool::{Delay, Lent, Pool, Tries};
use super::stage::PostgresStage;
use super::transaction_error::{TransactionError, is_canceled, is_of_one_request};
use crate::core::ClaimOutcome;
use crate::error::{Certainty, StoreError};
use crate::limits::GROUP_REQUESTS_MAX;
use crate::store::BatchRequest;
use crate::store::sql_calls::slow_after;
use crate::types::Receipt;

/// Jobs that wait for one batcher at the most: two full groups. Past that, callers wait.
pub(super) const MAILBOX_DEPTH: usize = 2 * GROUP_REQUESTS_MAX;

/// Whether the other claims of a batch are recorded if one is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Batch {
    Each,
    AllOrNothing,
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) request: BatchRequest,
    pub(super) batch: Batch,
    pub(super) reply: oneshot::Sender<Result<Vec<ClaimOutcome>, StoreError>>,
}

/// Whether a failure splits a group instead of retrying it.
pub(super) type Splits<'a> = &'a (dyn Fn(&TransactionError) -> bool + Sync);

/// Serves a mailbox until it is closed. If one job holds up its group, each is retried by itself, while the next group goes
/// ahead.
pub(super) async fn run(mut mailbox: mpsc::Receiver<Job>, pool: Arc<Pool>) {
    let mut alone = JoinSet::new();
    while let Some(first) = mailbox.recv().await {
        let (mut weight, mut group) = (first.request.claims.len(), vec![first]);
        while weight < GROUP_REQUESTS_MAX
            && let Ok(job) = mailbox.try_recv()
        {
            weight += job.request.claims.len().max(1);
            group.push(job);
        }
        group.retain(|job| !job.reply.is_closed());
        super::wallet_players::respell(&pool, &mut group).await;
        if group.is_empty() {
            continue;
        }
        let mut tries = Tries::start(&pool.config);
        for job in serve(&pool, group, &mut tries, &is_held_up).await {
            let (pool, tries) = (Arc::clone(&pool), tries.clone());
            alone.spawn(async move { serve_alone(&pool, job, tries).await });
        }
        while alone.try_join_next().is_some() {}
    }
    alone.join_all().await;
}

fn is_held_up(error: &TransactionError) -> bool {
    is_of_one_request(error.failure()) || Delay::of(error).is_some()
}

/// Answers a group, or returns its jobs if it must be split.
pub(super) async fn serve(pool: &Pool, group: Vec<Job>, tries: &mut Tries, splits: Splits<'_>) -> Vec<Job> {
    let result = loop {
        let lent = match pool.take(tries).await {
            Ok(lent) => lent,
            Err(error) => break Err(error),
        };
        let result = Box::pin(send(pool, &lent, &group, tries)).await;
        match pool.give_back(lent, result).await {
            Ok(decided) if group.len() > 1 && is_refused(&group, &decided) => return group,
            Ok(decided) => break Ok(decided),
            Err(error) if splits(&error) => return group,
            Err(error) => match tries.next(error).await {
                Ok(()) => {}
                Err(error) => break Err(error),
            },
        }
    };
    let (mut decided, mut granted) = (result.map(Vec::into_iter), BTreeSet::new());
    for job in group {
        let answer = decided
            .as_mut()
            .map_err(|error| error.clone())
            .and_then(|decided| {
                let outcomes = decided.next().unwrap_or(Ok(Vec::new()));
                outcomes.map_err(|failure| StoreError::Unavailable {
                    // The other claims of the batch were recorded.
                    certainty: match (job.batch, job.request.claims.len()) {
                        (Batch::Each, 2..) => Certainty::Unknown,
                        _ => tries.certainty,
                    },
                    failure: Arc::new(failure),
                })
            });
        let answer = answer.map(|outcomes| match tries.certainty {
            Certainty::NotApplied => outcomes,
            Certainty::Unknown => recognized(&job.request, outcomes, &mut granted),
        });
        // A caller that is gone asks again, or never.
        let _gone = job.reply.send(answer);
    }
    Vec::new()
}

/// Runs a group's transaction. `COMMIT` is sent with the claims, unless their outcomes decide whether to commit.
async fn send(
    pool: &Pool,
    lent: &Lent<'_>,
    group: &[Job],
    tries: &mut Tries,
) -> Result<Decided, TransactionError> {
    let link = &lent.link;
    pool.at(PostgresStage::BeforeTransaction)?;
    if tries.certainty == Certainty::Unknown {
        pool.at(PostgresStage::BeforeLookUp)?;
    }
    let requests = Vec::from_iter(group.iter().map(|job| &job.request));
    link.prepare(&claims::statement(&requests)).await?;
    let timeout_ms = statement_timeout(&requests, tries, pool.config.options.patience).as_millis();
    let timeouts = format!(
        "{}; SET LOCAL statement_timeout = {timeout_ms}",
        lent.lock_timeout
    );
    let begin = link.begin_with(BEGIN, &timeouts);
    let record = async {
        pool.at(PostgresStage::BeforeWrites)?;
        match claims::record(link, &requests, &pool.config).await {
            // The server has aborted the transaction, and the connection is intact.
            Err(TransactionError::Lost(failure)) if is_canceled(&failure) => {
                Err(TransactionError::Overtaken(failure))
            }
            result => result,
        }
    };
    if !pool.config.options.pipelines || group.iter().any(|job| job.batch == Batch::AllOrNothing) {
        // If BEGIN failed, the claims would commit by themselves.
        begin.await?;
        let decided = record.await?;
        match is_refused(group, &decided) {
            true => link.roll_back().await?,
            false => pool.commit(link, tries).await?,
        }
        return Ok(decided);
    }
    let before = tries.certainty;
    let (begun, decided, committed) = tokio::join!(biased; begin, record, pool.commit(link, tries));
    tries.certainty = match &decided {
        Err(TransactionError::Overtaken(_) | TransactionError::Refused(_)) => before,
        Ok(_) if begun.is_ok() => tries.certainty,
        Ok(_) | Err(TransactionError::Lost(_)) => Certainty::Unknown,
    };
    let decided = begun.and(decided)?;
    committed.map(|()| decided)
}

fn statement_timeout(requests: &[&BatchRequest], tries: &Tries, patience: Duration) -> Duration {
    if tries.delay == Some(Delay::Slow) {
        // The server gives up before the client does, so that the outcome is known.
        return patience.mul_f64(0.9);
    }
    let claims = requests.iter().map(|request| request.claims.len());
    slow_after(claims.sum()).min(patience / 2)
}

/// Whether an all-or-nothing batch of the group has a claim that was not accepted.
fn is_refused(group: &[Job], decided: &Decided) -> bool {
    group.iter().zip(decided).any(|(job, outcomes)| {
        let is_accepted = |all: &Vec<ClaimOutcome>| all.iter().all(ClaimOutcome::is_accepted);
        job.batch == Batch::AllOrNothing && !outcomes.as_ref().is_ok_and(is_accepted)
    })
}

/// Claims are resent after a commit with an unknown outcome. A replay of the very receipt that a claim would have been issued
/// means that the commit granted it. Of identical claims in a group, only the first counts.
fn recognized(
    request: &BatchRequest,
    outcomes: Vec<ClaimOutcome>,
    granted: &mut BTreeSet<u64>,
) -> Vec<ClaimOutcome> {
    let recognize = |(claim, outcome): (_, ClaimOutcome)| match outcome.receipt() {
        Some(receipt)
            if *receipt == Receipt::issue(claim, receipt.claim_id(), request.at)
                && granted.insert(receipt.claim_id().get()) =>
        {
            ClaimOutcome::Applied(receipt.clone())
        }
        Some(_) | None => outcome,
    };
    request.claims.iter().zip(outcomes).map(recognize).collect()
}
