//! Only `migrate` upgrades an older ledger. Other commands refuse it.

use reward_ledger::testing::server::PostgresServer;
use reward_ledger::{Ledger, OpenPostgresError};
use test_servers::sweep::sample;

use super::options::{DUMP_0_2_0, DUMP_0_3_0, DUMP_0_4_0};
use crate::done;
use crate::postgres::{claim, empty_database, fails, run, sql};
use crate::sql_files::read_dump;

const VERSION: &str = "SELECT max(version) FROM reward_migration";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn reads_refuse_an_older_ledger_until_it_is_migrated() {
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
        ("history 42", "pack"),
        ("reverse --event pack --reason test --dry-run", "500"),
        ("settings", "player_id_type = auto"),
        ("payments", "pay-2"),
        ("fence get lock:42", "7"),
        ("outbox list --all", "grant/42/"),
    ];
    for dump in sample(1, [DUMP_0_2_0, DUMP_0_3_0, DUMP_0_4_0, "0.10.0/postgres"]) {
        let name = empty_database(server).await;
        let (owner, reader) = (server.uri("postgres", &name), server.uri(&name, &name));
        sql(&owner, &format!("CREATE ROLE {name} LOGIN; {}", read_dump(dump))).await;
        let version = sql(&owner, VERSION).await;
        for (line, _) in reads {
            fails(
                run(&owner, line),
                &["older than this program", "reward-ledger migrate"],
            );
        }
        fails(run(&reader, "audit"), &["reward-ledger migrate"]);
        assert_eq!(sql(&owner, VERSION).await, version);

        done(&run(&owner, "migrate"), "up to date");
        for (line, expected) in reads {
            done(&run(&owner, line), expected);
        }
        crate::postgres::apply_remedy(&owner, &fails(run(&reader, "audit"), &["GRANT SELECT"])).await;
        done(&run(&reader, "audit"), "no violation");
        done(&run(&reader, "history 42"), "pack");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn writers_refuse_an_older_ledger_until_it_is_migrated() {
    let server = PostgresServer::shared().await;
    let owner = server.uri("postgres", &empty_database(server).await);
    sql(&owner, &read_dump(DUMP_0_4_0)).await;
    let import = format!(
        "import --from {}/tests/data/0.4.0/postgres.jsonl",
        env!("CARGO_MANIFEST_DIR")
    );
    for line in [claim(101).as_str(), &import, "serve --listen 127.0.0.1:0"] {
        fails(
            run(&owner, line),
            &["older than this program", "reward-ledger migrate"],
        );
    }
    let opened = Ledger::on_postgres(&owner).await;
    assert!(
        matches!(opened, Err(OpenPostgresError::Older { pending: 13 })),
        "{opened:?}"
    );
    assert_eq!(sql(&owner, VERSION).await, ["12"]);
    done(&run(&owner, "migrate"), "up to date");
    done(&run(&owner, &claim(101)), "applied");
}
