//! The leases whose work is being polled. That work cannot wait for one of them, because the lease outlasts it.

use std::sync::Arc;

use lease_core::{LeaseName, LeaseNames};

use crate::lease::Lease;
use crate::lease::context::Core;

tokio::task_local! {
    static RUNNING: Vec<(Arc<Core>, LeaseName)>;
}

/// Marks `work` as running under these leases, and under those of the work around it.
pub(super) fn scope<F: Future>(leases: &[Lease], work: F) -> impl Future<Output = F::Output> + use<F> {
    let mut running = RUNNING.try_with(Vec::clone).unwrap_or_default();
    for lease in leases {
        running.push((Arc::clone(&lease.core), lease.name().clone()));
    }
    RUNNING.scope(running, work)
}

/// Returns one of `names` under which this client runs the caller.
pub(super) fn find(client: &Arc<Core>, names: &LeaseNames) -> Option<LeaseName> {
    let found = RUNNING.try_with(|running| {
        let mut running = running.iter();
        let held =
            running.find(|(core, held)| Arc::ptr_eq(core, client) && names.iter().any(|name| name == held));
        held.map(|(_, name)| name.clone())
    });
    found.ok().flatten()
}
