//! An operator resends a row that only seemed delivered, and discards one that blocks its player.

use serde_json::json;

use crate::claim::spellings::post;
use crate::frameworks::{Logged, eventually};
use crate::outside::{Mood, Outside};
use crate::program::run;
use crate::stores::on_each_store;
use crate::{done, refused};

const DELIVERED: &str = "delivered done";

fn publishing(store: &str, target: &Outside) -> Logged {
    Logged::start(store, &["--target", &format!("http://{}/items", target.address)])
}

#[tokio::test]
async fn a_delivered_row_is_resent_with_a_reason_even_after_pruning() {
    on_each_store(|store| {
        let target = Outside::start(Mood::Pretends);
        let ledger = publishing(store, &target);
        (1..=3).for_each(|player| ledger.claim(player, "daily"));
        assert_eq!(ledger.settled(), [DELIVERED; 3]);
        ledger.stop();
        let prune = || run(store, &["outbox", "prune", "--older-than", "0s"]);
        let resend = |id| run(store, &["outbox", "retry", id, "--reason", "never arrived"]);
        refused(&run(store, &["outbox", "retry", "1"]), "give --reason");
        done(&resend("1"), "pending");
        done(&prune(), "2 rows");
        done(&resend("3"), "pending");
        done(&run(store, &["audit"]), "2 deliveries open, 0 dead: no violation");

        target.be(Mood::Well);
        let ledger = publishing(store, &target);
        assert_eq!(ledger.settled(), [DELIVERED; 3]);
        let applied = Vec::from_iter(target.done(2).into_iter().map(|(key, (times, _))| (key, times)));
        assert_eq!(
            applied,
            [("grant/1/daily".into(), 1), ("grant/3/daily".into(), 1)]
        );
        ledger.reverse(1, "daily");
        assert_eq!(ledger.settled(), [DELIVERED; 4]);
        ledger.stop();
        refused(&resend("3"), "new reason");
        refused(
            &run(store, &["outbox", "retry", "1", "--reason", "again"]),
            "was reversed",
        );
        done(&prune(), "0 rows");
        done(&run(store, &["audit"]), "no violation");
        done(&run(store, &["export"]), "never arrived");
        done(&resend("4"), "reverse/1/daily pending");
    })
    .await;
}

#[tokio::test]
async fn a_forbidden_row_is_discarded_and_its_player_goes_on() {
    on_each_store(|store| {
        let target = Outside::start(Mood::ForbidsOne);
        let ledger = publishing(store, &target);
        ledger.claim(42, "forbidden");
        ledger.claim(42, "daily");
        ledger.rows(|rows| rows[0]["note"].as_str().unwrap().starts_with("status 403"));
        let reason = json!({ "reason": "the item was withdrawn" });
        // It is refused while the row is in flight.
        eventually(|| match post(&ledger.serving, "/v1/outbox/1/discard", &reason) {
            (200, _) => Ok(()),
            (_, problem) => Err(problem.to_string()),
        });
        assert_eq!(ledger.settled(), ["discarded not-done", DELIVERED]);
        ledger.stop();
        done(&run(store, &["audit"]), "no violation");
    })
    .await;
}

#[test]
fn requests_name_the_ledger_unless_a_header_file_names_another_agent() {
    let target = Outside::start(Mood::Well);
    let ledger = publishing("memory:", &target);
    ledger.claim(1, "daily");
    ledger.settled();
    assert_eq!(
        target.user_agent(),
        concat!("reward-ledger/", env!("CARGO_PKG_VERSION"))
    );

    let headers = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&headers, "User-Agent: rewards/7\n").unwrap();
    let (url, file) = (
        format!("http://{}/items", target.address),
        headers.path().to_str().unwrap(),
    );
    let options = [
        "--target",
        &url,
        "--target-header-file",
        file,
        "--target-concurrency",
        "1",
    ];
    let ledger = Logged::start("memory:", &options);
    ledger.claim(2, "daily");
    ledger.settled();
    assert_eq!(target.user_agent(), "rewards/7");
}

#[tokio::test]
async fn the_age_of_the_oldest_open_row_is_exported() {
    on_each_store(|store| {
        let age = |ledger: &Logged| -> u64 {
            eventually(|| {
                let (_, metrics) = ledger.serving.get("/metrics");
                let name = "reward_ledger_outbox_oldest_age_seconds ";
                let age = metrics
                    .lines()
                    .find_map(|line| line.strip_prefix(name)?.parse().ok());
                age.ok_or(metrics)
            })
        };
        let ledger = Logged::start(store, &[]);
        assert_eq!(age(&ledger), 0);
        ledger.claim(42, "daily");
        ledger.stop();
        let ledger = Logged::start(store, &[]);
        let waited = eventually(|| Some(age(&ledger)).filter(|age| *age > 0).ok_or_else(String::new));
        assert!(waited < 1_000, "it counts seconds since the claim: {waited}");
        let reason = json!({ "reason": "given by hand" });
        assert_eq!(post(&ledger.serving, "/v1/outbox/1/discard", &reason).0, 200);
        assert_eq!(age(&ledger), 0);
    })
    .await;
}
