//! S4: a network partition that heals. It uses a real server and sockets, in real time, with scaled-down durations.

use std::time::Duration;

use fence_client::{AcquireError, FenceClient, Lease, LossReason};
use lease_core::Database;
use lease_core::wire::{HistoryEvent, LossReason as EndReason};
use lease_store::{Server, ServerConfig, StoreConfig, TokenFloor};
use reward_ledger::ClaimOutcome;
use reward_ledger::testing::Protection;
use tests::proxy::Proxy;

use crate::books::{applied, hold_exactly, stale};
use crate::desk::{Desk, Place};
use crate::ladder::{Failures, Trial};
use crate::stage::{GOLD, LOCK, PLAYER, claim, gold, name, owner, quest_9, rank_3};

/// Scaled down from five seconds, but long enough for a busy host.
const TTL: Duration = Duration::from_millis(1_500);
/// The timeout of every wait in these tests.
const PATIENCE: Duration = Duration::from_secs(30);

/// A server, which A reaches through a proxy that can be partitioned. B is unaffected.
struct Net {
    server: Server,
    proxy: Proxy,
    a: FenceClient,
    b: FenceClient,
    ledger: Desk,
}

impl Net {
    async fn with(ledger: Desk) -> Self {
        let (listen, admin) = ("127.0.0.1:0".parse().unwrap(), "127.0.0.1:0".parse().unwrap());
        let store = StoreConfig::in_memory().token_floor(TokenFloor::At(100));
        let server = Server::start(ServerConfig::new(store, listen, admin))
            .await
            .unwrap();
        let proxy = Proxy::before(server.ready().resp);
        let a = client("a", &proxy.address().to_string()).await;
        let b = client("b", &server.ready().resp.to_string()).await;
        Self {
            server,
            proxy,
            a,
            b,
            ledger,
        }
    }

    async fn pays(&self, lease: &Lease) -> ClaimOutcome {
        claim(&self.ledger, gold(lease.fence(), rank_3())).await
    }

    async fn stop(self) {
        drop((self.a, self.b));
        self.server.shutdown().await.unwrap();
    }
}

async fn client(who: &str, address: &str) -> FenceClient {
    let builder = FenceClient::builder()
        .owner(owner(who))
        .request_timeout(Duration::from_secs(1))
        .operation_timeout(Duration::from_secs(2))
        .backoff(Duration::from_millis(5), Duration::from_millis(50));
    builder.connect(address).await.unwrap()
}

async fn acquire(client: &FenceClient) -> Lease {
    client
        .lease(LOCK)
        .ttl(TTL)
        .wait(PATIENCE)
        .acquire()
        .await
        .unwrap()
}

/// Partitions A during its work, and heals the network after B has paid. Returns the outcome of A's claim.
async fn cut_and_heal(net: &Net) -> ClaimOutcome {
    let lease = acquire(&net.a).await;
    net.proxy.cut();
    let waiting = acquire(&net.b);
    let (stopped, next) = tokio::join!(lease.run(std::future::pending::<()>()), waiting);
    assert_eq!(stopped.unwrap_err().reason, LossReason::DeadlinePassed);
    assert!(next.token() > lease.token());
    applied(net.pays(&next).await);
    let unreachable = net.a.lease(LOCK).ttl(TTL).try_acquire().await;
    assert!(
        unreachable.is_err_and(|error| error.is_unavailable()),
        "A is cut off"
    );

    net.proxy.heal();
    let late = net.pays(&lease).await;
    // The same client reconnects by itself, and learns who holds the lease now.
    let refused = net.a.lease(LOCK).ttl(TTL).try_acquire().await;
    assert!(matches!(refused, Err(AcquireError::Held { holder }) if holder.token == next.token()));
    next.release().await.unwrap();
    let again = acquire(&net.a).await;
    assert!(again.token() > next.token());
    again.release().await.unwrap();
    late
}

/// Ladder: both workers find two rewards unpaid. A's partition heals between B's two payments.
pub(crate) async fn ladder_row(trial: Trial) -> Failures {
    trial.records.enqueue(&quest_9()).await;
    let a = trial.start_a().await;
    trial.proxies.iter().for_each(Proxy::cut);
    let b = trial.take_over("b").await;
    assert!(!trial.records.is_paid(&quest_9()).await);

    trial.proxies.iter().for_each(Proxy::heal);
    trial.pay_late(&a).await;
    trial.records.pay(a.fence(), &quest_9()).await;
    let reply = trial.records.pay(b.fence(), &quest_9()).await;
    trial
        .failures(&[rank_3(), quest_9()])
        .await
        .with_replies(&[reply])
}

/// Tests that depend on a short TTL.
mod timed {
    use super::*;

    #[tokio::test]
    async fn s04_a_cut_network_loses_the_lease_in_time_and_the_client_comes_back_by_itself() {
        for place in Place::all() {
            let net = Net::with(place.ledger().await).await;
            let late = cut_and_heal(&net).await;
            assert!(stale(late).2.is_some());
            hold_exactly(&net.ledger, &[(PLAYER, rank_3(), GOLD)]).await;
            net.stop().await;
        }
    }

    /// Detecting the loss needs no network: when B acquires the lease, it has already expired by A's clock.
    #[tokio::test]
    async fn s04_when_another_is_granted_the_cut_off_holder_knows_that_its_time_is_over() {
        let net = Net::with(Place::Memory.ledger().await).await;
        let lease = acquire(&net.a).await;
        net.proxy.cut();
        let next = acquire(&net.b).await;
        assert_eq!(lease.remaining(), Duration::ZERO);
        assert!(next.is_valid());
        net.stop().await;
    }

    /// All packets are delayed, so a renewal that was sent in time arrives after the lease has expired.
    #[tokio::test]
    async fn s04_packets_that_are_late_revive_nothing() {
        for place in Place::all() {
            let net = Net::with(place.ledger().await).await;
            let lease = acquire(&net.a).await;
            net.proxy.slow_down();
            net.proxy.holds_a_packet_up().await;
            assert!(lease.is_valid(), "its renewal is on its way");
            assert_eq!(lease.lost().await, LossReason::DeadlinePassed);
            let next = acquire(&net.b).await;
            applied(net.pays(&next).await);

            net.proxy.heal();
            // Once A gets a reply, all its earlier held packets have arrived.
            let view = net.a.get(LOCK).await.unwrap().unwrap();
            assert_eq!(view.token, next.token());
            assert!(next.is_valid() && !lease.is_valid());
            let history = net
                .server
                .store()
                .history(Database::ZERO, name(LOCK), None)
                .unwrap()
                .events;
            let of_a: Vec<_> = history
                .iter()
                .filter(|entry| entry.token == lease.token())
                .collect();
            assert_eq!(
                of_a.iter().map(|entry| entry.event).collect::<Vec<_>>(),
                [HistoryEvent::Ended, HistoryEvent::Granted]
            );
            assert_eq!(of_a[0].reason, Some(EndReason::Expired));
            stale(net.pays(&lease).await);
            hold_exactly(&net.ledger, &[(PLAYER, rank_3(), GOLD)]).await;
            net.stop().await;
        }
    }

    /// Control: the client has learned of its loss, but the write that was in flight is still accepted.
    #[tokio::test]
    async fn s04_without_fencing_the_write_of_the_cut_off_holder_is_taken() {
        for place in Place::all() {
            let net = Net::with(place.ledger_without(Protection::Fencing).await).await;
            let late = cut_and_heal(&net).await;
            assert!(late.is_accepted(), "{late:?}");
            net.stop().await;
        }
    }
}
