//! A primary with a synchronous standby, whose waits are canceled before it fails over.

use std::time::Duration;

use fence_client::testing::TestStore;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection as _, Executor as _, PgPool};
use test_servers::clock::eventually;
use tokio::task::JoinSet;

use super::wait_for_a_row;
use crate::error::Cause;
use crate::rewards::tests::wallet::{balance, register_wallet};
use crate::testing::server::{PostgresPair, execute};
use crate::{Ledger, PostgresConfig, PostgresStore, RewardError, RewardOutcome, Rewards, SqlxLedger};

const GOLD: [(&str, i64); 1] = [("gold", 500)];

fn primary_url(pair: &PostgresPair) -> String {
    pair.primary().unwrap().url("postgres")
}

fn primary_options(pair: &PostgresPair) -> PgConnectOptions {
    let options = PgConnectOptions::new_without_pgpass().host("127.0.0.1");
    options.port(pair.ports()[0]).username("postgres")
}

/// Player 42 has 1,000 gold, half of it from the purchase `pi_1`.
async fn shop(pair: &PostgresPair, options: PgPoolOptions) -> (PgPool, Rewards<SqlxLedger>) {
    let pool = options.connect_lazy_with(primary_options(pair));
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    rewards.ledger().install_schema().await.unwrap();
    register_wallet(&primary_url(pair)).await;
    rewards.grant(42, "welcome", GOLD).await.unwrap();
    rewards.grant(42, "pack", GOLD).source_key("pi_1").await.unwrap();
    (pool, rewards)
}

async fn wait_for_all_while_canceling<T>(pair: &PostgresPair, calls: impl Future<Output = T>) -> T {
    let cancel = || async {
        pair.cancel_waits().await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
        None
    };
    tokio::select! {
        results = calls => results,
        never = Box::pin(eventually("the calls have ended", cancel)) => never,
    }
}

async fn grant_in_a_transaction(rewards: &Rewards<SqlxLedger>, pool: &PgPool) -> Result<(), RewardError> {
    let mut tx = pool.begin().await.unwrap();
    rewards.join(&mut tx).grant(42, "quest", [("gold", 7)]).await?;
    rewards.commit(tx).await
}

