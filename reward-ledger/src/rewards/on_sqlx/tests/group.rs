//! Concurrent grants and spends, on an sqlx pool and on the ledger's own connections.

use std::time::Duration;

use test_servers::sweep::sample;
use tokio::runtime::Builder;
use tokio::task::JoinSet;

use super::{database, wait_for_a_second_try};
use crate::rewards::tests::Case;
use crate::rewards::tests::wallet::{check_and_clear, register_wallet};
use crate::testing::server::{connect, execute};
use crate::{Ledger, RewardBackend, RewardError, RewardOutcome, RewardResult, Rewards, SqlxLedger};

const GOLD: [(&str, i64); 1] = [("gold", 500)];
/// Records the transaction of each credit. Player 13 is rejected, player 14 aborts any statement, and player 15 waits,
/// whatever the lock timeout, until the table `released` has a row.
const TRACED_WALLET: &str = "CREATE TABLE credits (transaction bigint); CREATE TABLE released ();
    CREATE FUNCTION trace() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF NEW.player = 13 THEN RAISE 'banned'; END IF;
        IF NEW.player = 14 THEN RAISE out_of_memory; END IF;
        WHILE NEW.player = 15 AND NOT EXISTS (SELECT FROM released) LOOP PERFORM pg_sleep(0.05); END LOOP;
        INSERT INTO credits VALUES (txid_current());
        RETURN NEW;
    END $$;
    CREATE TRIGGER trace BEFORE UPDATE ON wallet FOR EACH ROW EXECUTE FUNCTION trace()";

/// A ledger that shares statements, on a pool of two connections.
async fn shop() -> (String, SqlxLedger) {
    let (url, pool) = database(2).await;
    let ledger = SqlxLedger::new(pool).with_shared_statements();
    register_wallet(&url).await;
    execute(&url, TRACED_WALLET).await.unwrap();
    (url, ledger)
}

async fn number(url: &str, query: &str) -> i64 {
    execute(url, query).await.unwrap()[0].parse().unwrap()
}

/// Returns the number of transactions that paid 64 players at once.
async fn commits_of_a_burst(url: &str, ledger: impl RewardBackend + 'static, event: &str) -> i64 {
    execute(url, "TRUNCATE credits").await.unwrap();
    let rewards = Rewards::unfenced(ledger);
    let grants = (100..164).map(|player| rewards.grant(player, event, GOLD).into_future());
    for result in JoinSet::from_iter(grants).join_all().await {
        assert_eq!(result.unwrap().outcome, RewardOutcome::Applied);
    }
    assert_eq!(number(url, "SELECT count(*) FROM credits").await, 64);
    number(url, "SELECT count(DISTINCT transaction) FROM credits").await
}

