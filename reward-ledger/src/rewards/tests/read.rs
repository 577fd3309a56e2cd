//! Balances, history and replays, as checks that every backend runs.

use crate::{Amounts, Fence, FenceToken, LeaseName, Ledger, RewardError, RewardReader, Rewards};

pub(crate) async fn check_history(rewards: &Rewards<impl RewardReader>) {
    for quest in 1..=40 {
        for player in [41, 42, 43] {
            rewards
                .grant(player, format!("quest-{quest}"), [("gold", quest)])
                .await
                .unwrap();
        }
    }
    let sale = rewards
        .spend(42, "shop", [("gold", 100)])
        .items([("sword", 1)])
        .await
        .unwrap();
    rewards.void_event(42, "shop", "mistake").await.unwrap();
    rewards.grant(42, "last", [("gold", 7)]).await.unwrap();

    let all = rewards.history(42).await.unwrap().entries;
    let amounts = [7, -1, 100, 1, -100].into_iter().chain((1..=40).rev());
    assert_eq!(
        Vec::from_iter(all.iter().map(|entry| entry.amount)),
        Vec::from_iter(amounts)
    );
    assert!(all[1..5].iter().all(|entry| entry.event == "shop"));
    assert_eq!(
        (all[2].reverses, all[2].reason.as_deref()),
        (sale.claim_id, Some("mistake"))
    );
    assert_eq!((all[4].reverses, all[4].item.as_str()), (None, "gold"));

    for limit in [1, 7, 15, 45] {
        let mut before = None;
        for expected in all.chunks(limit) {
            let page = rewards.history(42).limit(limit).before(before).await.unwrap();
            assert_eq!(page.entries, expected);
            before = page.next;
        }
        assert_eq!(before, None);
    }
    assert_eq!(rewards.history(44).await.unwrap().entries, []);
    for limit in [0, 501] {
        assert!(matches!(
            rewards.history(42).limit(limit).await,
            Err(RewardError::Invalid { .. })
        ));
    }
}

pub(crate) async fn check_balances(rewards: &Rewards<impl RewardReader>) {
    let uuid = "0f8fad5b-d9cb-469f-a165-70867728950e";
    for (gold, player) in (1..).zip(["-7", "18446744073709551615", "auth0|a+b", uuid]) {
        assert_eq!(rewards.balances(player).await.unwrap(), Amounts::new());
        rewards
            .grant(player, "welcome", [("gold", gold), ("gems", 2)])
            .await
            .unwrap();
        rewards.spend(player, "shop", [("gems", 2)]).await.unwrap();
        let expected = Amounts::from([("gems".to_owned(), 0), ("gold".to_owned(), gold)]);
        assert_eq!(rewards.balances(player).await.unwrap(), expected);
        assert_eq!(rewards.history(player).await.unwrap().entries.len(), 3);
    }
}

pub(crate) async fn check_replays(rewards: &Rewards<impl RewardReader>, ledger: &Ledger) {
    let fence = |token| Fence::new(LeaseName::new("lock").unwrap(), FenceToken::new(token).unwrap());
    let welcome = || rewards.grant(7, "welcome", [("gold", 500), ("gems", 5)]);
    for login in 1..=5 {
        welcome().fence(fence(login)).await.unwrap();
        rewards.spend(7, "shop", [("gold", 100)]).await.unwrap();
    }
    let report = ledger.audit().await.unwrap();
    assert_eq!((report.claims, report.attempts, report.is_clean()), (3, 3, true));
    assert!(matches!(
        welcome().fence(fence(4)).await,
        Err(RewardError::StaleToken { .. })
    ));
}

async fn check_all(ledger: Ledger) {
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    check_replays(&rewards, &ledger).await;
    check_history(&rewards).await;
    check_balances(&rewards).await;
}

#[tokio::test]
async fn reads_and_replays_in_memory() {
    check_all(Ledger::in_memory()).await;
}

#[tokio::test]
#[cfg(feature = "sled")]
async fn reads_and_replays_on_sled() {
    let dir = tempfile::tempdir().unwrap();
    check_all(Ledger::open(crate::SledStore::open(dir.path()).unwrap())).await;
}

#[tokio::test]
#[cfg(feature = "postgres")]
#[ignore = "needs PostgreSQL"]
async fn reads_and_replays_on_postgres() {
    let server = crate::testing::server::PostgresServer::shared().await;
    check_all(
        Ledger::on_postgres(server.database_with_ledger().await)
            .await
            .unwrap(),
    )
    .await;
}

#[tokio::test]
#[cfg(feature = "postgres")]
#[ignore = "needs PostgreSQL"]
async fn history_and_replays_with_a_wallet_function() {
    let url = crate::testing::server::PostgresServer::shared()
        .await
        .database_with_ledger()
        .await;
    let rewards = Rewards::unfenced(Ledger::on_postgres(&url).await.unwrap());
    super::wallet::register_wallet(&url).await;
    check_replays(&rewards, rewards.ledger()).await;
    check_history(&rewards).await;
    assert!(matches!(
        rewards.balances(42).await,
        Err(RewardError::NoBalances { .. })
    ));
}