#[track_caller]
fn assert_unknown<T: std::fmt::Debug>(result: Result<T, RewardError>) {
    let error = result.unwrap_err();
    assert!(error.may_have_applied() && error.is_retryable(), "{error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sqlx_reports_no_success_that_the_standby_has_not_confirmed() {
    let mut pair = PostgresPair::start().await.unwrap();
    let (pool, rewards) = shop(&pair, PgPoolOptions::new()).await;
    pair.stall().await.unwrap();
    let calls = async {
        let (grant, spend, void, joined) = tokio::join!(
            rewards.grant(42, "rank-3", GOLD).into_future(),
            rewards.spend(42, "shop:1", [("gold", 100)]).into_future(),
            rewards.void_source("pi_1", "refunded"),
            grant_in_a_transaction(&rewards, &pool),
        );
        let replay = rewards.grant(42, "rank-3", GOLD).await;
        for result in [
            grant.map(drop),
            spend.map(drop),
            void.map(drop),
            joined,
            replay.map(drop),
        ] {
            assert_unknown(result);
        }
    };
    wait_for_all_while_canceling(&pair, Box::pin(calls)).await;

    pair.kill().await.unwrap();
    pair.promote().await.unwrap();
    pool.set_connect_options(primary_options(&pair));
    assert_eq!(balance(&primary_url(&pair), "gold").await, 1000);
    let retry = rewards.grant(42, "rank-3", GOLD).await.unwrap();
    assert_eq!(retry.outcome, RewardOutcome::Applied);
    rewards.spend(42, "shop:1", [("gold", 100)]).await.unwrap();
    rewards.void_source("pi_1", "refunded").await.unwrap();
    grant_in_a_transaction(&rewards, &pool).await.unwrap();
    assert_eq!(balance(&primary_url(&pair), "gold").await, 907);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_owner_that_cannot_see_the_standby_waits_for_it_again() {
    let mut pair = PostgresPair::start().await.unwrap();
    let role = "CREATE ROLE game LOGIN; GRANT CREATE ON DATABASE postgres TO game";
    execute(&primary_url(&pair), role).await.unwrap();
    let options = |pair: &PostgresPair| primary_options(pair).username("game").database("postgres");
    let pool = PgPoolOptions::new().connect_lazy_with(options(&pair));
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    rewards.ledger().install_schema().await.unwrap();
    rewards.ledger().keep_balances().await.unwrap();
    rewards.grant(42, "welcome", GOLD).await.unwrap();

    pair.stall().await.unwrap();
    let mut grant = Box::pin(rewards.grant(42, "rank-3", GOLD).into_future());
    let cancel_once = async {
        let canceled = || async { (pair.cancel_waits().await.unwrap() > 0).then_some(()) };
        Box::pin(eventually("a wait for the standby is canceled", canceled)).await;
        let confirming = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%ledger_confirm(%'";
        wait_for_a_row(&primary_url(&pair), confirming).await;
    };
    tokio::select! {
        result = &mut grant => panic!("the standby lacks this commit: {result:?}"),
        () = cancel_once => {}
    }
    pair.kill().await.unwrap();
    assert_unknown(grant.await);

    pair.promote().await.unwrap();
    pool.set_connect_options(options(&pair));
    let retry = rewards.grant(42, "rank-3", GOLD).await.unwrap();
    assert_eq!(retry.outcome, RewardOutcome::Applied);
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 1000);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_is_confirmed_on_the_connection_that_its_caller_holds() {
    let pair = PostgresPair::start().await.unwrap();
    let (pool, rewards) = shop(&pair, PgPoolOptions::new().max_connections(10)).await;
    let handle = |number: usize, held: Option<_>| {
        let (pool, rewards) = (pool.clone(), rewards.clone());
        async move {
            let mut connection = match held {
                Some(connection) => connection,
                None => pool.acquire().await.unwrap(),
            };
            let mut tx = connection.begin().await.unwrap();
            let joined = rewards.join(&mut tx);
            joined.grant(number, "quest", GOLD).await.unwrap();
            rewards.commit(tx).await.unwrap();
            // This fails inside a transaction.
            connection.execute("DO 'BEGIN COMMIT; END'").await.unwrap();
        }
    };
    let mut held = Vec::new();
    while held.len() < 10 {
        held.push(pool.acquire().await.unwrap());
    }
    let handlers = JoinSet::from_iter((100..116).map(|number| handle(number, held.pop())));
    handlers.join_all().await;
    let paid = "SELECT count(*) FROM wallet WHERE player >= 100 AND balance = 500";
    assert_eq!(execute(&primary_url(&pair), paid).await.unwrap(), ["16"]);

    // The commit of a savepoint cannot be confirmed, and must not commit the transaction around it.
    let mut outer = pool.begin().await.unwrap();
    rewards.join(&mut outer).grant(42, "outer", GOLD).await.unwrap();
    rewards.commit(outer.begin().await.unwrap()).await.unwrap_err();
    assert_eq!(balance(&primary_url(&pair), "gold").await, 1000);
    rewards.commit(outer).await.unwrap();
    assert_eq!(balance(&primary_url(&pair), "gold").await, 1500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_ledgers_own_connections_report_no_such_success_either() {
    let mut pair = PostgresPair::start().await.unwrap();
    drop(shop(&pair, PgPoolOptions::new()).await);
    let hide_warnings = "ALTER ROLE postgres SET client_min_messages = error";
    execute(&primary_url(&pair), hide_warnings).await.unwrap();
    let [primary, standby] = pair.ports();
    let url = format!("postgres://postgres@127.0.0.1:{primary},127.0.0.1:{standby}/postgres");
    let config = PostgresConfig::builder(url).patience(Duration::from_secs(5));
    let store = PostgresStore::for_test_with(config.build().unwrap())
        .await
        .unwrap();
    let rewards = Rewards::unfenced(Ledger::open(store));

    pair.stall().await.unwrap();
    let grant = rewards.grant(42, "rank-3", GOLD).into_future();
    assert_unknown(wait_for_all_while_canceling(&pair, grant).await);
    pair.kill().await.unwrap();
    pair.promote().await.unwrap();
    let retry = rewards.grant(42, "rank-3", GOLD).await.unwrap();
    assert_eq!(retry.outcome, RewardOutcome::Applied);
    assert_eq!(balance(&primary_url(&pair), "gold").await, 1500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
#[cfg(feature = "server")]
async fn unsafe_settings_and_a_missing_privilege_are_named_once_and_fail_no_call() {
    // With a single subscriber, another test's thread can disable an event for this one.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::default());
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap());
    let _logging = tracing::subscriber::set_default(subscriber.finish());
    let pair = PostgresPair::start().await.unwrap();
    let admin = primary_url(&pair);
    let role = "CREATE ROLE game LOGIN; GRANT CREATE ON DATABASE postgres TO game; \
         REVOKE ALL ON pg_replication_slots FROM PUBLIC";
    execute(&admin, role).await.unwrap();

    let no_change = "SELECT 1";
    let local = "ALTER ROLE game SET synchronous_commit = local";
    for (change, warning) in [
        (no_change, "GRANT pg_read_all_stats TO game"),
        (local, "synchronous_commit=local for the role game"),
    ] {
        execute(&admin, change).await.unwrap();
        let pool = PgPoolOptions::new()
            .connect_lazy_with(primary_options(&pair).username("game").database("postgres"));
        let rewards = Rewards::unfenced(SqlxLedger::new(pool));
        rewards.ledger().install_schema().await.unwrap();
        rewards.ledger().use_outbox().await.unwrap();
        for event in ["first", "second"] {
            rewards.grant(42, event, GOLD).await.unwrap();
        }
        let logged = std::fs::read_to_string(log.path()).unwrap();
        assert_eq!(logged.matches(warning).count(), 1, "{logged}");

        let config = PostgresConfig::builder(&admin).read_only().build().unwrap();
        let report = PostgresStore::check_schema(config).await.unwrap();
        assert!(report.problems.is_empty(), "{report:?}");
        assert!(report.warnings.concat().contains(warning), "{report:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
#[cfg(feature = "server")]
async fn the_check_names_a_standby_that_is_not_synchronous() {
    let primary = crate::testing::server::PostgresServer::start(&[]).await.unwrap();
    let url = primary.url("postgres");
    drop(PostgresStore::for_test(&url).await.unwrap());
    let is_named = async || {
        let config = PostgresConfig::builder(&url).read_only().build().unwrap();
        let report = PostgresStore::check_schema(config).await.unwrap();
        report.warnings.concat().contains("synchronous_standby_names")
    };
    assert!(!is_named().await);
    let _standby = primary.standby().await.unwrap();
    wait_for_a_row(&url, "SELECT pid FROM pg_stat_replication").await;
    assert!(is_named().await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_is_confirmed_under_the_role_of_its_transaction() {
    let pair = PostgresPair::start().await.unwrap();
    drop(shop(&pair, PgPoolOptions::new()).await);
    let roles = "CREATE ROLE game; CREATE ROLE web LOGIN NOINHERIT IN ROLE game; \
         GRANT ALL ON wallet TO game; GRANT USAGE ON SCHEMA ledger TO game; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO game";
    execute(&primary_url(&pair), roles).await.unwrap();
    let login = primary_options(&pair).username("web").database("postgres");
    let pool = PgPoolOptions::new().max_connections(1).connect_lazy_with(login);
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let mut tx = pool.begin().await.unwrap();
    tx.execute("SET LOCAL ROLE game").await.unwrap();
    rewards.join(&mut tx).grant(42, "quest", GOLD).await.unwrap();
    rewards.commit(tx).await.unwrap();
    assert_eq!(balance(&primary_url(&pair), "gold").await, 1500);
    let role = sqlx::query_scalar::<_, String>("SELECT current_user::text");
    assert_eq!(role.fetch_one(&pool).await.unwrap(), "web");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_is_unknown_if_its_second_wait_for_the_standby_is_cut_off() {
    let mut pair = PostgresPair::start().await.unwrap();
    let role = "CREATE ROLE game LOGIN; GRANT CREATE ON DATABASE postgres TO game";
    execute(&primary_url(&pair), role).await.unwrap();
    let login = primary_options(&pair).username("game").database("postgres");
    let pool = PgPoolOptions::new().connect_lazy_with(login);
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    rewards.ledger().install_schema().await.unwrap();
    rewards.ledger().use_outbox().await.unwrap();

    pair.stall().await.unwrap();
    let mut grant = Box::pin(grant_in_a_transaction(&rewards, &pool));
    let cancel_the_first_wait = async {
        for (query, action) in [("COMMIT AND CHAIN", "pg_cancel_backend(pid)"), ("COMMIT", "pid")] {
            let waits = format!(
                "SELECT {action} FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = '{query}'"
            );
            wait_for_a_row(&primary_url(&pair), &waits).await;
        }
    };
    tokio::select! {
        result = &mut grant => panic!("the standby lacks this commit: {result:?}"),
        () = cancel_the_first_wait => {}
    }
    pair.kill().await.unwrap();
    assert_unknown(grant.await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_primary_that_freezes_during_the_games_statement_frees_the_player() {
    let (mut pair, store) = (PostgresPair::start().await.unwrap(), TestStore::start().await);
    let (pool, unfenced) = shop(&pair, PgPoolOptions::new().max_connections(1)).await;
    let rewards = Rewards::new(unfenced.ledger().clone(), store.client());
    let stuck = rewards.player_transaction(42, async |tx| {
        tx.rewards().grant(42, "stuck", GOLD).await?;
        pair.freeze().await?;
        tokio::time::pause();
        Ok::<_, Cause>(tx.execute("SELECT").await?)
    });
    let stuck = tokio::time::timeout(Duration::from_secs(120), Box::pin(stuck)).await;
    tokio::time::resume();
    assert!(stuck.unwrap().unwrap_err().to_string().contains("25s"));

    pair.promote().await.unwrap();
    pool.set_connect_options(primary_options(&pair));
    rewards.grant(42, "next", GOLD).await.unwrap();
    assert_eq!(balance(&primary_url(&pair), "gold").await, 1500);
}

/// It needs TCP. On a Unix socket, the worker's next write fails before it has read the server's last message.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paused_transaction_lets_a_refund_pass_and_names_its_limit() {
    let pair = PostgresPair::start().await.unwrap();
    let (pool, rewards) = shop(&pair, PgPoolOptions::new()).await;
    let refunds = Rewards::unfenced(SqlxLedger::new(pool));
    let paused = rewards.player_transaction(42, async |tx| {
        tx.rewards().grant(42, "paused", GOLD).await?;
        tx.execute("SET LOCAL idle_in_transaction_session_timeout = 50")
            .await?;
        Ok::<_, Cause>(refunds.void_source("pi_1", "refunded").await?)
    });
    let error = *paused.await.unwrap_err().downcast::<RewardError>().unwrap();
    assert!(error.is_retryable() && !error.may_have_applied(), "{error:?}");
    assert!(
        error.to_string().contains("SqlxLedger::transaction_timeout"),
        "{error:?}"
    );
    assert_eq!(balance(&primary_url(&pair), "gold").await, 500);
}