/// If the host stalls, the store cancels a group after a second, and sends its requests alone.
async fn bursts_until_one_shares_commits(
    url: &str,
    ledger: impl RewardBackend + 'static,
    event: &str,
) -> i64 {
    for burst in 1..=3 {
        if commits_of_a_burst(url, ledger.clone(), &format!("{event}:{burst}")).await < 64 {
            return burst;
        }
    }
    panic!("no burst has shared a commit");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn concurrent_grants_share_commits_if_that_is_turned_on() {
    let (url, ledger) = shop().await;
    let own_connections = Ledger::on_postgres(&url).await.unwrap();
    let bursts = bursts_until_one_shares_commits(&url, own_connections, "first").await
        + bursts_until_one_shares_commits(&url, ledger.clone(), "second").await;
    let unshared = ledger.without_shared_statements();
    assert_eq!(commits_of_a_burst(&url, unshared, "third").await, 64);
    assert_eq!(
        number(&url, "SELECT sum(balance) FROM wallet").await,
        64 * 500 * (bursts + 1)
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn by_default_a_wallet_that_waits_uses_the_whole_pool() {
    let (url, pool) = database(10).await;
    let ledger = SqlxLedger::new(pool);
    register_wallet(&url).await;
    let waiting_wallet = "CREATE TABLE credits (transaction bigint, session integer); CREATE SEQUENCE calls;
        CREATE FUNCTION trace() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            PERFORM nextval('calls');
            INSERT INTO credits SELECT txid_current(), pg_backend_pid() FROM pg_sleep(0.02);
            RETURN NEW;
        END $$;
        CREATE TRIGGER trace BEFORE UPDATE ON wallet FOR EACH ROW EXECUTE FUNCTION trace()";
    execute(&url, waiting_wallet).await.unwrap();
    assert_eq!(commits_of_a_burst(&url, ledger, "quest").await, 64);
    // A shared statement would be canceled for its slowness, and its calls repeated.
    assert_eq!(number(&url, "SELECT last_value FROM calls").await, 64);
    assert_eq!(
        number(&url, "SELECT count(DISTINCT session) FROM credits").await,
        10
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_caller_whose_runtime_goes_idle_holds_up_no_other_on_the_ledgers_connections() {
    let runtime = |mut builder: Builder| builder.worker_threads(1).enable_all().build().unwrap();
    let (main, idle) = (
        runtime(Builder::new_multi_thread()),
        runtime(Builder::new_current_thread()),
    );
    let (url, rewards, lockers) = main.block_on(async {
        let (url, _) = shop().await;
        let rewards = Rewards::unfenced(Ledger::on_postgres(&url).await.unwrap());
        let lockers = [connect(&url).await.unwrap(), connect(&url).await.unwrap()];
        for (player, locker) in [7, 8].into_iter().zip(&lockers) {
            rewards.grant(player, "welcome", GOLD).await.unwrap();
            let lock = format!("BEGIN; SELECT FROM wallet WHERE player = {player} FOR UPDATE");
            locker.batch_execute(&lock).await.unwrap();
        }
        (url, rewards, lockers)
    });
    let grant = |player| rewards.grant(player, "quest", GOLD).into_future();

    // One call is left while it is retried, and others as soon as they have started.
    let _left = idle.block_on(async {
        let mut calls = JoinSet::from_iter([grant(7)]);
        wait_for_a_second_try(&url).await;
        calls.extend((100..110).map(grant));
        tokio::task::yield_now().await;
        calls
    });
    let others = async {
        lockers[0].batch_execute("COMMIT").await.unwrap();
        for player in 100..110 {
            rewards.grant(player, "rank-3", GOLD).await.unwrap();
        }
        let blocked = JoinSet::from_iter([grant(8)]);
        wait_for_a_second_try(&url).await;
        lockers[1].batch_execute("COMMIT").await.unwrap();
        summary(blocked.join_all().await.remove(0))
    };
    let unblocked = main.block_on(async { tokio::time::timeout(Duration::from_secs(30), others).await });
    assert_eq!(unblocked.unwrap(), "Applied Some(1000)");
}

fn summary(result: Result<RewardResult, RewardError>) -> String {
    match result {
        Ok(result) => format!("{:?} {:?}", result.outcome, result.balances.get("gold")),
        Err(error) => error.http_status().to_string(),
    }
}

/// Player 7 is locked until every other call of the burst has ended.
async fn check_outcomes_in_a_burst(url: &str, ledger: impl RewardBackend + 'static) {
    let rewards = Rewards::unfenced(ledger);
    for player in [1, 2, 7] {
        rewards.grant(player, "welcome", GOLD).await.unwrap();
    }
    rewards.void_event(3, "quest", "cheated").await.unwrap();
    let locker = connect(url).await.unwrap();
    let lock = "BEGIN; SELECT FROM wallet WHERE player = 7 FOR UPDATE";
    locker.batch_execute(lock).await.unwrap();

    let blocked = JoinSet::from_iter([rewards.grant(7, "quest", GOLD).into_future()]);
    let grant = |player, event, amount| rewards.grant(player, event, [("gold", amount)]).into_future();
    let spend = |player, amount| rewards.spend(player, "shop:1", [("gold", amount)]).into_future();
    let calls = [
        (grant(1, "welcome", 500), "Replayed None"),
        (grant(2, "welcome", 900), "422"),
        (grant(3, "quest", 500), "Voided None"),
        (grant(4, "quest", 500), "Applied Some(500)"),
        (grant(13, "quest", 500), "422"),
        (spend(1, 100), "Applied Some(400)"),
        (spend(2, 501), "409"),
    ];
    let checks = calls.map(|(call, expected)| async move { assert_eq!(summary(call.await), expected) });
    JoinSet::from_iter(checks).join_all().await;

    locker.batch_execute("COMMIT").await.unwrap();
    let unblocked = Vec::from_iter(blocked.join_all().await.into_iter().map(summary));
    assert_eq!(unblocked, ["Applied Some(1000)"]);
    let balances = execute(url, "SELECT player || ' ' || balance FROM wallet ORDER BY player").await;
    assert_eq!(balances.unwrap(), ["1 400", "2 500", "4 500", "7 1000"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_call_of_a_burst_has_its_own_outcome() {
    let (url, ledger) = shop().await;
    check_outcomes_in_a_burst(&url, ledger).await;
    let (url, _) = shop().await;
    check_outcomes_in_a_burst(&url, Ledger::on_postgres(&url).await.unwrap()).await;
}

async fn check_that_a_failed_statement_fails_one_call(url: &str, ledger: impl RewardBackend + 'static) {
    let rewards = Rewards::unfenced(ledger);
    let failing = JoinSet::from_iter([rewards.grant(14, "quest", GOLD).into_future()]);
    let others = (100..110).map(|player| rewards.grant(player, "quest", GOLD).into_future());
    for result in JoinSet::from_iter(others).join_all().await {
        assert_eq!(summary(result), "Applied Some(500)");
    }
    let error = failing.join_all().await.remove(0).unwrap_err();
    assert!(error.is_retryable() && !error.may_have_applied(), "{error:?}");
    assert_eq!(number(url, "SELECT sum(balance) FROM wallet").await, 5000);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_statement_that_one_request_aborts_fails_only_that_call() {
    let ((first, ledger), (second, _)) = (shop().await, shop().await);
    let own_connections = Ledger::on_postgres(&second).await.unwrap();
    tokio::join!(
        check_that_a_failed_statement_fails_one_call(&first, ledger),
        check_that_a_failed_statement_fails_one_call(&second, own_connections),
    );
}

async fn check_that_a_slow_wallet_delays_one_call(url: &str, ledger: impl RewardBackend + 'static) {
    let rewards = Rewards::unfenced(ledger);
    let slow = JoinSet::from_iter([rewards.grant(15, "quest", GOLD).into_future()]);
    let others = (100..110).map(|player| rewards.grant(player, "quest", GOLD).into_future());
    let mut results = JoinSet::from_iter(others).join_all().await;
    execute(url, "INSERT INTO released DEFAULT VALUES").await.unwrap();
    results.extend(slow.join_all().await);
    assert_eq!(
        Vec::from_iter(results.into_iter().map(summary)),
        ["Applied Some(500)"; 11]
    );
    assert_eq!(number(url, "SELECT sum(balance) FROM wallet").await, 5500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_others_of_a_group_do_not_wait_for_a_slow_wallet_write() {
    let (url, ledger) = shop().await;
    check_that_a_slow_wallet_delays_one_call(&url, ledger).await;
    let (url, _) = shop().await;
    check_that_a_slow_wallet_delays_one_call(&url, Ledger::on_postgres(&url).await.unwrap()).await;
}

/// Each step of the shared cases arrives together with the grants of 63 other players.
async fn check_cases_among_other_callers(url: &str, ledger: impl RewardBackend + 'static) {
    let rewards = Rewards::unfenced(ledger);
    for case in sample(3, Case::on_wallet()) {
        for (place, step) in case.steps.iter().enumerate() {
            let grant = |player| rewards.grant(player, format!("quest:{place}"), GOLD);
            let others = JoinSet::from_iter((100..163).map(|player| grant(player).into_future()));
            step.run(&rewards).await;
            for result in others.join_all().await {
                assert_eq!(summary(result), format!("Applied Some({})", 500 * (place + 1)));
            }
        }
        check_and_clear(url, &case).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_among_64_callers_on_two_connections() {
    let (url, ledger) = shop().await;
    check_cases_among_other_callers(&url, ledger).await;
    check_cases_among_other_callers(&url, Ledger::on_postgres(&url).await.unwrap()).await;
}
