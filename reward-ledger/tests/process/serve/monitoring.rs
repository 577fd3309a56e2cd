//! What operators see of abandoned payments, stale claims and claim latency.

use reward_ledger::testing::server::execute;

use crate::program::{Serving, run};
use crate::{body, done};

pub(crate) fn metric(service: &Serving, name: &str) -> f64 {
    let (prefix, text) = (format!("reward_ledger_{name} "), service.metrics());
    text.lines()
        .find_map(|line| line.strip_prefix(&prefix))
        .unwrap()
        .parse()
        .unwrap()
}

/// Leaves `pay-1` ready for an hour and `pay-2` unknown for two. `pay-3` is older but approved, and `pay-4` is new.
async fn abandon_payments(store: &str) {
    let script = "INSERT INTO resource_fence (resource, token) VALUES ('lock', 5); \
         INSERT INTO payment_attempt (attempt_id, order_id, order_key, resource, fencing_token, currency, amount, \
             started_at_ms, status, active_key) \
         SELECT 'pay-' || n, 'order-' || n, 'order-' || n, 'lock', 5, 'EUR', 100, reward_now_ms() - 3600000 * (n % 4), \
             'READY', 'active' FROM generate_series(1, 4) n; \
         UPDATE payment_attempt SET status = new, found_at_ms = started_at_ms, found_by_token = 5, note = '' \
         FROM (VALUES ('pay-2', 'unknown'), ('pay-3', 'approved')) AS reports (id, new) WHERE attempt_id = id";
    execute(store, script).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn abandoned_payments_are_listed_by_age_counted_and_audited() {
    let (postgres, dir) = (crate::postgres_ledger().await, tempfile::tempdir().unwrap());
    let (sled, export) = (
        format!("sled:{}/ledger", dir.path().display()),
        format!("{}/export", dir.path().display()),
    );
    abandon_payments(&postgres).await;
    done(&run(&postgres, &["export", "--to", &export]), "");
    done(&run(&sled, &["import", "--from", &export]), "imported");
    for store in [postgres, sled] {
        let assert_visible = |store: &str| {
            let listed = run(
                store,
                &["payments", "--status", "unresolved", "--older-than", "30m"],
            );
            done(&listed, "unknown, started at 20");
            done(&listed, "Z, 2h");
            assert_eq!(
                Vec::from_iter(listed.stdout.lines().map(|line| &line[..5])),
                ["pay-2", "pay-1"]
            );
            let audit = run(store, &["audit"]);
            assert!(audit.stderr.contains("3 (pay-1 is ready after 3"), "{audit:#?}");
        };
        assert_visible(&store);
        let service = Serving::start(&store);
        assert_visible(&format!("http://{}", service.address));
        let (_, page) = service.get("/v1/payments?status=unresolved&older_than_ms=5400000");
        assert!(
            page.contains("pay-2") && page.matches("pay-").count() == 1,
            "{page}"
        );
        assert!(service.metrics().contains("payments_unresolved 3\n"));
        assert!((7_200.0..9_000.0).contains(&metric(&service, "payments_oldest_age_seconds")));
    }
}

#[test]
fn claims_are_timed_and_a_stale_one_is_counted_even_in_a_refused_batch() {
    let service = Serving::start("memory:");
    assert_eq!(service.post("/v1/claims", &body(102)).0, 201);
    let batch = format!(r#"{{"mode": "all", "claims": [{}]}}"#, body(101));
    assert_eq!(service.post("/v1/claims/batch", &batch).0, 422);
    let (_, metrics) = service.get("/metrics");
    for sample in ["claim_seconds_count 2\n", "claims_total{outcome=\"stale\"} 1\n"] {
        assert!(metrics.contains(sample), "{metrics}");
    }
    assert!(metric(&service, "claim_seconds_sum") > 0.0);
}
