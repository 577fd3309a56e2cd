//! Reversals have the requested effect, and a purchase pays once.

use serde_json::json;
use test_servers::sweep::sample;

use crate::claim::spellings::post;
use crate::program::{Exit, Serving, run};
use crate::stores::{Store, on_each_store};
use crate::{done, refused};

/// Runs a test on a service over each store, with a way to run commands through its URL.
pub(crate) async fn on_each_service(test: impl Fn(&Serving, &dyn Fn(&str) -> Exit)) {
    on_each_store(|store| through_service(store, &test)).await;
}

fn through_service(store: &str, test: impl Fn(&Serving, &dyn Fn(&str) -> Exit)) {
    let service = Serving::start(store);
    let url = format!("http://{}", service.address);
    test(&service, &|words| command(&url, words));
    done(&command(&url, "audit"), "no violation");
}

/// Runs commands on each store, directly and through a service. A sample uses each store and each route once.
pub(crate) async fn on_each_backend(test: impl Fn(&dyn Fn(&str) -> Exit)) {
    for (direct, served) in sample(
        1,
        [(Store::Sled, Store::Postgres), (Store::Postgres, Store::Sled)],
    ) {
        direct.run(|store| test(&|words| command(store, words))).await;
        served
            .run(|store| through_service(store, |_, run| test(run)))
            .await;
    }
}

pub(crate) fn command(store: &str, words: &str) -> Exit {
    run(store, &Vec::from_iter(words.split(' ')))
}

/// The command that claims 500 gold.
pub(crate) fn gold(player: &str, event: &str) -> String {
    format!(
        "claim --resource lock --fence-token 7 --player {player} --event {event} --attempt {player}/{event} \
         --item gold --amount 500"
    )
}

#[tokio::test]
async fn a_reversal_refuses_a_time_that_is_not_in_milliseconds() {
    on_each_backend(|run| {
        done(&run(&gold("1", "a")), "applied");
        for filter in [
            "--item gold --from-ms 1798000000",
            "--item gold --to-ms 1600000000000000",
            "--item gold --from-ms 1700000000001 --to-ms 1700000000000",
            "--from-ms 0",
        ] {
            let exit = run(&format!("reverse {filter} --reason bug"));
            assert_eq!(exit.code, Some(2), "{filter}: {exit:?}");
        }
        done(
            &run("reverse --from-ms 1700000000000 --reason bug"),
            "reversed: claim 1",
        );
    })
    .await;
}

#[tokio::test]
async fn a_reversal_changes_nothing_unless_the_expected_number_matches() {
    on_each_backend(|run| {
        for (player, event) in [("1", "s34:a"), ("2", "s34:a"), ("1", "s35:a")] {
            done(&run(&gold(player, event)), "applied");
        }
        for wrong in ["0", "1", "3", "3 --dry-run"] {
            let exit = run(&format!(
                "reverse --event-prefix s34: --reason bug --expect {wrong}"
            ));
            assert!(
                exit.code == Some(3) && exit.stderr.contains("2 claims match"),
                "{exit:?}"
            );
        }
        done(
            &run("reverse --event-prefix s34: --dry-run --expect 2"),
            "would-reverse: claim 2",
        );
        done(&run("audit"), "0 reversals");
        for outcome in ["\nreversed: claim 2", "already-reversed: claim 2"] {
            done(
                &run("reverse --event-prefix s34: --reason bug --expect 2"),
                outcome,
            );
        }
        done(&run("audit"), "2 reversals");
    })
    .await;
}

#[tokio::test]
async fn a_void_of_a_derived_id_leaves_the_bundle_untouched() {
    on_each_backend(|run| {
        done(&run(&(gold("42", "starter") + " --also gems=5")), "applied");
        refused(
            &run("void 42 starter#2 --reason refund"),
            "one item of the bundle starter",
        );
        done(&run("totals 42"), "500 gold (500 granted, 0 reversed)");

        done(&run("void 43 starter#2 --before-grant --reason refund"), "voided");
        refused(&run(&gold("43", "starter#2")), "voided");
        done(
            &run(&(gold("43", "starter") + " --also gems=5").replace("43/", "other/")),
            "applied",
        );
        done(&run("audit"), "0 reversals");

        done(&run(&(gold("44", "starter#2") + " --also gems=5")), "applied");
        done(&run("void 44 starter#2 --reason refund"), "reversed");
        done(&run("totals 44"), "0 gems (5 granted, 5 reversed)\n0 gold");
    })
    .await;
}

