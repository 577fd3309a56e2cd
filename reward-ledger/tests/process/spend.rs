//! `spend`, on each kind of store.

use serde_json::{Value, json};

use super::program::{Exit, Serving, run};
use super::{claim, done, refused};

const TICKET: &str = "42 support:ticket-7 --item gold --amount 100 --reason duplicate";

fn command(store: &str, line: &str) -> Exit {
    run(store, &Vec::from_iter(line.split(' ')))
}

fn spend(store: &str, arguments: &str) -> Exit {
    command(store, &format!("spend {arguments}"))
}

#[track_caller]
fn is_invalid(exit: &Exit, words: &str) {
    assert!(exit.code == Some(2) && exit.stderr.contains(words), "{exit:#?}");
}

/// Serves a new ledger that keeps balances, in which player 42 has 500 gold.
fn serve(store: &str, options: &[&str]) -> (Serving, String) {
    let serving = Serving::start_with(store, &[&["--keep-balances"], options].concat());
    let url = format!("http://{}", serving.address);
    done(&claim(&url, "102", "welcome", "500"), "applied");
    (serving, url)
}

fn check_spends(store: &str) {
    let taken = "100 gold spent by player 42 for support:ticket-7";
    done(
        &spend(store, TICKET),
        &format!("applied: {taken}\nbalance: 400 gold"),
    );
    done(&spend(store, TICKET), &format!("replayed: {taken}"));
    done(
        &spend(store, &TICKET.replace("duplicate", "reworded")),
        "replayed",
    );
    refused(&spend(store, &TICKET.replace("100", "101")), "refused: ");
    done(&command(store, "find --player 42"), "reason=duplicate");

    let next = TICKET.replace("ticket-7", "ticket-8");
    refused(&spend(store, &next.replace("100", "401")), "insufficient balance");
    refused(&spend(store, &format!("{next} --also gems=1")), "gems");
    let stale = format!("{next} --resource {} --fence-token 101", super::LOCK);
    refused(&spend(store, &stale), "102");
    is_invalid(&spend(store, &next.replace("100", "-100")), "amount");
    is_invalid(&spend(store, &format!("{next} --also gold=1")), "only once");
    is_invalid(&spend(store, &format!("{next} --fence-token 102")), "--resource");
    is_invalid(&spend(store, &next.replace("ticket-8", "ticket-")), "event id");
    done(
        &command(store, "totals 42"),
        "400 gold (500 granted, 0 reversed, 100 spent)",
    );

    done(
        &command(store, "void 42 support:ticket-7 --reason appeal"),
        "reversed",
    );
    refused(&spend(store, TICKET), "appeal");
    let result: Value = serde_json::from_str(&spend(store, &format!("{next} --json")).stdout).unwrap();
    assert_eq!(result["outcome"], "applied");
    assert_eq!(result["balances"], json!({ "gold": "400" }));
    done(&command(store, "audit"), "no violation");
}

fn check_spends_directly(store: &str) {
    let (serving, _) = serve(store, &[]);
    assert_eq!(serving.stop(), Some(0));
    check_spends(store);
}

#[test]
fn on_sled_an_amount_is_taken_once() {
    let dir = tempfile::tempdir().unwrap();
    check_spends_directly(&crate::sled_ledger(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_an_amount_is_taken_once() {
    check_spends_directly(&crate::postgres_ledger().await);
}

#[test]
fn on_a_service_an_amount_is_taken_once() {
    let (_serving, url) = serve("memory:", &["--allow-unfenced"]);
    check_spends(&url);
}

#[test]
fn a_service_needs_a_lease_by_default() {
    let (_serving, url) = serve("memory:", &[]);
    is_invalid(&spend(&url, TICKET), "fence lock");
    let fenced = format!("{TICKET} --resource {} --fence-token 103", super::LOCK);
    done(&spend(&url, &fenced), "balance: 400 gold");
}

#[test]
fn a_ledger_that_is_missing_or_has_no_balances_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let store = format!("sled:{}/ledger", dir.path().display());
    let missing = spend(&store, TICKET);
    assert!(
        missing.code == Some(1) && missing.stderr.contains("no ledger"),
        "{missing:#?}"
    );
    done(&command(&store, "create --outbox"), "created");
    done(&claim(&store, "102", "welcome", "500"), "applied");
    refused(&spend(&store, TICKET), "balances");
    done(
        &command(&store, "totals 42"),
        "500 gold (500 granted, 0 reversed)",
    );
}
