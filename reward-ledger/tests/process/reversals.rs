//! Taking money back does what was said, and one purchase pays once.

use serde_json::{Value, json};

use crate::program::{Exit, Serving, run};
use crate::spellings::{claim, on_each_store, post};
use crate::{done, refused};

/// Runs a test on a service over each store, with a way to run commands through its URL.
async fn on_each_service(test: impl Fn(&Serving, &dyn Fn(&str) -> Exit)) {
    on_each_store(|store| {
        let service = Serving::start(store);
        let url = format!("http://{}", service.address);
        test(&service, &|words| command(&url, words));
        done(&command(&url, "audit"), "no violation");
    })
    .await;
}

/// Runs commands on each store, directly and through a service.
async fn on_each_backend(test: impl Fn(&dyn Fn(&str) -> Exit)) {
    on_each_store(|store| test(&|words| command(store, words))).await;
    on_each_service(|_, run| test(run)).await;
}

fn command(store: &str, words: &str) -> Exit {
    run(store, &Vec::from_iter(words.split(' ')))
}

/// The command that claims 500 gold.
fn gold(player: &str, event: &str) -> String {
    format!(
        "claim --resource lock --fence-token 7 --player {player} --event {event} --attempt {player}/{event} \
         --item gold --amount 500"
    )
}

fn purchase(player: i64, event: &str, more: &Value) -> Value {
    let mut body = json!({
        "resource": "lock", "fence_token": 7, "player_id": player, "reward_event_id": event,
        "attempt_id": format!("{player}/{event}"),
    });
    if more.get("items").is_none() {
        (body["item"], body["amount"]) = (json!("gold"), json!(500));
    }
    body.as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    body
}

fn starter() -> Value {
    json!({ "items": [{ "item": "gems", "amount": 5 }, { "item": "gold", "amount": 500 }] })
}

#[tokio::test]
async fn no_null_or_unusable_value_widens_a_reversal() {
    on_each_service(|service, run| {
        assert_eq!(claim(service, 1, "s34:a").0, 201);
        let reverse = |path: &str, filter: Value| post(service, path, &json!({ "filter": filter, "reason": "bug" }));
        let fields = "player_id reward_event_id reward_event_prefix item source_key resource resource_hex fence_token \
                      from_ms to_ms";
        let nulls = fields.split(' ').map(|field| (field, Value::Null));
        let empty = fields.split(' ').filter(|field| *field != "item").map(|field| (field, json!("")));
        let times = [
            ("from_ms", json!(1_798_000_000_u64)),
            ("from_ms", json!(202_612_270_600_u64)),
            ("to_ms", json!(1_798_000_000_u64)),
            ("to_ms", json!(20_200_101_000_000_u64)),
            ("to_ms", json!(1_600_000_000_000_000_u64)),
        ];
        for (field, value) in nulls.chain(empty).chain(times) {
            let mut filter = json!({ "reward_event_prefix": "s34:", "item": "gold" });
            filter[field] = value;
            let (status, problem) = reverse("/v1/reversals", filter.clone());
            assert_eq!((status, &problem["field"]), (400, &json!(format!("filter.{field}"))), "{filter}");
        }
        for filter in [json!({ "from_ms": 0 }), json!({ "to_ms": u64::MAX.to_string() }), Value::Null] {
            assert_eq!(reverse("/v1/reversals", filter).0, 400);
        }
        assert_eq!(reverse("/v1/reversals?dry_run=true", json!({ "item": "gold" })).0, 400);
        for route in ["reversal?dry_run=true", "reversal?amount=1", "void?dry_run=true", "void?item=gems"] {
            let path = format!("/v1/claims/1/s34:a/{route}");
            assert_eq!(post(service, &path, &json!({ "reason": "bug" })).0, 400, "{route}");
        }
        let unset = json!({ "filter": { "item": "gold" }, "reason": "bug", "expect": null });
        assert_eq!(post(service, "/v1/reversals", &unset).0, 400);
        done(&run("totals 1"), "0 reversed");
        let open_ended = json!({ "item": "gold", "from_ms": 0, "to_ms": i64::MAX.to_string() });
        assert_eq!(reverse("/v1/reversals", open_ended).1["claims"][0]["outcome"], "reversed");
    })
    .await;
}