#[tokio::test]
async fn a_reversal_refuses_a_prefix_that_would_match_other_events() {
    on_each_backend(|run| {
        for event in ["season-3:rank-1", "season-34:rank-1"] {
            done(&run(&gold("42", event)), "applied");
        }
        for mode in ["--reason bug", "--dry-run"] {
            let exit = run(&format!("reverse --event-prefix season-3 {mode}"));
            assert!(
                exit.code == Some(2) && exit.stderr.contains("add the separator"),
                "{exit:?}"
            );
        }
        done(&run("find --event-prefix season-3"), "season-34");
        done(&run("reverse --event-prefix season-3: --reason bug"), "reversed");
        done(&run("totals 42"), "500 gold (1000 granted, 500 reversed)");
    })
    .await;
}

#[tokio::test]
async fn a_reversal_of_an_event_takes_its_whole_bundle() {
    on_each_backend(|run| {
        for player in ["1", "2", "3"] {
            done(&run(&(gold(player, "starter") + " --also gems=5")), "applied");
        }
        for event in ["starter", "starter#2"] {
            done(&run(&gold("4", event)), "applied");
        }
        done(
            &run("reverse --player 1 --event starter --reason bug"),
            "reversed",
        );
        done(
            &run("totals 1"),
            "0 gems (5 granted, 5 reversed)\n0 gold (500 granted, 500 reversed)",
        );
        done(
            &run("reverse --player 2 --event starter --item gold --reason bug --expect 1"),
            "reversed",
        );
        done(
            &run("totals 2"),
            "5 gems (5 granted, 0 reversed)\n0 gold (500 granted, 500 reversed)",
        );
        for _repeat in 0..2 {
            done(
                &run("reverse --event starter --reason bug --expect 7"),
                "reversed",
            );
        }
        done(&run("audit"), "7 reversals");
        done(&run("totals 4"), "500 gold (1000 granted, 500 reversed)");
    })
    .await;
}

#[tokio::test]
async fn a_reversal_names_what_it_leaves_of_a_bundle() {
    on_each_backend(|run| {
        done(
            &run(&(gold("42", "starter") + " --also gems=5 --also key=1")),
            "applied",
        );
        let left = |filter: &str| {
            let exit = run(&format!("reverse --player 42 {filter}"));
            let lines = exit
                .stdout
                .lines()
                .filter_map(|line| line.strip_prefix("left in bundle: "));
            Vec::from_iter(lines.map(|line| line.split(" to ").next().unwrap().to_owned()))
        };
        assert_eq!(left("--dry-run"), [""; 0]);
        assert_eq!(left("--event-prefix starter# --dry-run"), ["claim 1: 5 gems"]);
        assert_eq!(left("--event starter --dry-run"), [""; 0]);
        assert_eq!(
            left("--event starter#3 --dry-run"),
            ["claim 1: 5 gems", "claim 2: 500 gold"]
        );
        assert_eq!(
            left("--event starter --item gems --reason bug"),
            ["claim 2: 500 gold", "claim 3: 1 key"]
        );
        assert_eq!(left("--item key --reason bug --expect 1"), ["claim 2: 500 gold"]);
    })
    .await;
}

#[tokio::test]
async fn a_void_of_another_players_event_is_refused() {
    on_each_service(|_, run| {
        refused(
            &run("void 42 s34:player-43:pack --before-grant --reason refund"),
            "names player 43",
        );
    })
    .await;
}

#[tokio::test]
async fn a_source_key_with_source_once_pays_one_event() {
    on_each_service(|_, run| {
        let bundle =
            |event: &str| run(&(gold("42", event) + " --also gems=5 --source-key stripe:pi_3 --source-once"));
        done(&bundle("purchase:cs_3"), "applied");
        done(&bundle("purchase:cs_3"), "replayed");
        refused(&bundle("purchase:pi_3"), "under another event id");
    })
    .await;
}

#[tokio::test]
async fn a_void_of_a_source_key_reverses_its_grants_and_refuses_later_ones() {
    on_each_backend(|run| {
        for (event, more) in [
            ("pack", "--source-key a --source-once=false --also gems=5"),
            ("other", "--source-key b --also gems=5"),
            ("bonus", "--source-key a --source-once=false"),
        ] {
            done(&run(&format!("{} {more}", gold("42", event))), "applied");
        }
        for _repeat in 0..2 {
            done(
                &run("void --source-key a --reason refund"),
                "reversed: bonus of player 42",
            );
            done(&run("totals 42"), "5 gems (10 granted, 5 reversed)\n500 gold");
        }
        refused(&run(&(gold("42", "third") + " --source-key a")), "voided");
        done(&run("void --source-key b --reason refund"), "reversed: other#2");
        done(&run("audit"), "5 reversals");
        assert_eq!(run("void 42 --reason refund").code, Some(2));
        assert_eq!(run("void 42 pack --source-key a --reason refund").code, Some(2));
    })
    .await;
}

