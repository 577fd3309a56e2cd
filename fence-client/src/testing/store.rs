use lease_store::{LeaseStore, StoreConfig};

use super::TestKit;
use crate::client::FenceClient;

/// A lease store in memory, for one test. It and its clients follow Tokio's clock, also under `start_paused`.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let store = fence_client::testing::TestStore::start().await;
/// let _held = store.client().lease("a").acquire().await.unwrap();
/// assert!(store.client().lease("a").acquire().await.is_err());
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct TestStore(LeaseStore);

#[expect(clippy::expect_used, reason = "a failed set-up fails the test")]
impl TestStore {
    /// Starts the store on the current runtime.
    ///
    /// # Panics
    /// If the store cannot start.
    pub async fn start() -> Self {
        let store = Box::pin(LeaseStore::start(StoreConfig::in_memory())).await;
        Self(store.expect("cannot start a store in memory"))
    }

    /// Creates a client with its own owner id.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    #[must_use]
    pub fn client(&self) -> FenceClient {
        FenceClient::embedded(self.0.clone()).expect("cannot create a client")
    }

    /// Creates a client, and the kit that pauses or disconnects it.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    #[must_use]
    pub fn client_with_kit(&self) -> (FenceClient, TestKit) {
        let kit = TestKit::new();
        let client = FenceClient::builder().test_kit(&kit).embedded(self.0.clone());
        (client.expect("cannot create a client"), kit)
    }
}
