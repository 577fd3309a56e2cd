//! Limits and request id shares are the leader's, whatever the other replicas are configured with.

use tests::cluster::{NODES, Trio};
use tests::http;

#[test]
fn replicas_with_different_settings_enforce_the_leaders_request_id_share() {
    let quotas = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&quotas, "busy: leases=1000\n").unwrap();
    let trio = Trio::form_steady_by(|trio, id| {
        let launch = trio.launch(id).args(["--max-request-ids", &format!("{id}0")]);
        trio.spawn_as(id, launch.env("LEASE_STORE_QUOTAS_FILE", quotas.path()));
    });
    let metric = |id, name| http::metric(trio.node(id).admin(), name);
    trio.wait_for_latest_version();
    let share = u32::try_from(trio.leader()).unwrap() * 5;
    let acquire = |id, name: &str| {
        trio.client(id)
            .say(&format!("LEASE.ACQUIRE {name} me 600000 REQ r"))
    };
    for number in 0..share {
        assert!(acquire(1, &format!("busy:{number}")).contains("granted"));
    }
    for id in NODES {
        let refused = acquire(id, "busy:more");
        assert!(
            refused.starts_with("-LIMIT") && refused.contains("busy:"),
            "{refused}"
        );
        assert!(acquire(id, &format!("other:{id}")).contains("granted"));
        assert_eq!(trio.client(id).say("EXISTS busy:more"), ":0");
        let used = metric(id, r#"lease_quota_used{prefix="busy:",resource="request_ids"}"#);
        assert_eq!(used, Some(f64::from(share)));
        assert_eq!(
            metric(id, "lease_requests_remembered_max"),
            Some(f64::from(2 * share))
        );
    }
}