#[test]
fn a_void_with_a_total_takes_back_only_its_share() {
    for is_remote in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut store = crate::sled_ledger(dir.path());
        let service = Serving::start_with(&store, &["--keep-balances"]);
        match is_remote {
            true => store = format!("http://{}", service.address),
            false => assert_eq!(service.stop(), Some(0)),
        }
        let run = |words: &str| command(&store, words);
        let refund = |total: i64| {
            run(&format!(
                "void --source-key a --refunded {total} --price 10 --reason refund"
            ))
        };
        refused(&refund(3), "send the refund again after its grant");
        done(
            &run(&(gold("42", "pack") + " --source-key a --source-once")),
            "applied",
        );
        done(&refund(3), "applied: 3 of 10 for source key a\nbalance: 350 gold");
        done(&refund(3), "replayed");
        for words in [
            "--source-key a --refunded 3",
            "--source-key a --price 10",
            "--source-key a --refunded 11 --price 10",
            "--source-key a --refunded -1 --price 10",
            "42 pack --refunded 3 --price 10",
        ] {
            assert_eq!(
                run(&format!("void {words} --reason refund")).code,
                Some(2),
                "{words}"
            );
        }
        done(&run("find --source-key a"), "150 gold taken back from player 42");
        done(&run("totals 42"), "350 gold (500 granted, 150 reversed)");
        done(&refund(10), "balance: 0 gold");
        done(&run("audit"), "no violation");
    }
}

#[tokio::test]
async fn the_replay_of_a_reversed_claim_says_so() {
    on_each_backend(|run| {
        for (event, more) in [("single", ""), ("starter", " --also gems=5")] {
            done(&run(&(gold("42", event) + more)), "applied");
            done(
                &run("reverse --player 42 --item gold --reason refund"),
                "reversed",
            );
            let replay = run(&(gold("42", event) + more));
            done(&replay, "; reversed: refund");
            let reversed = replay.stdout.lines().filter(|line| line.contains("reversed"));
            assert!(reversed.eq(replay.stdout.lines().filter(|line| line.contains("500 gold"))));
        }
    })
    .await;
}

#[tokio::test]
async fn every_id_that_can_be_granted_works_through_a_url() {
    on_each_service(|service, run| {
        let events = [
            "-",
            ".",
            "..",
            "%2e",
            "a/../b",
            "a\\b",
            "a?b#c",
            "100%",
            "a+b;c&d=e",
            "void",
            "추석",
        ];
        for event in sample(4, events) {
            let words = gold("batch", event).replace("--event ", "--allow-random-event-id --event=");
            done(&run(&words), "applied");
            done(
                &run(&format!("get batch {event}")),
                &format!("for {event}; pending"),
            );
            done(&run(&format!("void batch {event} --reason refund")), "reversed: ");
            done(&run(&format!("find --event={event}")), "reversed: refund");
        }
        for (token, resource) in (1..).zip(["-", ".", "..", "ab", "a\tb", "a\nb"]) {
            let body = json!({
                "resource": resource, "fence_token": token, "player_id": token, "reward_event_id": "pack",
                "attempt_id": format!("{token}/pack"), "item": "gold", "amount": 500,
            });
            assert_eq!(post(service, "/v1/claims", &body).0, 201);
            done(&run(&format!("fence get {resource}")), &format!("{token}\n"));
            done(
                &run(&format!("fence reset {resource} --to 9 --reason test")),
                "9; reset",
            );
        }
        let start = json!({
            "order_id": "..", "attempt_id": ".", "resource": "r", "fence_token": 1, "amount": 9,
            "gateway": { "name": "a", "key_lifetime_ms": "86400000" },
        });
        assert_eq!(post(service, "/v1/payments", &start).0, 201);
        let report = json!({ "result": "approved", "fence_token": 1, "reference": "ch_1", "amount": 9 });
        assert_eq!(
            post(
                service,
                "/v1/payments/-/-/report?order_id=..&attempt_id=.",
                &report
            )
            .0,
            200
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_export_keeps_source_once_and_voided_source_keys() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("export").display().to_string();
    let (copy, longest) = (crate::database().await, "k".repeat(512));
    let from = crate::sled_ledger(&dir.path().join("from"));
    done(
        &command(&from, &(gold("42", "cs") + " --source-key paid --source-once")),
        "applied",
    );
    for target in [
        "-1 pack",
        "0 pack",
        "0 zebra",
        "--source-key refunded",
        &format!("--source-key {longest}"),
    ] {
        done(
            &command(&from, &format!("void {target} --before-grant --reason refund")),
            "voided",
        );
    }
    let back = format!("sled:{}/back", dir.path().display());
    for (from, to) in [(&from, &copy), (&copy, &back)] {
        std::fs::write(&file, run(from, &["export"]).stdout).unwrap();
        done(&run(to, &["import", "--from", &file]), "8 rows");
        refused(
            &command(to, &(gold("42", "pi") + " --source-key paid")),
            "another event id",
        );
        refused(
            &command(to, &(gold("43", "pi") + " --source-key " + &longest)),
            "voided",
        );
    }
}
