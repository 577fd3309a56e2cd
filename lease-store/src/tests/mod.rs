//! The store as a whole, on one node in this process.
#![expect(
    clippy::disallowed_methods,
    clippy::wildcard_enum_match_arm,
    reason = "callers run beside the store, on tokio and its paused clock; every other answer fails a test"
)]

use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use lease_core::wire::{AcquireCommand, AcquireReply, LossReason, ReleaseReply, RenewCommand, RenewReply};
use lease_core::{Database, FenceToken, LeaseName, OwnerId, RequestId, SharedBytes, Ttl};

use crate::{LeaseStore, StoreConfig, TokenFloor};

pub(crate) mod bent;
mod bent_files;
mod failover;
mod follower;
mod orphans;
pub(crate) mod recorded;
mod restart;
mod time;

const DB: Database = Database::ZERO;

pub(crate) async fn in_memory() -> LeaseStore {
    LeaseStore::start(StoreConfig::in_memory().token_floor(TokenFloor::At(0)))
        .await
        .unwrap()
}

fn name(name: &str) -> LeaseName {
    LeaseName::new(name).unwrap()
}

fn token(token: u64) -> FenceToken {
    FenceToken::new(token).unwrap()
}

pub(crate) fn ask(lease: &str, owner: &str, ttl_ms: u64) -> AcquireCommand {
    AcquireCommand {
        name: name(lease),
        owner: OwnerId::new(owner).unwrap(),
        ttl: Ttl::from_millis(ttl_ms).unwrap(),
        wait_ms: 0,
        request: None,
        metadata: None,
    }
}

fn waiting(lease: &str, owner: &str, ttl_ms: u64, wait_ms: u64) -> AcquireCommand {
    AcquireCommand {
        wait_ms,
        ..ask(lease, owner, ttl_ms)
    }
}

fn with_request(request: &str, command: AcquireCommand) -> AcquireCommand {
    AcquireCommand {
        request: Some(RequestId::new(request).unwrap()),
        ..command
    }
}

/// The token of a grant; anything else fails the test.
pub(crate) fn granted(reply: &AcquireReply) -> FenceToken {
    match reply {
        AcquireReply::Granted { token, .. } => *token,
        other => panic!("not granted: {other:?}"),
    }
}

