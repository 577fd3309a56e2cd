//! A store that is down: 503, and nothing that was granted is lost.

use reward_ledger::testing::server::PostgresServer;
use test_servers::cluster::free_address;
use test_servers::proxy::Proxy;

use crate::program::{Serving, run};
use crate::{LOCK, done};

/// Looks whether a service is well at the most; each takes up to a second while it is not.
const LOOKS_MAX: usize = 60;

/// A claim of its own for each number. It is large, so that few of them fill a disk.
fn numbered(number: usize) -> String {
    let note = "x".repeat(1_000);
    format!(
        r#"{{"resource": "{LOCK}", "fence_token": "102", "player_id": "42", "amount": "500", "item": "gold",
            "reward_event_id": "season-2026-week-34:player-42:rank-{number}", "attempt_id": "message-{number}",
            "metadata": {{"note": "{note}"}}}}"#
    )
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_that_is_out_of_reach_gives_503_and_is_used_again_when_it_is_back() {
    // The shared server has no TCP port.
    let address = free_address();
    let server = PostgresServer::start_at(address).await.unwrap();
    let url = server.database().await;
    let (_, database) = url.rsplit_once("dbname=").unwrap();
    let proxy = Proxy::before(address);
    let store = crate::created(format!("postgres://postgres@{}/{database}", proxy.address()));
    let serving = Serving::start(&store);
    let (status, first) = serving.post("/v1/claims", &numbered(1));
    assert_eq!(status, 201, "{first}");

    proxy.cut();
    let (status, told) = serving.post("/v1/claims", &numbered(2));
    assert!(
        status == 503 && told.contains("may_have_applied"),
        "{status} {told}"
    );
    assert!(
        told.contains("urn:reward-ledger:problem:store-unavailable"),
        "{told}"
    );

    let (status, figures) = serving.get("/metrics");
    assert!(
        status == 200 && figures.contains("reward_ledger_store_answers 0"),
        "{figures}"
    );

    assert_eq!(serving.get("/healthz").0, 503);

    proxy.heal();
    // Nobody claims before the probe says so.
    assert!(
        (0..LOOKS_MAX).any(|_| serving.get("/healthz").0 == 200),
        "it is never well again"
    );
    let (status, second) = serving.post("/v1/claims", &numbered(2));
    assert!(matches!(status, 200 | 201), "{second}");
    assert_eq!(serving.post("/v1/claims", &numbered(1)), (200, first));
    assert_eq!(serving.post("/v1/claims", &numbered(2)), (200, second));
    assert_eq!(serving.stop(), Some(0));
    done(&run(&store, &["audit"]), "2 claims of 1 player");
}

/// A service that can write no file beyond `bytes` once it has opened its ledger.
#[cfg(target_os = "linux")]
fn with_short_files(store: &str, bytes: u64) -> Serving {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};

    let inner = crate::program::program(store, &["serve", "--listen", "127.0.0.1:0"]);
    let mut command = std::process::Command::new("sh");
    // Ignored, so that a write fails instead of ending the process.
    command.args(["-c", "trap '' XFSZ; exec \"$@\"", "sh"]);
    command.arg(inner.get_program()).args(inner.get_args());
    let serving = Serving::spawn(command);
    let pid = Pid::from_raw(serving.process.process_id().try_into().unwrap()).unwrap();
    let limit = Rlimit {
        current: Some(bytes),
        maximum: Some(bytes),
    };
    prlimit(Some(pid), Resource::Fsize, limit).unwrap();
    serving
}

/// A disk that takes no more: what cannot be kept is not granted, the service ends with an error, and what it granted
/// is there.
#[cfg(target_os = "linux")]
#[test]
fn a_disk_that_takes_no_more_gives_503_ends_the_service_and_loses_nothing() {
    const CLAIMS_MAX: usize = 20_000;
    // The journal grows by 256 KiB, so it reaches this limit at its second step.
    const BYTES: u64 = 384 * 1_024;
    let dir = tempfile::tempdir().unwrap();
    let store = crate::sled_ledger(dir.path());
    let serving = with_short_files(&store, BYTES);
    assert_eq!(serving.post("/v1/claims", &numbered(0)).0, 201);
    let mut granted = vec![0];
    let refused = (1..CLAIMS_MAX).find_map(|number| {
        let answer = serving.ask("POST", "/v1/claims", None, &numbered(number));
        match answer {
            Ok((201, _)) => {
                granted.push(number);
                None
            }
            other => Some(other),
        }
    });
    let (status, told) = refused.unwrap().unwrap();
    assert!(
        status == 503 && told.contains("may_have_applied"),
        "{status} {told}"
    );
    assert_eq!(
        serving.process.wait().code,
        Some(1),
        "the first storage error is the end"
    );

    let serving = Serving::start(&store);
    for number in granted {
        let (status, told) = serving.post("/v1/claims", &numbered(number));
        assert_eq!(status, 200, "{number}: {told}");
    }
    assert_eq!(serving.stop(), Some(0));
    done(&run(&store, &["audit"]), "no violation");
}
