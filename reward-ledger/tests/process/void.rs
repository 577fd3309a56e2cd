//! `void` refuses a mistyped id, and prints what it took back.

use serde_json::{Value, json};

use crate::program::{Exit, Serving};
use crate::reverse::{command, gold, on_each_backend};
use crate::stores::on_each_store;
use crate::{done, refused};

const NOTHING: &str = "this call took back nothing";

/// Runs a test on each store with kept balances, first through a service, and then directly for another player.
pub(crate) async fn with_balances(test: impl Fn(&str, &dyn Fn(&str) -> Exit)) {
    on_each_store(|store| {
        let service = Serving::start_with(store, &["--keep-balances", "--allow-unfenced"]);
        let url = format!("http://{}", service.address);
        test("1", &|words| command(&url, words));
        assert_eq!(service.stop(), Some(0));
        test("2", &|words| command(store, words));
        done(&command(store, "audit"), "no violation");
    })
    .await;
}

#[tokio::test]
async fn an_id_that_paid_nothing_is_voided_only_on_purpose() {
    on_each_backend(|run| {
        done(&run(&(gold("42", "pack") + " --source-key pi_0")), "applied");
        for id in [
            "--source-key pi_O",
            "--source-key pi_O --refunded 9 --price 9",
            "42 pakc",
            "24 pack",
        ] {
            refused(&run(&format!("void {id} --reason refund")), "--before-grant");
        }
        done(&run(&(gold("42", "pakc") + " --source-key pi_O")), "applied");
        done(&run("totals 42"), "1000 gold (1000 granted, 0 reversed)");

        for id in ["--source-key pi_1", "42 early"] {
            for outcome in ["voided: ", "already-voided: "] {
                let exit = run(&format!("void {id} --before-grant --reason refund"));
                done(&exit, NOTHING);
                assert!(exit.stdout.starts_with(outcome), "{exit:?}");
            }
        }
        refused(&run(&(gold("42", "late") + " --source-key pi_1")), "voided");
        refused(&run(&gold("42", "early")), "voided");

        let of_event = "voided before any grant: early of player 42; reason: refund";
        refused(&run("get 42 early"), of_event);
        done(&run("find --player 42 --event early"), of_event);
        let of_key = "voided before any grant: source key pi_1; reason: refund";
        done(&run("find --source-key pi_1"), of_key);
        assert!(run("get 42 late").stderr.contains("find --source-key"));
        let as_json = run("find --source-key pi_1 --json");
        assert!(
            as_json.stdout.is_empty() && as_json.stderr.contains(of_key),
            "{as_json:?}"
        );
        for other in [
            "--source-key pi_2",
            "--source-key pi_0 --item gems",
            "--player 42 --event pack --item gems",
        ] {
            assert_eq!(run(&format!("find {other}")).stdout, "");
        }
    })
    .await;
}

#[tokio::test]
async fn a_void_of_a_purchase_that_was_granted_again_is_refused_and_names_the_later_key() {
    with_balances(|player, run| {
        let key = format!("pi_{player}");
        let void = |more: &str| run(&format!("void --source-key {key}{more} --reason refund"));
        let taken = format!("took back: 500 gold from player {player}");
        done(
            &run(&format!("{} --source-key {key}", gold(player, "pack"))),
            "applied",
        );
        done(&void(""), &taken);
        done(&void(""), &format!("already-reversed: source key {key}"));
        done(
            &run(&format!("{} --source-key {key}:v2", gold(player, "pack:v2"))),
            "applied",
        );

        for more in ["", " --refunded 3 --price 10", " --before-grant"] {
            let stale = void(more);
            refused(&stale, &format!("granted again as {key}:v2,"));
            refused(&stale, "otherwise nothing is left to do");
        }
        done(
            &run(&format!("totals {player}")),
            "500 gold (1000 granted, 500 reversed)",
        );
        done(&run(&format!("find --player {player}")), &format!("{key}:v2"));
        done(&void(":v2"), &taken);
        done(&void(""), NOTHING);

        let third = format!("{} --source-key {key}:v3", gold(player, "pack:v3"));
        done(&run(&third), "applied");
        for earlier in ["", ":v2"] {
            refused(&void(earlier), &format!("granted again as {key}:v3,"));
        }
    })
    .await;
}

#[tokio::test]
async fn a_void_counts_only_what_earlier_calls_have_left() {
    with_balances(|player, run| {
        let taken = |id: &str| {
            let exit = run(&format!("void {id} --reason refund --json"));
            done(&exit, "");
            exit.stdout.parse::<Value>().unwrap()["taken_back"].take()
        };
        let key = format!("--source-key pi_{player}");
        let purchase = gold(player, "pack") + " --also gems=5 --also key=1 --source-once";
        done(&run(&format!("{purchase} {key}")), "applied");
        done(
            &run(&format!("reverse --player {player} --item key --reason refund")),
            "reversed",
        );
        let share = format!("{key} --refunded 3 --price 10");
        assert_eq!(taken(&share), json!({ "gems": "1", "gold": "150" }));
        assert_eq!(taken(&share), json!({}));

        let spend = format!("spend {player} fee --item gold --amount 20 --reason fee");
        done(&run(&spend), "balance: 330 gold");
        let returned = format!("gave back: 20 gold to player {player}");
        done(&run(&format!("void {player} fee --reason mistake")), &returned);

        assert_eq!(
            taken(&format!("{player} pack")),
            json!({ "gems": "4", "gold": "350" })
        );
        assert_eq!(taken(&key), json!({}));
        done(&run(&format!("totals {player}")), "\n0 gold");
    })
    .await;
}

#[tokio::test]
async fn a_void_that_a_restore_has_lost_is_repeated_before_the_grant() {
    on_each_store(|restored| {
        let dir = tempfile::tempdir().unwrap();
        let live = crate::sled_ledger(&dir.path().join("live"));
        let backup = dir.path().join("backup").display().to_string();
        done(&command(&live, &gold("42", "gift")), "applied");
        done(&command(&live, &format!("export --to {backup}")), "");
        let (purchase, refund) = (
            gold("42", "pack") + " --source-key pi_1",
            "void --source-key pi_1 --reason refund",
        );
        done(&command(&live, &purchase), "applied");
        done(
            &command(&live, refund),
            "500 gold from player 42, once the outbox delivers it",
        );

        let run = |words: &str| command(restored, words);
        done(&run(&format!("import --from {backup}")), "rows imported");
        refused(&run(refund), "--before-grant");
        done(&run(&format!("{refund} --before-grant")), "voided");
        refused(&run(&purchase), "voided");
        done(&run("totals 42"), "500 gold (500 granted, 0 reversed)");
    })
    .await;
}