#[tokio::test]
async fn the_reversal_of_an_older_command_line_is_accepted_with_its_nulls() {
    on_each_service(|service, run| {
        assert_eq!((claim(service, 1, "s34:a").0, claim(service, 2, "s34:a").0), (201, 201));
        let older = json!({
            "after": null, "dry_run": false, "reason": "bug",
            "filter": {
                "fence_token": null, "from_ms": null, "item": null, "player_id": "1", "resource": null,
                "resource_hex": null, "reward_event_id": null, "reward_event_prefix": null, "source_key": null,
                "to_ms": null,
            },
        });
        let status = |headers: &str, body: &Value| {
            service.ask("POST", "/v1/reversals", headers, &body.to_string()).unwrap().0
        };
        assert_eq!(status("user-agent: Java-http-client/21\r\n", &older), 400);
        for (object, field) in [("", "after"), ("", "dry_run"), ("/filter", "item")] {
            let mut body = older.clone();
            body.pointer_mut(object).unwrap().as_object_mut().unwrap().remove(field);
            assert_eq!(status("", &body), 400, "without {field}");
        }
        for (field, value) in [("player_id", Value::Null), ("from_ms", json!("1798000000"))] {
            let mut body = older.clone();
            body["filter"][field] = value;
            assert_eq!(status("", &body), 400, "{body}");
        }
        done(&run("audit"), "0 reversals");
        assert_eq!(status("", &older), 200);
        done(&run("totals 1"), "500 reversed");
        done(&run("totals 2"), " 0 reversed");
    })
    .await;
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

        done(&run("void 43 starter#2 --reason refund"), "voided");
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
        assert_eq!(
            left("--event starter --reason bug"),
            ["claim 2: 500 gold", "claim 3: 1 key"]
        );
        assert_eq!(left("--item key --reason bug --expect 1"), ["claim 2: 500 gold"]);
    })
    .await;
    on_each_service(|service, _| {
        assert_eq!(
            post(service, "/v1/bundles", &purchase(42, "starter", &starter())).0,
            201
        );
        let (status, result) = post(
            service,
            "/v1/claims/42/starter/reversal",
            &json!({ "reason": "bug" }),
        );
        assert_eq!(
            (status, &result["left_in_bundle"][0]["item"]),
            (201, &json!("gold"))
        );
    })
    .await;
}

#[tokio::test]
async fn voids_and_reversals_check_ids_as_claims_do() {
    on_each_service(|service, run| {
        let reason = json!({ "reason": "refund" });
        for event in ["s34:player-43:pack", "S34:Player-43:pack"] {
            let (status, problem) = post(service, &format!("/v1/claims/42/{event}/void"), &reason);
            assert_eq!((status, &problem["field"]), (400, &json!("player_id")));
        }
        refused(
            &run("void 42 s34:player-43:pack --reason refund"),
            "names player 43",
        );
        assert_eq!(claim(service, 42, "s34:player-42:Pack").0, 201);
        assert_eq!(
            post(service, "/v1/claims/42/s34:player-42:pack/reversal", &reason).0,
            201
        );
    })
    .await;
}

#[tokio::test]
async fn a_source_key_with_source_once_pays_one_event() {
    on_each_service(|service, run| {
        let buy = |event: &str, key: &str, once: Value| {
            let (status, body) = post(
                service,
                "/v1/claims",
                &purchase(42, event, &json!({ "source_key": key, "source_once": once })),
            );
            assert!(status != 422 || body["subject"] == "source_key", "{body}");
            status
        };
        assert_eq!(buy("purchase:cs_1", "stripe:pi_1", json!(true)), 201);
        assert_eq!(buy("purchase:cs_1", "stripe:pi_1", json!(true)), 200);
        assert_eq!(buy("purchase:pi_1", "stripe:pi_1", json!(true)), 422);
        assert_eq!(buy("purchase:pi_1", "stripe:pi_1", Value::Null), 422);
        assert_eq!(buy("purchase:cs_1#2", "stripe:pi_1", json!(true)), 422);
        done(&run("void 42 purchase:cs_1 --reason refund"), "reversed");
        assert_eq!(buy("purchase:again", "stripe:pi_1", json!(true)), 422);

        assert_eq!(buy("purchase:cs_2", "stripe:pi_2", json!(false)), 201);
        assert_eq!(buy("purchase:pi_2", "stripe:pi_2", json!(true)), 422);
        assert_eq!(buy("bonus:cs_2", "stripe:pi_2", Value::Null), 201);

        let bundle =
            |event: &str| run(&(gold("42", event) + " --also gems=5 --source-key stripe:pi_3 --source-once"));
        done(&bundle("purchase:cs_3"), "applied");
        done(&bundle("purchase:cs_3"), "replayed");
        refused(&bundle("purchase:pi_3"), "under another event id");
        let (status, problem) = post(
            service,
            "/v1/claims",
            &purchase(42, "keyless", &json!({ "source_once": true })),
        );
        assert_eq!((status, &problem["field"]), (400, &json!("source_key")));
    })
    .await;
}

