//! A piece of a transaction, and who waits for its answer. The writer runs the jobs of a group, again if need be.

use std::any::Any;

use tokio::sync::oneshot;

use crate::error::{StorageFailure, StoreError};
use crate::store::transaction::Transaction;

/// What a job answers, of the type that its caller waits for.
pub(super) type Value = Box<dyn Any + Send>;

/// Where a caller waits.
pub(super) type Reply<T> = oneshot::Sender<Result<T, StoreError>>;

pub(super) trait Job: Send + Sync {
    /// Does it on top of the ones before it; again if need be.
    fn serve(&self, transaction: &mut Transaction<'_>) -> Result<Value, StorageFailure>;

    /// As how many requests it counts in a group.
    fn weight(&self) -> usize;

    /// Whether nobody waits any more.
    fn is_gone(&self) -> bool;

    /// Answers.
    fn answer(self: Box<Self>, answer: Result<Value, StoreError>);
}

struct Asked<T, F> {
    weight: usize,
    work: F,
    reply: Reply<T>,
}

/// `work` as a job, for whoever waits for `reply`.
pub(super) fn job<T: Send + 'static>(
    weight: usize,
    work: impl Fn(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + Sync + 'static,
    reply: Reply<T>,
) -> Box<dyn Job> {
    Box::new(Asked { weight, work, reply })
}

impl<T, F> Job for Asked<T, F>
where
    T: Send + 'static,
    F: Fn(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + Sync,
{
    fn serve(&self, transaction: &mut Transaction<'_>) -> Result<Value, StorageFailure> {
        Ok(Box::new((self.work)(transaction)?))
    }

    fn weight(&self) -> usize {
        self.weight.max(1)
    }

    fn is_gone(&self) -> bool {
        self.reply.is_closed()
    }

    fn answer(self: Box<Self>, answer: Result<Value, StoreError>) {
        let answer = match answer.map(Value::downcast::<T>) {
            Ok(Ok(value)) => Ok(*value),
            Ok(Err(_)) => unreachable!("a job is answered with what it made itself"),
            Err(error) => Err(error),
        };
        // A caller that is gone asks again, or never.
        let _gone = self.reply.send(answer);
    }
}
