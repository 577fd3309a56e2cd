//! A client whose embedded store runs on another runtime.

use std::time::Duration;

use fence_client::FenceClient;
use lease_store::{LeaseStore, StoreConfig};
use tests::clock::{SOON, wait_until};

use crate::client::runtime;

#[test]
fn waits_end_when_the_runtime_of_the_embedded_store_ends() {
    let (of_store, of_client) = (runtime(), runtime());
    let store = of_store
        .block_on(LeaseStore::start(StoreConfig::in_memory()))
        .unwrap();
    let client = of_client.block_on(async { FenceClient::builder().embedded(store.clone()).unwrap() });
    let acquire = |name: &'static str| {
        let client = client.clone();
        of_client.spawn(async move {
            let acquired = client.lease(name).wait(Duration::from_secs(3_600)).acquire();
            tokio::time::timeout(SOON, acquired).await
        })
    };
    let _held = of_client.block_on(acquire("job")).unwrap().unwrap().unwrap();
    let waiting = acquire("job");
    wait_until("the call waits at the store", || {
        (store.stats().waiters == 1).then_some(())
    });

    drop(of_store);
    for call in [waiting, acquire("other")] {
        let error = of_client.block_on(call).unwrap().unwrap().unwrap_err();
        assert!(
            lease_core::error_chain(&error).ends_with("the embedded store has stopped"),
            "{error:?}"
        );
        assert!(!error.is_retryable(), "{error:?}");
    }
}
