//! Migrating a database of an older version preserves all of its data.

use tokio::task::JoinSet;

use super::hazard::until_somebody_waits;
use super::{SHORT_PATIENCE, database, gold, is_sound};
use crate::ledger::Ledger;
use crate::store::postgres::link::Link;
use crate::store::postgres::migrations::{MIGRATIONS, Migration, apply};
use crate::store::postgres::objects::{RELATIONS, functions};
use crate::store::postgres::{OpenPostgresError, PostgresConfig, PostgresStore};
use crate::testing::server::{PostgresServer, connect, execute};

/// A step that takes longer than [`SHORT_PATIENCE`].
const LATER: Migration = Migration {
    version: 9_001,
    name: "later",
    text: "ALTER TABLE reward_claim ADD COLUMN later int NOT NULL DEFAULT 7; \
        CREATE INDEX reward_claim_later ON reward_claim (later); SELECT pg_sleep(4.2)",
};

/// A database as this version leaves it, with a claim.
async fn older() -> String {
    let url = database().await;
    let ledger = Ledger::open(PostgresStore::open(&url).await.unwrap());
    let claim = gold(1, 42, "week-34").build().unwrap();
    assert!(ledger.claim(claim).await.unwrap().is_accepted());
    ledger.close().await.unwrap();
    url
}

/// What a program does that knows one migration more.
async fn migrate(url: &str, more: Migration) -> Result<(), OpenPostgresError> {
    let config = PostgresConfig::builder(url)
        .patience(SHORT_PATIENCE)
        .build()
        .unwrap();
    let mut link = Link::open(&config).await.unwrap();
    let all = [MIGRATIONS, &[more]].concat();
    apply(&mut link, &config, &all).await
}

/// Several processes at once: one takes the step, and the others wait for it, however long it takes.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_older_database_is_brought_forward_once_and_keeps_what_it_holds() {
    let url = older().await;
    let mut openers = JoinSet::new();
    for _ in 0..4 {
        let url = url.clone();
        openers.spawn(async move { migrate(&url, LATER).await.unwrap() });
    }
    openers.join_all().await;

    let admin = connect(&url).await.unwrap();
    let steps = admin.query("SELECT FROM reward_migration", &[]).await;
    assert_eq!(steps.unwrap().len(), MIGRATIONS.len() + 1);
    let kept = "SELECT FROM reward_claim WHERE player_id = 42 AND later = 7";
    assert_eq!(admin.query(kept, &[]).await.unwrap().len(), 1);
    let refused = PostgresStore::open(&url).await.unwrap_err();
    assert!(
        matches!(refused, OpenPostgresError::Newer { found: 9_001, .. }),
        "{refused:?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_migration_that_fails_leaves_the_database_as_it_was() {
    let url = older().await;
    let broken = Migration {
        text: "CREATE TABLE half_done (); SELECT 1 / 0",
        ..LATER
    };
    let refused = migrate(&url, broken).await.unwrap_err();
    assert!(
        matches!(refused, OpenPostgresError::Migration { .. }),
        "{refused:?}"
    );
    let admin = connect(&url).await.unwrap();
    let left = "SELECT FROM pg_class WHERE relname = 'half_done'";
    assert!(admin.query(left, &[]).await.unwrap().is_empty());
    let ledger = Ledger::open(PostgresStore::open(&url).await.unwrap());
    is_sound(&ledger).await;
    assert_eq!(ledger.audit().await.unwrap().claims, 1);
}

/// The last migration is killed while it waits for a lock, halfway through its statements.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_killed_migration_leaves_nothing_and_can_be_run_again() {
    let url = PostgresServer::shared().await.database().await;
    let config = PostgresConfig::builder(&url).schema("public").build().unwrap();
    let mut link = Link::open(&config).await.unwrap();
    apply(&mut link, &config, &MIGRATIONS[..6]).await.unwrap();
    let keep_waiting = "SET reward.migration_lock_timeout = 0";
    link.run("configure the session", keep_waiting).await.unwrap();
    let admin = connect(&url).await.unwrap();
    admin
        .batch_execute("BEGIN; LOCK reward_claim IN ROW EXCLUSIVE MODE")
        .await
        .unwrap();
    let (killed, ()) = tokio::join!(apply(&mut link, &config, MIGRATIONS), async {
        until_somebody_waits(&admin).await;
        let kill = "SELECT pg_terminate_backend(pid) FROM pg_locks \
             WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid)); COMMIT";
        admin.batch_execute(kill).await.unwrap();
    });
    assert!(
        matches!(killed, Err(OpenPostgresError::Migration { version: 7, .. })),
        "{killed:?}"
    );
    let left = admin
        .query("SELECT FROM pg_type WHERE typname = 'reward_request'", &[])
        .await;
    assert!(left.unwrap().is_empty());
    let ledger = Ledger::open(PostgresStore::for_test(&url).await.unwrap());
    let told = ledger.claim(gold(1, 42, "week-34").build().unwrap()).await;
    assert!(told.unwrap().is_accepted());
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_listed_objects_are_those_in_the_catalog() {
    let url = older().await;
    let relations = "SELECT relname FROM pg_class \
         WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'S') ORDER BY 1";
    assert_eq!(
        execute(&url, relations).await.unwrap(),
        Vec::from_iter(RELATIONS.iter().map(|(name, _)| *name))
    );
    let names = "SELECT DISTINCT proname FROM pg_proc WHERE pronamespace = 'public'::regnamespace ORDER BY 1";
    assert_eq!(execute(&url, names).await.unwrap(), Vec::from_iter(functions()));
}
