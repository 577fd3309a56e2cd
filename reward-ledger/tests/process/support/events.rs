//! Each command shows an event with all of its items, and `reverse` what it took.

use serde_json::{Value, json};

use super::fails;
use crate::done;
use crate::payout::sheets::{on_stores_and_service, with_file};
use crate::reverse::{gold, on_each_backend};
use crate::void::with_balances;

#[tokio::test]
async fn get_and_find_show_every_item_of_a_bundle() {
    on_each_backend(|run| {
        done(&run(&(gold("1", "pack") + " --also gems=5")), "applied");
        for words in ["get 1 pack", "find --event pack", "find --player 1 --event pack"] {
            let exit = run(words);
            done(&exit, "5 gems");
            done(&exit, "500 gold");
            done(&exit, "; recorded at 20");
        }
        let exit = run("find --event pack --item gold --from 2020-01 --to 2200-01");
        done(&exit, "500 gold");
        done(&exit, "\n  with claim 1: 5 gems");
        assert_eq!(run("find --item gold --json").stdout.lines().count(), 1);
        let record: Value = serde_json::from_str(&run("get 1 pack --json").stdout).unwrap();
        assert_eq!(record["related"][0]["receipt"]["item"], "gold", "{record}");
        fails(&run("find --from-ms 1764460800"), 2, "seconds");
    })
    .await;
}

#[tokio::test]
async fn an_expected_reward_may_be_any_item_of_a_bundle() {
    on_stores_and_service(|store| {
        done(&crate::reverse::command(store, &(gold("1", "pack") + " --also gems=5")), "applied");
        let audit = |lines: &[Value]| {
            let lines = Vec::from_iter(lines.iter().map(Value::to_string));
            with_file(store, "audit --expected", &lines.join("\n"))
        };
        let item = |item, amount| json!({ "player_id": "1", "reward_event_id": "pack", "item": item, "amount": amount });
        let any = |amount| json!({ "reward_event_id": "pack", "amount": amount });
        let numbered = json!({ "player_id": "1", "reward_event_id": "pack#2", "item": "gold", "amount": 500 });
        for lines in [
            &[item("gold", 500)][..],
            &[item("gold", 500), item("gems", 5)],
            &[item("gems", 5), numbered],
            &[any(500)],
        ] {
            done(&audit(lines), "no violation");
        }
        for line in [item("gold", 5), item("sword", 500), any(50)] {
            let exit = audit(&[line]);
            assert!(exit.code == Some(4) && exit.stdout.contains(": 1 violation"), "{exit:#?}");
        }
    })
    .await;
}

#[tokio::test]
async fn reverse_reports_the_rest_of_a_purchase_and_the_debt() {
    with_balances(|player, run| {
        done(
            &run(&format!(
                "{} --also gems=10 --source-key pi_{player}",
                gold(player, "pack")
            )),
            "applied",
        );
        let part = format!("void --source-key pi_{player} --refunded 3 --price 10 --reason goodwill");
        done(&run(&part), "took back: 150 gold");
        done(
            &run(&format!(
                "spend {player} shop --item gold --amount 300 --reason sword"
            )),
            "applied",
        );
        for (option, outcome, debt) in [
            ("--dry-run", "would-reverse", "would be in debt"),
            ("--reason fraud", "reversed", "in debt"),
            ("--reason fraud", "already-reversed", "in debt"),
        ] {
            let exit = run(&format!(
                "reverse --player {player} --event pack --item gold {option}"
            ));
            done(&exit, "only the 350 that partial refunds had left");
            fails(&exit, 0, "total left in bundle: 7 gems");
            fails(&exit, 0, &format!("total {outcome}: 350 gold in 1 claim"));
            fails(&exit, 0, &format!("\n{debt}: player {player} with -300 gold"));
        }
    })
    .await;
}