#[tokio::test]
async fn a_void_of_a_source_key_works_before_and_after_the_grant() {
    on_each_service(|service, _| {
        let void = |key: &str| {
            post(
                service,
                "/v1/voids",
                &json!({ "source_key": key, "reason": "refund" }),
            )
        };
        let (status, first) = void("early");
        assert_eq!((status, &first["outcome"]), (200, &json!("voided")));
        let (_, again) = void("early");
        assert_eq!(
            (&again["outcome"], &again["void"]),
            (&json!("already-voided"), &first["void"])
        );
        let (status, problem) = post(
            service,
            "/v1/claims",
            &purchase(7, "pack", &json!({ "source_key": "early" })),
        );
        assert_eq!((status, &problem["void"]["reason"]), (422, &json!("refund")));
        for key in ["", "padded "] {
            assert_eq!(void(key).1["field"], "source_key");
        }
    })
    .await;
    on_each_backend(|run| {
        for (event, more) in [
            ("pack", "--source-key a --also gems=5"),
            ("other", "--source-key b --source-once --also gems=5"),
            ("bonus", "--source-key a"),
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

#[tokio::test]
async fn the_replay_of_a_reversed_claim_says_so() {
    on_each_service(|service, _| {
        let (body, reason) = (purchase(42, "pack", &json!({})), json!({ "reason": "refund" }));
        let (_, receipt) = post(service, "/v1/claims", &body);
        assert_eq!(post(service, "/v1/claims", &body), (200, receipt.clone()));
        let (_, reversal) = post(service, "/v1/claims/42/pack/reversal", &reason);
        let mut expected = receipt.clone();
        expected["reversal"] = reversal.clone();
        assert_eq!(post(service, "/v1/claims", &body), (200, expected.clone()));
        for dry_run in [false, true] {
            let batch = json!({ "mode": "each", "claims": [body], "dry_run": dry_run });
            let result = json!({ "outcome": "replayed", "receipt": receipt, "reversal": reversal });
            assert_eq!(post(service, "/v1/claims/batch", &batch).1["results"][0], result);
        }
        let (_, report) = post(service, "/v1/audit", &json!({ "books": [expected] }));
        assert_eq!(
            (&report["clean"], &report["receipts"]),
            (&json!(true), &json!("1"))
        );
    })
    .await;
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
        for event in events {
            let words = gold("batch", event).replace("--event ", "--event=");
            done(&run(&words), "applied");
            done(
                &run(&format!("get batch {event}")),
                &format!("for {event}; pending"),
            );
            done(&run(&format!("void batch {event} --reason refund")), "reversed: ");
            done(&run(&format!("find --event={event}")), "reversed: refund");
        }
        for (token, resource) in (1..).zip(["-", ".", "..", "ab", "a\tb", "a\nb"]) {
            let body = purchase(
                token,
                "pack",
                &json!({ "resource": resource, "fence_token": token }),
            );
            assert_eq!(post(service, "/v1/claims", &body).0, 201);
            done(&run(&format!("fence get {resource}")), &format!("{token}\n"));
            done(
                &run(&format!("fence reset {resource} --to 9 --reason test")),
                "9; reset",
            );
        }
        let start =
            json!({ "order_id": "..", "attempt_id": ".", "resource": "r", "fence_token": 1, "amount": 9 });
        assert_eq!(post(service, "/v1/payments", &start).0, 201);
        let report = json!({ "result": "approved", "fence_token": 1 });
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
    let from = format!("sled:{}/from", dir.path().display());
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
            &command(&from, &format!("void {target} --reason refund")),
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
