//! Lets a test crash, pause or fail a store at each stage of a group. There is no hook outside tests.

use std::io;
use std::sync::Arc;

type Call<S> = dyn Fn(S) -> io::Result<()> + Send + Sync;

/// Called at each stage `S`.
#[derive(Clone, derive_more::Debug)]
#[debug("Hook({})", _0.is_some())]
pub(super) struct Hook<S>(Option<Arc<Call<S>>>);

impl<S> Hook<S> {
    pub(super) const fn none() -> Self {
        Self(None)
    }

    #[cfg(any(test, feature = "test-util"))]
    pub(super) fn calling(call: impl Fn(S) -> io::Result<()> + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(call)))
    }

    pub(super) fn at(&self, stage: S) -> io::Result<()> {
        match &self.0 {
            Some(call) => call(stage),
            None => Ok(()),
        }
    }
}
