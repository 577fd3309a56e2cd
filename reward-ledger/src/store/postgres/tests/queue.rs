//! The heads of the players' queues: the cost of leasing, and that every queue with open rows has a head.

use std::time::Duration;

use test_servers::sweep::sample;
use tokio::task::JoinSet;
use tokio_postgres::Client;

use super::hazard::until_somebody_waits;
use super::{gold, installed, is_sound, ledger};
use crate::ledger::Ledger;
use crate::limits::BATCH_CLAIMS_MAX;
use crate::store::postgres::migrations::{MIGRATIONS, installer};
use crate::store::{LeaseRequest, SettleRequest, Share};
use crate::testing::server::{PostgresServer, connect};
use crate::types::{Delivery, Partition, PublisherId, Settlement, Verdict};

/// Rows of one lease.
const ROWS: usize = 16;
/// Enough for the server to go over to a plan for all parameters.
const LEASES: usize = 8;
const DELIVER: &str = "UPDATE reward_outbox SET state = 'delivered', due_ms = NULL, ended_ms = 1";

/// A database in which `rows` wait, `each` to a player.
async fn waiting(server: &PostgresServer, rows: i64, each: i64) -> (String, Client) {
    let url = server.database_with_public_ledger().await;
    let (ledger, admin) = (ledger(&url).await, connect(&url).await.unwrap());
    let claims = (0..rows).map(|row| gold(1, row / each, &format!("week-{row}")).build().unwrap());
    for batch in claims.collect::<Vec<_>>().chunks(BATCH_CLAIMS_MAX) {
        ledger.claim_each(batch.to_vec()).await.unwrap();
    }
    ledger.close().await.unwrap();
    (url, admin)
}

async fn lease(ledger: &Ledger) -> Vec<Delivery> {
    let request = LeaseRequest {
        owner: PublisherId::new("publisher"),
        shares: Partition::all()
            .map(|partition| Share {
                partition,
                guard: None,
            })
            .collect(),
        rows_max: ROWS,
        at: ledger.now(),
        until: ledger.now().after(Duration::from_secs(3_600)),
    };
    ledger.store().lease_outbox(request).await.unwrap().deliveries
}

async fn settle(ledger: &Ledger, leased: &[Delivery]) {
    let request = SettleRequest {
        settlements: leased
            .iter()
            .map(|row| Settlement::new(row, Verdict::Delivered))
            .collect(),
        at: ledger.now(),
    };
    ledger.store().settle_outbox(request).await.unwrap();
}

