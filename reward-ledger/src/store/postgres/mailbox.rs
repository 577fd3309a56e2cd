//! The mailboxes of the lanes: jobs, and the handle that asks.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{mpsc, oneshot, watch};

use super::group::Wait;
use crate::error::{Certainty, StorageFailure, StoreError};
use crate::limits::GROUP_REQUESTS_MAX;
use crate::store::job::{Job, Reply, job};
use crate::store::row_store::Scope;
use crate::store::transaction::Transaction;
use crate::store::{Health, Standing};

/// Jobs that wait for one lane at the most: two full groups, one to fill while the other is written. Past that, callers
/// wait.
pub(super) const MAILBOX_DEPTH: usize = 2 * GROUP_REQUESTS_MAX;

/// What a lane can be asked.
pub(super) enum Message {
    /// To do a piece of a transaction.
    Job(Box<dyn Job>),
    /// How far the ledger has come.
    Standing { wait: Wait, reply: Reply<Standing> },
}

/// The mailboxes of all lanes.
#[derive(Debug)]
pub(super) struct Mailboxes {
    pub(super) claims: Vec<mpsc::Sender<Message>>,
    pub(super) rest: mpsc::Sender<Message>,
    pub(super) reads: mpsc::Sender<Message>,
}

impl Mailboxes {
    /// Claims of one key always go to the same lane, so that the lanes of a process do not wait for each other's locks.
    fn of(&self, scope: &Scope) -> Option<mpsc::Sender<Message>> {
        match scope {
            Scope::Read => Some(self.reads.clone()),
            Scope::Rest => Some(self.rest.clone()),
            Scope::Claims { key, .. } => {
                let lanes = u64::try_from(self.claims.len()).ok()?;
                let lane = usize::try_from(spread(key).checked_rem(lanes)?).ok()?;
                self.claims.get(lane).cloned()
            }
        }
    }
}

/// Asks the lanes.
#[derive(Debug)]
pub(super) struct Lanes {
    /// Gone once the store is closed; the lanes end when what they have taken on is answered.
    mailboxes: Mutex<Option<Mailboxes>>,
    health: watch::Receiver<Health>,
}

impl Lanes {
    pub(super) const fn new(mailboxes: Mailboxes, health: watch::Receiver<Health>) -> Self {
        Self {
            mailboxes: Mutex::new(Some(mailboxes)),
            health,
        }
    }

    /// Has `work` done in a transaction.
    pub(super) async fn ask<T: Send + 'static>(
        &self,
        scope: Scope,
        work: impl Fn(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + Sync + 'static,
    ) -> Result<T, StoreError> {
        self.send(&scope, |reply| Message::Job(job(&scope, work, reply)))
            .await
    }

    pub(super) async fn standing(&self, wait: Wait) -> Result<Standing, StoreError> {
        self.send(&Scope::Read, |reply| Message::Standing { wait, reply })
            .await
    }

    async fn send<T>(
        &self,
        scope: &Scope,
        message: impl FnOnce(Reply<T>) -> Message,
    ) -> Result<T, StoreError> {
        let mailbox = self.mailbox(scope)?;
        let (reply, answer) = oneshot::channel();
        if mailbox.send(message(reply)).await.is_err() {
            return Err(self.died(Certainty::NotApplied));
        }
        drop(mailbox);
        match answer.await {
            Ok(answer) => answer,
            Err(_) => Err(self.died(Certainty::Unknown)),
        }
    }

    fn mailbox(&self, scope: &Scope) -> Result<mpsc::Sender<Message>, StoreError> {
        let mailboxes = self.mailboxes.lock().unwrap_or_else(PoisonError::into_inner);
        mailboxes
            .as_ref()
            .and_then(|mailboxes| mailboxes.of(scope))
            .ok_or(StoreError::Closed)
    }

    /// The lanes ended without an answer: their runtime was shut down, or one of them panicked.
    fn died(&self, certainty: Certainty) -> StoreError {
        match self.health() {
            Health::Stopped(failure) => StoreError::Stopped { certainty, failure },
            Health::Serving | Health::Stalled | Health::Closed => StoreError::Stopped {
                certainty,
                failure: Arc::new(StorageFailure::WriterDied),
            },
        }
    }

    pub(super) async fn close(&self) -> Result<(), StoreError> {
        let taken = self
            .mailboxes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        drop(taken);
        match self.ended().await {
            Health::Stopped(failure) => Err(StoreError::Stopped {
                certainty: Certainty::NotApplied,
                failure,
            }),
            Health::Serving | Health::Stalled | Health::Closed => Ok(()),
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

/// FNV-1a: the same in every process and build, and good enough to spread names over a few lanes.
///
/// Source: the FNV hash by Fowler, Noll and Vo, 64 bits.
fn spread(key: &[u8]) -> u64 {
    key.iter().fold(0xcbf2_9ce4_8422_2325, |hash, &byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
