//! Commands with a mistyped `--schema`.

use super::{PostgresServer, claim, fails, run, sql};
use crate::done;
use crate::payout::sheets::pay;

const ROWS: &str = "1,season-34,gold,500\nD5A3F0C19B7E2468,season-34,gold,500";
const REFUSAL: [&str; 2] = ["schema \"ledger\" has already granted", "--separate-ledger"];

async fn two_ledgers() -> String {
    let store = crate::ledger_in_own_schema().await;
    done(&run(&store, "migrate --outbox --schema legder"), "up to date");
    store
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paid_sheet_is_paid_in_another_schema_only_on_purpose() {
    let store = two_ledgers().await;
    done(&pay(&store, "--schema ledger", ROWS), "applied: 1000");
    fails(pay(&store, "--schema legder", ROWS), &REFUSAL);
    fails(pay(&store, "--schema legder --dry-run", ROWS), &REFUSAL);
    let new_rows = String::from_iter((2..4_200).map(|player| format!("{player},season-34,gold,1\n")));
    let edited = format!("{new_rows}d5a3f0c19b7e2468,season-34,gems,7");
    fails(pay(&store, "--schema legder", &edited), &["granted 1 of"]);

    done(
        &pay(&store, "--schema legder", "1,season-35,gold,5"),
        "applied: 5",
    );
    fails(pay(&store, "--schema legder", ROWS), &REFUSAL);
    done(
        &pay(&store, "--schema legder --separate-ledger", ROWS),
        "applied: 1000",
    );
    for options in ["--schema ledger", "--schema legder"] {
        done(&pay(&store, options, ROWS), "replayed: 1000");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_claim_or_void_names_the_ledger_that_has_the_grant() {
    let store = two_ledgers().await;
    let in_schema = |schema: &str, line: &str| run(&store, &format!("{line} --schema {schema}"));
    let bundle = format!("{} --also gems=5 --source-key order-1", claim(1));
    done(&in_schema("ledger", &bundle), "applied");
    fails(in_schema("legder", &bundle), &REFUSAL);

    done(&in_schema("legder", &claim(2)), "applied");
    for void in [
        "void 1 s34:player-1:Rank-3 --reason refund",
        "void --source-key order-1 --reason refund",
    ] {
        fails(in_schema("legder", void), &REFUSAL);
        assert_eq!(in_schema("ledger", void).code, Some(0));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unreadable_ledger_is_only_a_warning() {
    let server = PostgresServer::shared().await;
    let admin = crate::ledger_in_own_schema().await;
    let name = crate::database_name(&admin);
    let tenant = server.uri(name, name);
    sql(
        &admin,
        &format!("CREATE ROLE {name} LOGIN; GRANT CREATE ON DATABASE {name} TO {name}"),
    )
    .await;
    done(&pay(&admin, "--schema ledger", ROWS), "applied");
    let unchecked = "schema \"ledger\" could not be checked";
    done(&run(&tenant, "migrate --outbox --schema tenant"), "up to date");
    let exit = pay(&tenant, "--schema tenant", ROWS);
    done(&exit, "applied: 1000");
    assert!(exit.stderr.contains(unchecked), "{exit:#?}");
}