/// Entries, living and dead, that the server has read of the outbox and its heads. A session's counts are there once it has ended.
async fn entries_read(admin: &Client) -> i64 {
    let others = "SELECT FROM pg_stat_activity \
        WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()";
    while !admin.query(others, &[]).await.unwrap().is_empty() {}
    let read = "SELECT sum(pg_stat_get_tuples_returned(oid))::bigint FROM pg_class WHERE relname LIKE 'reward_outbox%'";
    admin.query_one(read, &[]).await.unwrap().get(0)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_work_of_a_lease_does_not_grow_with_the_backlog() {
    const BACKLOG: i64 = 6_000;
    /// For each delivery. One pass over the backlog in all the leases together would add more than this.
    const ENTRIES_MAX: i64 = 40;
    // Of its own: while a transaction of another test is open, dead entries are read again and again.
    let server = PostgresServer::start(&[("autovacuum", "off")]).await.unwrap();
    let not_due = "UPDATE reward_outbox SET due_ms = due_ms * 2 WHERE claim_id < 5000";
    let delivered = format!("{DELIVER} WHERE claim_id < 5000");
    let backlogs = [
        ("many players", 1, ""),
        ("players with many rows", 20, "ANALYZE"),
        ("one player", BACKLOG, "ANALYZE"),
        ("rows that are not due", 20, not_due),
        ("dead tuples", BACKLOG, delivered.as_str()),
    ];
    for (what, each, before) in sample(1, backlogs) {
        let (url, admin) = waiting(&server, BACKLOG, each).await;
        connect(&url).await.unwrap().batch_execute(before).await.unwrap();
        let read_before = entries_read(&admin).await;
        let ledger = ledger(&url).await;
        let mut delivered = 0;
        for _ in 0..LEASES {
            let leased = lease(&ledger).await;
            settle(&ledger, &leased).await;
            delivered += i64::try_from(leased.len()).unwrap();
        }
        ledger.close().await.unwrap();
        let read = entries_read(&admin).await - read_before;
        println!("{what}: {read} entries for {delivered} deliveries");
        assert!(delivered > 0 && read <= ENTRIES_MAX * delivered, "{what}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_that_waits_for_the_delivery_of_its_players_last_row_is_found() {
    let (url, admin) = waiting(PostgresServer::shared().await, 1, 1).await;
    let ledger = ledger(&url).await;
    admin.batch_execute(&format!("BEGIN; {DELIVER}")).await.unwrap();
    let (told, ()) = tokio::join!(ledger.claim(gold(1, 0, "next").build().unwrap()), async {
        until_somebody_waits(&admin).await;
        admin.batch_execute("COMMIT").await.unwrap();
    });
    assert_eq!(Some(&lease(&ledger).await[0].receipt), told.unwrap().receipt());
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_row_that_is_not_committed_when_the_one_before_it_is_delivered_is_found() {
    let (url, admin) = waiting(PostgresServer::shared().await, 2, 2).await;
    let ledger = ledger(&url).await;
    let hide = "CREATE TABLE late AS SELECT * FROM reward_outbox WHERE claim_id = 2; DELETE FROM reward_outbox WHERE claim_id = 2";
    admin.batch_execute(hide).await.unwrap();
    let first = lease(&ledger).await;
    admin
        .batch_execute("BEGIN; INSERT INTO reward_outbox SELECT * FROM late")
        .await
        .unwrap();
    tokio::join!(settle(&ledger, &first), async {
        until_somebody_waits(&admin).await;
        admin.batch_execute("COMMIT").await.unwrap();
    });
    assert_eq!(lease(&ledger).await[0].id.get(), 2);
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_lease_skips_a_player_whose_head_is_locked() {
    let (url, admin) = waiting(PostgresServer::shared().await, 3, 1).await;
    let hold = r#"BEGIN; SELECT FROM ledger_grant(1, 'paused', '{"gold": 5}', 'other', 1)"#;
    admin.batch_execute(hold).await.unwrap();
    let leased = lease(&ledger(&url).await).await;
    assert_eq!(Vec::from_iter(leased.iter().map(|row| row.id.get())), [1, 3]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn concurrent_leases_share_out_all_rows() {
    let (url, _) = waiting(PostgresServer::shared().await, 640, 1).await;
    let ledger = ledger(&url).await;
    let publishers = std::iter::repeat_n(ledger, 40).map(|ledger| async move { lease(&ledger).await });
    let leased = publishers.collect::<JoinSet<_>>().join_all().await;
    let mut ids: Vec<_> = leased.iter().flatten().map(|row| row.id.get()).collect();
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(1..=640));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn rows_that_waited_before_there_were_heads_are_found() {
    let (url, admin) = waiting(PostgresServer::shared().await, 6, 2).await;
    let first_migration = installer(&MIGRATIONS[..1], Some("public"));
    let tables = [
        "resource_fence",
        "reward_claim",
        "reward_ledger",
        "reward_outbox",
        "claim_attempt",
        "claim_answer",
    ];
    let copy_rows = String::from_iter(tables.map(|table| {
        format!("INSERT INTO {table} SELECT kept.* FROM newer.{table} r, json_populate_record(NULL::{table}, to_json(r)) kept;")
    }));
    let older = format!(
        "ALTER SCHEMA public RENAME TO newer; {first_migration} {copy_rows} DROP SCHEMA newer CASCADE; \
         SELECT setval('reward_claim_number', 6); {DELIVER} WHERE claim_id <= 3; \
         CREATE ROLE older_process; GRANT INSERT ON reward_outbox TO older_process"
    );
    admin.batch_execute(&older).await.unwrap();
    let ledger = installed(&url).await;
    is_sound(&ledger).await;
    let mut ids = Vec::new();
    for _ in 0..2 {
        let leased = lease(&ledger).await;
        settle(&ledger, &leased).await;
        ids.extend(leased.iter().map(|row| row.id.get()));
    }
    assert_eq!(ids, [4, 5, 6]);
    let may = "SELECT has_table_privilege('older_process', 'reward_outbox_head', 'UPDATE')";
    assert!(admin.query_one(may, &[]).await.unwrap().get::<_, bool>(0));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn heads_that_went_into_another_ledger_are_rebuilt_by_the_migration() {
    let (url, admin) = waiting(PostgresServer::shared().await, 3, 1).await;
    let astray = "UPDATE reward_outbox_head SET player_id = 99 WHERE player_id = 1";
    admin.batch_execute(astray).await.unwrap();
    let migration = include_str!("../../../../migrations/0006_outbox_trigger_schema.sql");
    admin.batch_execute(migration).await.unwrap();
    let ledger = ledger(&url).await;
    is_sound(&ledger).await;
    assert_eq!(lease(&ledger).await.len(), 3);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_change_by_hand_moves_the_heads_from_any_search_path_and_never_under_an_old_snapshot() {
    let server = PostgresServer::shared().await;
    let (_, admin) = waiting(server, 2, 2).await;
    let old = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {DELIVER}");
    let refused = admin.batch_execute(&old).await.unwrap_err();
    assert!(format!("{refused:?}").contains("READ COMMITTED"), "{refused:?}");
    admin
        .batch_execute("ROLLBACK; SET search_path = ''")
        .await
        .unwrap();
    let qualified = DELIVER.replace("reward_outbox", "public.reward_outbox");
    admin.batch_execute(&qualified).await.unwrap();
    let heads = admin.query("SELECT FROM public.reward_outbox_head", &[]).await;
    assert!(heads.unwrap().is_empty());
}
