//! "Where did my gold go?"

use serde_json::{Value, json};

use super::december::on_each_december;
use super::{csv_rows, fails};
use crate::claim::spellings::post;
use crate::done;
use crate::program::{Serving, run};
use crate::reverse::{command, gold, on_each_backend};

const HISTORY: [&str; 11] = [
    "2026-01-05T12:00:00.000Z,reversal,buy:stripe:pi_ok,gems,-4,0,stripe:pi_ok,refund,",
    "2026-01-05T12:00:00.000Z,reversal,buy:stripe:pi_ok,gold,-700,-200,stripe:pi_ok,refund,",
    "2025-12-05T12:00:00.000Z,reversal,buy:stripe:pi_nov,gold,-1000,500,stripe:pi_nov,refund,",
    "2025-12-04T12:00:00.000Z,partial_refund,buy:stripe:pi_ok,gems,-1,4,stripe:pi_ok,goodwill,",
    "2025-12-04T12:00:00.000Z,partial_refund,buy:stripe:pi_ok,gold,-300,1500,stripe:pi_ok,goodwill,",
    "2025-12-03T12:00:00.000Z,spend,shop:1,gold,-300,1800,,,",
    "2025-12-03T12:00:00.000Z,spend,shop:1,sword,1,1,,,",
    "2025-12-02T12:00:00.000Z,grant,buy:stripe:pi_ok,gems,5,5,stripe:pi_ok,,",
    "2025-12-02T12:00:00.000Z,grant,buy:stripe:pi_ok,gold,1000,2100,stripe:pi_ok,,",
    "2025-11-30T12:00:00.000Z,grant,buy:stripe:pi_nov,gold,1000,1100,stripe:pi_nov,,",
    "2025-11-30T12:00:00.000Z,grant,welcome,gold,100,100,,,",
];

/// Pages of one entry, with a grant after each, give what one page gave before those grants.
fn pages_continue_their_balances(service: &Serving) {
    let page = |limit: u32, after: &Value| {
        let body = json!({ "player_id": "2", "limit": limit, "after": after });
        let (status, page) = post(service, "/v1/statements", &body);
        assert_eq!(status, 200, "{page}");
        page
    };
    let whole = page(500, &Value::Null);
    let (mut entries, mut after) = (Vec::new(), Value::Null);
    while entries.is_empty() || !after.is_null() {
        let mut next = page(1, &after);
        entries.push(next["entries"][0].take());
        after = next["next"].take();
        let event = format!("meanwhile:{}", entries.len());
        let grant =
            json!({ "player_id": "2", "reward_event_id": event, "items": { "gold": "9" }, "unfenced": true });
        assert_eq!(post(service, "/v1/grants", &grant).0, 201);
    }
    assert_eq!((entries.len(), &whole["entries"]), (11, &json!(entries)));
}

#[tokio::test]
async fn a_history_shows_each_operation_with_its_items_and_balances() {
    on_each_december(pages_continue_their_balances, |store| {
        let history = |options: &str| command(store, &format!("history 1 --csv{options}"));
        assert_eq!(csv_rows(&history("")), HISTORY);
        assert_eq!(csv_rows(&history(" --limit 1")), HISTORY[..2]);
        assert_eq!(csv_rows(&history(" --item sword")), HISTORY[5..7]);
        assert_eq!(csv_rows(&history(" --period 2025-12")), HISTORY[2..9]);
        done(
            &command(store, "history 1 --period 2025-12-03 --zone +09:00"),
            "2025-12-03T21:00:00.000+09:00  spend  shop:1  gold     -300     1800\n",
        );
        let newest = command(store, "history 1 --limit 1 --json");
        let newest: Value = serde_json::from_str(&newest.stdout).unwrap();
        assert_eq!(newest["items"], json!({ "gems": "-4", "gold": "-700" }));
        fails(&command(store, "history 9"), 0, "no entry of player 9");
        fails(&history(" --from-ms 1764460800"), 2, "seconds");
    })
    .await;
}

#[tokio::test]
async fn without_kept_balances_a_history_says_what_has_not_arrived() {
    on_each_backend(|run| {
        done(&run(&gold("1", "quest")), "applied");
        done(&run("history 1 --csv"), "Z,grant,quest,gold,500,,,,not applied\n");
    })
    .await;
}

#[test]
fn text_stays_text_in_a_terminal_and_in_a_spreadsheet() {
    let dir = tempfile::tempdir().unwrap();
    let store = crate::sled_ledger(dir.path());
    let claim = "claim --resource lock --fence-token 7 --player 1 --event =1+1 --attempt a --amount 5 \
         --source-key 2000000123456789 --item";
    let mut words = Vec::from_iter(claim.split(' '));
    words.extend(["@SUM(A1)\u{202e}", "--metadata", "reason=a;=cmd\u{2028}forged"]);
    let claimed = run(&store, &words);
    done(&claimed, r"5 @SUM(A1)\u{202e} to player 1");
    done(
        &command(&store, "history 1 --csv"),
        r"grant,'=1+1,'@SUM(A1)\u{202e},5,,'2000000123456789,a;'=cmd\u{2028}forged,",
    );
    for words in ["history 1", "get 1 =1+1", "find --player 1"] {
        done(&command(&store, words), r"a;=cmd\u{2028}forged");
    }
    let wide = gold("3", "pack") + " --also 보석=5";
    done(&command(&store, &wide), "applied");
    done(&command(&store, "history 3"), "pack   gold     500");
    done(&command(&store, "history 3"), "pack   보석       5");
    done(&command(&store, &gold("2", "dec-25")), "applied");
    done(&command(&store, "history 2 --csv"), ",grant,'dec-25,gold,500,");
    done(&command(&store, "totals 1"), r"5 @SUM(A1)\u{202e} (");
}