/// Waits for a condition, and fails if it does not hold within 30 s. A paused clock advances meanwhile.
pub(crate) async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    while !holds() {
        assert!(tokio::time::Instant::now() < deadline, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Makes Tokio's clock count only the time in which this process runs, so that a stall of the host ends no timeout.
///
/// A test with real sockets or files calls this first. It cannot simply pause the clock, which would jump to the next
/// timer during each wait for them.
pub(crate) fn ignore_stalls() {
    const TICK: Duration = Duration::from_millis(2);
    tokio::time::pause();
    let (tick, mut ticks) = tokio::sync::mpsc::channel(1);
    let (runtime_is_alive, runtime_ended) = sync_channel::<()>(0);
    // A paused clock does not jump while a blocking task runs.
    drop(tokio::task::spawn_blocking(move || {
        while runtime_ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            // A busy runtime misses the tick.
            let _ = tick.try_send(());
        }
    }));
    drop(tokio::spawn(async move {
        let _runtime_is_alive = runtime_is_alive;
        while ticks.recv().await.is_some() {
            tokio::time::advance(TICK).await;
        }
    }));
}

#[tokio::test(start_paused = true)]
async fn a_lease_is_exclusive_renewed_released_and_reacquired_with_a_higher_token() {
    let store = in_memory().await;
    let first = granted(&store.acquire(DB, ask("a", "x", 60_000)).await.unwrap());
    assert_eq!(first, token(1));
    match store.acquire(DB, ask("a", "y", 60_000)).await.unwrap() {
        AcquireReply::Held {
            token,
            owner,
            waiters: 0,
            remaining_ms: Some(left),
            ..
        } => {
            assert_eq!((token, owner.as_bytes()), (first, &b"x"[..]));
            assert!(left <= 60_000);
        }
        other => panic!("{other:?}"),
    }
    let renew = RenewCommand {
        name: name("a"),
        token: first,
        ttl: None,
    };
    let renewed = store.renew(DB, renew.clone()).await.unwrap();
    assert_eq!(
        renewed,
        RenewReply::Renewed {
            remaining_ms: Some(60_000)
        }
    );
    assert_eq!(
        store.release(DB, name("a"), first).await.unwrap(),
        ReleaseReply::Released
    );
    let again = store.release(DB, name("a"), first).await.unwrap();
    assert_eq!(
        again,
        ReleaseReply::Lost {
            reason: LossReason::Released
        }
    );
    assert_eq!(
        store.renew(DB, renew).await.unwrap(),
        RenewReply::Lost {
            reason: LossReason::Released
        }
    );
    let second = granted(&store.acquire(DB, ask("a", "y", 60_000)).await.unwrap());
    assert!(second > first);
    store.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_waiting_caller_is_granted_at_the_release_and_gets_the_reason_of_a_force() {
    let store = in_memory().await;
    let first = granted(&store.acquire(DB, ask("a", "x", 60_000)).await.unwrap());
    let waiter = tokio::task::spawn({
        let store = store.clone();
        async move {
            store
                .acquire(DB, waiting("a", "y", 60_000, 60_000))
                .await
                .unwrap()
        }
    });
    eventually("a caller waits", || store.stats().waiters == 1).await;
    store.release(DB, name("a"), first).await.unwrap();
    let second = granted(&waiter.await.unwrap());
    let forced = store
        .force(DB, name("a"), None, SharedBytes::from("stuck"))
        .await
        .unwrap();
    assert_eq!(forced, lease_core::wire::ForceReply::Released { token: second });
    let renew = RenewCommand {
        name: name("a"),
        token: second,
        ttl: None,
    };
    let lost = RenewReply::Lost {
        reason: LossReason::Forced {
            reason: SharedBytes::from("stuck"),
        },
    };
    assert_eq!(store.renew(DB, renew).await.unwrap(), lost);
    let history = store.history(DB, name("a"), None);
    let tokens: Vec<u64> = history
        .unwrap()
        .events
        .iter()
        .map(|event| event.token.get())
        .collect();
    assert_eq!(tokens, [2, 2, 1, 1], "granted and ended, newest first");
    store.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn many_callers_at_once_get_different_tokens_in_few_entries() {
    let store = in_memory().await;
    let callers: Vec<_> = (0..256)
        .map(|n| {
            let store = store.clone();
            tokio::task::spawn(
                async move { store.acquire(DB, ask(&format!("lease-{n}"), "x", 60_000)).await },
            )
        })
        .collect();
    let mut tokens = Vec::new();
    for caller in callers {
        tokens.push(granted(&caller.await.unwrap().unwrap()).get());
    }
    tokens.sort_unstable();
    assert_eq!(tokens, (1..=256).collect::<Vec<u64>>());
    assert!(
        store.status().applied_index.unwrap() < 64,
        "callers share entries"
    );
    store.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_retry_gets_its_token_again_and_a_cancelled_request_never_a_grant() {
    let store = in_memory().await;
    let command = with_request("r1", ask("a", "x", 60_000));
    let first = granted(&store.acquire(DB, command.clone()).await.unwrap());
    assert_eq!(granted(&store.acquire(DB, command.clone()).await.unwrap()), first);
    let owner = OwnerId::new("x").unwrap();
    let cancelled = store
        .cancel(DB, name("a"), owner, RequestId::new("r1").unwrap())
        .await
        .unwrap();
    assert_eq!(
        cancelled,
        lease_core::wire::CancelReply::Released { token: first }
    );
    let ended = AcquireReply::Ended {
        token: Some(first),
        reason: LossReason::Cancelled,
    };
    assert_eq!(store.acquire(DB, command).await.unwrap(), ended);
    store.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn other_handles_report_a_shutdown() {
    let store = in_memory().await;
    let other = store.clone();
    store.shutdown().await.unwrap();
    let refused = tokio::time::timeout(Duration::from_secs(5), other.acquire(DB, ask("a", "x", 1_000))).await;
    let error = refused.expect("an answer").unwrap_err();
    assert_eq!(error.word(), lease_core::wire::ErrorWord::ClusterDown);
    other.shutdown().await.unwrap();
}
