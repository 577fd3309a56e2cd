//! Commands that only read leave an older ledger to the older service.

use super::migrate::{DUMP_0_2_0, DUMP_0_3_0, DUMP_0_4_0};
use super::{PostgresServer, empty_database, fails, run, sql};
use crate::done;
use crate::sql_files::read;

const VERSION: &str = "SELECT max(version) FROM reward_migration";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn reads_do_not_upgrade_a_ledger() {
    let server = PostgresServer::shared().await;
    let sheet = tempfile::NamedTempFile::new().unwrap();
    let rows =
        "player_id,reward_event_id,item,amount\n42,s34:player-42:Rank-1,gold,500\n42,unpaid,gold,321\n";
    std::fs::write(&sheet, rows).unwrap();
    let preview = format!("payout --dry-run {}", sheet.path().display());
    let reads = [
        ("totals 42", "gold"),
        ("audit", "no violation"),
        ("export", "s34:player-42:Rank-1"),
        (&preview, "321"),
        ("get 42 pack", "gold"),
        ("find --player 42", "pack"),
        ("reverse --event pack --reason test --dry-run", "500"),
        ("settings", "player_id_type = auto"),
        ("payments", "pay-2"),
        ("fence get lock:42", "7"),
        ("outbox list --all", "grant/42/"),
    ];
    for (dump, version) in [(DUMP_0_2_0, "7"), (DUMP_0_3_0, "9"), (DUMP_0_4_0, "12")] {
        let name = empty_database(server).await;
        let (owner, reader) = (server.uri("postgres", &name), server.uri(&name, &name));
        sql(&owner, &format!("CREATE ROLE {name} LOGIN; {}", read(dump))).await;
        for (line, expected) in reads {
            done(&run(&owner, line), expected);
            assert_eq!(sql(&owner, VERSION).await, [version], "{line}");
        }
        fails(run(&owner, "audit --wallet wallet"), &["reward-ledger migrate"]);
        super::apply_remedy(&owner, &fails(run(&reader, "audit"), &["GRANT SELECT"])).await;
        done(&run(&reader, "audit"), "no violation");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_read_says_that_it_upgrades_a_ledger_older_than_0_2_0() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(&owner, &read("tests/data/migration-5/postgres.sql")).await;
    let export = run(&owner, "export");
    done(&export, "receipt");
    assert!(export.stderr.contains("upgrading the ledger"), "{export:#?}");
    done(&run(&owner, "migrate --check"), "up to date");
}
