//! The application's code inside a transaction that the ledger has begun. A write on that ledger's pool would commit by
//! itself, and outlast the transaction's rollback.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::connections::Connections;
use crate::reward_error::{INNER_WRITE, RewardError};

tokio::task_local! {
    /// The work that is being polled. It can be nested in the work of other ledgers.
    static RUNNING: Vec<Arc<Work>>;
}

struct Work {
    ledger: Arc<Connections>,
    was_refused: AtomicBool,
}

/// Runs `work`, and fails if it was refused a write. Work that ignores the refusal would commit without that write.
/// The refusal also replaces the work's own error, which may hide that a retry cannot help.
pub(super) async fn run<T, E: From<RewardError>>(
    ledger: Arc<Connections>,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let was_refused = AtomicBool::new(false);
    let own = Arc::new(Work { ledger, was_refused });
    let mut running = RUNNING.try_with(Vec::clone).unwrap_or_default();
    running.push(Arc::clone(&own));
    let result = RUNNING.scope(running, work).await;
    if own.was_refused.load(Ordering::Relaxed) {
        return Err(refusal().into());
    }
    result
}

/// Refuses a write that comes from the work of this ledger.
pub(super) fn admit_write(ledger: &Arc<Connections>) -> Result<(), RewardError> {
    let is_own = |work: &&Arc<Work>| Arc::ptr_eq(&work.ledger, ledger);
    let Ok(Some(work)) = RUNNING.try_with(|running| running.iter().find(is_own).cloned()) else {
        return Ok(());
    };
    work.was_refused.store(true, Ordering::Relaxed);
    Err(refusal())
}

fn refusal() -> RewardError {
    let problem = INNER_WRITE.to_owned();
    RewardError::Invalid { problem }
}
