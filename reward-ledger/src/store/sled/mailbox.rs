//! The writer's mailbox: what it can be asked, and the handle that asks.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot, watch};

use super::job::{Job, Reply, job};
use super::past;
use crate::error::{Certainty, StorageFailure, StoreError};
use crate::limits::GROUP_REQUESTS_MAX;
use crate::store::Health;
use crate::store::transaction::Transaction;

/// Requests that wait at the most: two full groups, one to fill while the other is written. Past that, callers wait.
pub(super) const MAILBOX_DEPTH: usize = 2 * GROUP_REQUESTS_MAX;

/// What the writer can be asked.
pub(super) enum Message {
    /// To do a piece of a transaction.
    Job(Box<dyn Job>),
    /// Something for an export.
    Export(past::Asked),
    /// To let go of everything.
    Close { reply: Reply<()> },
}

/// Asks the writer.
#[derive(Debug, Clone)]
pub(super) struct WriterHandle {
    mailbox: mpsc::Sender<Message>,
    health: watch::Receiver<Health>,
}

impl WriterHandle {
    pub(super) const fn new(mailbox: mpsc::Sender<Message>, health: watch::Receiver<Health>) -> Self {
        Self { mailbox, health }
    }

    /// Has `work` done in a transaction; its answer is durable.
    pub(super) async fn ask<T: Send + 'static>(
        &self,
        weight: usize,
        work: impl Fn(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + Sync + 'static,
    ) -> Result<T, StoreError> {
        self.send(|reply| Message::Job(job(weight, work, reply))).await
    }

    pub(super) async fn send<T>(&self, message: impl FnOnce(Reply<T>) -> Message) -> Result<T, StoreError> {
        let (reply, mut answer) = oneshot::channel();
        let mut health = self.health.clone();
        tokio::select! {
            biased;
            error = trouble(&mut health, Certainty::NotApplied) => return Err(error),
            sent = self.mailbox.send(message(reply)) => if sent.is_err() {
                return Err(trouble(&mut health, Certainty::NotApplied).await);
            },
        }
        tokio::select! {
            biased;
            answered = &mut answer => match answered {
                Ok(answer) => answer,
                Err(_) => Err(trouble(&mut health, Certainty::Unknown).await),
            },
            error = trouble(&mut health, Certainty::Unknown) => Err(error),
        }
    }

    pub(super) async fn close(&self) -> Result<(), StoreError> {
        match self.send(|reply| Message::Close { reply }).await {
            Ok(()) | Err(StoreError::Closed) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub(super) fn health(&self) -> Health {
        self.health.borrow().clone()
    }

    pub(super) async fn ended(&self) -> Health {
        let mut health = self.health.clone();
        match health
            .wait_for(|health| matches!(health, Health::Stopped(_) | Health::Closed))
            .await
        {
            Ok(health) => health.clone(),
            Err(_) => self.health(),
        }
    }
}

/// Waits until the writer does not serve, and says why not.
async fn trouble(health: &mut watch::Receiver<Health>, certainty: Certainty) -> StoreError {
    let health = match health.wait_for(|health| !matches!(health, Health::Serving)).await {
        Ok(health) => health.clone(),
        // Both of its writers are gone, and neither left a word: threads that were killed.
        Err(_) => Health::Stopped(Arc::new(StorageFailure::WriterDied)),
    };
    match health {
        Health::Serving | Health::Stalled => StoreError::Stalled { certainty },
        Health::Stopped(failure) => StoreError::Stopped { certainty, failure },
        Health::Closed => StoreError::Closed,
    }
}

impl Message {
    /// Answers with an error without having looked at the request.
    pub(super) fn refuse(self, error: StoreError) {
        match self {
            Self::Job(job) => job.answer(Err(error)),
            Self::Export(asked) => asked.refuse(error),
            Self::Close { reply } => {
                // A caller that is gone needs no answer.
                let _gone = reply.send(Err(error));
            }
        }
    }
}
