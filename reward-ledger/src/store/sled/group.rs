//! The decisions of one group.

use super::job::{Job, Value};
use super::rows::SledRows;
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::store::rows::Writes;
use crate::store::transaction::Transaction;

/// What the jobs of a group are answered, and what is to be written before that.
pub(super) struct Decided {
    /// In the order of the jobs.
    pub(super) answers: Vec<Result<Value, StorageFailure>>,
    /// With the number of their commit.
    pub(super) writes: Option<(Writes, u64)>,
}

/// Decides jobs, each on top of those before it. One whose own row does not read back is answered so, leaves nothing behind,
/// and hurts no other; an error of the storage is everybody's.
pub(super) fn decide(
    rows: &SledRows,
    protections: Protections,
    jobs: &[Box<dyn Job>],
) -> Result<Decided, StorageFailure> {
    match decide_together(rows, protections, jobs) {
        // Seldom: keeping apart what each job writes costs all of them.
        Err(failure) if failure.is_of_one_request() => decide_apart(rows, protections, jobs),
        decided => decided,
    }
}

fn decide_together(
    rows: &SledRows,
    protections: Protections,
    jobs: &[Box<dyn Job>],
) -> Result<Decided, StorageFailure> {
    let mut transaction = Transaction::begin(rows, protections)?;
    let answers = jobs.iter().map(|job| job.serve(&mut transaction).map(Ok));
    Ok(Decided {
        answers: answers.collect::<Result<_, _>>()?,
        writes: transaction.finish(),
    })
}

fn decide_apart(
    rows: &SledRows,
    protections: Protections,
    jobs: &[Box<dyn Job>],
) -> Result<Decided, StorageFailure> {
    let mut transaction = Transaction::begin(rows, protections)?;
    let answers = jobs
        .iter()
        .map(|job| transaction.apart(|transaction| job.serve(transaction)));
    Ok(Decided {
        answers: answers.collect::<Result<_, _>>()?,
        writes: transaction.finish(),
    })
}
