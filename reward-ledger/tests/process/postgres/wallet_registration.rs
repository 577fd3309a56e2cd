//! The registered wallet function is found in a copy and in another schema, and is missed when it is gone.

use super::restores::shell;
use super::shop::{GOLD, WALLET, shop};
use super::{PostgresServer, claim, empty_database, run, sql};
use crate::done;
use crate::migrate::options::assert_problem;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_check_reports_a_missing_wallet_function() {
    let store = shop(0).await;
    done(&run(&store, "migrate --check"), "up to date");
    sql(&store, "DROP FUNCTION credit CASCADE").await;
    assert_problem(&store, "public.credit");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_schema_only_copy_credits_its_wallet() {
    let (server, store) = (PostgresServer::shared().await, shop(3).await);
    let name = empty_database(server).await;
    let copy = server.uri("postgres", &name);
    let script = format!("pg_dump --schema-only '{store}' | psql -X1 -v ON_ERROR_STOP=1 -f - '{copy}'");
    shell(server, &name, &std::env::temp_dir(), &script).await;
    done(&run(&copy, "migrate"), "up to date");
    done(&run(&copy, &claim(1)), "applied");
    assert_eq!(sql(&copy, GOLD).await, ["500"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_schemas_ledger_uses_its_own_wallet() {
    let store = shop(3).await;
    done(&run(&store, "migrate --schema world2"), "up to date");
    sql(&store, &format!("SET search_path = world2; {WALLET}")).await;
    let scratch = tempfile::tempdir().unwrap();
    let sheet = scratch.path().join("payout.csv");
    let rows = "1,spring,gold,70\n2,spring,gold,30\n";
    std::fs::write(&sheet, format!("player_id,reward_event_id,item,amount\n{rows}")).unwrap();
    let stated = crate::payout::sheets::stated(rows);
    let payout = format!(
        "payout {} --resource season --fence-token 1 {stated}",
        sheet.display()
    );
    for (line, gold) in [
        (payout.as_str(), "100"),
        ("void 2 spring --reason mistake", "70"),
        ("audit --wallet wallet", "70"),
    ] {
        done(&run(&store, &format!("{line} --schema world2")), "");
        assert_eq!(sql(&store, GOLD).await, ["1500"], "{line}");
        assert_eq!(
            sql(&store, "SELECT sum(balance) FROM world2.wallet").await,
            [gold],
            "{line}"
        );
    }
}
