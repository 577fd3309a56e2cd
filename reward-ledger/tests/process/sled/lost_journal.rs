//! A sled ledger whose files disappear under it acknowledges no write, and can still be exported.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::json;

use crate::program::{Serving, run};
use crate::{done, sled_ledger};

const REMEDY: &str = "export the ledger before its process ends";

fn store(dir: &Path) -> String {
    format!("sled:{}", dir.display())
}

fn serve(dir: &Path) -> Serving {
    Serving::start_with(&store(dir), &["--keep-balances", "--allow-unfenced"])
}

fn create_and_serve(dir: &Path) -> Serving {
    sled_ledger(dir);
    serve(dir)
}

fn grant(service: &Serving, event: &str) -> (u16, String) {
    let body = json!({"player_id": "42", "reward_event_id": event, "items": {"gold": 500}, "unfenced": true});
    service.post("/v1/grants", &body.to_string())
}

#[track_caller]
fn assert_gold(service: &Serving, gold: u32) {
    let (status, body) = service.get("/v1/players/42/balances");
    assert!(
        status == 200 && body.contains(&format!(r#""gold":"{gold}""#)),
        "{body}"
    );
}

/// Loses the journal of a service that has paid 500 gold. The next grant is in doubt, and is in the export.
fn refuses_writes_and_exports(dir: &Path, lose: impl FnOnce()) -> Serving {
    let service = create_and_serve(dir);
    assert_eq!(grant(&service, "first").0, 201);
    lose();
    for (event, is_in_doubt) in [
        ("second", true),
        ("second", false),
        ("first", false),
        ("third", false),
    ] {
        let (status, body) = grant(&service, event);
        let doubt = format!(r#""may_have_applied":{is_in_doubt}"#);
        assert!(
            status == 503 && body.contains(&doubt) && body.contains(REMEDY),
            "{event}: {body}"
        );
    }
    let (status, body) = service.get("/healthz");
    assert!(status == 503 && body.contains(REMEDY), "{body}");
    assert_gold(&service, 1_000);

    let scratch = tempfile::tempdir().unwrap();
    let (url, restored) = (
        format!("http://{}", service.address),
        scratch.path().join("ledger"),
    );
    assert!(run(&url, &["audit"]).stderr.contains("deleted or replaced"));
    let export = scratch.path().join("export");
    let export = export.to_str().unwrap();
    done(&run(&url, &["export", "--to", export]), "");
    done(
        &run(&store(&restored), &["import", "--from", export]),
        "rows imported",
    );
    let successor = serve(&restored);
    assert_eq!(grant(&successor, "second").0, 200);
    assert_eq!(grant(&successor, "third").0, 201);
    assert_gold(&successor, 1_500);
    service
}

#[test]
fn a_deleted_directory_acknowledges_nothing() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("ledger");
    let service = refuses_writes_and_exports(&dir, || fs::remove_dir_all(&dir).unwrap());
    assert_eq!(service.stop(), Some(1));
    assert!(!dir.exists());
}

#[test]
fn a_replaced_directory_acknowledges_nothing_and_both_ledgers_stay_whole() {
    let root = tempfile::tempdir().unwrap();
    let [dir, other, moved] = ["ledger", "other", "moved"].map(|name| root.path().join(name));
    let service = create_and_serve(&other);
    assert_eq!(grant(&service, "other").0, 201);
    assert_eq!(service.stop(), Some(0));

    let service = refuses_writes_and_exports(&dir, || {
        fs::rename(&dir, &moved).unwrap();
        fs::rename(&other, &dir).unwrap();
    });
    assert_eq!(service.stop(), Some(1));
    assert_gold(&serve(&dir), 500);
    assert_gold(&serve(&moved), 1_000);
}

#[test]
fn a_deleted_journal_acknowledges_nothing_and_a_clean_stop_keeps_every_grant() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("ledger");
    let service = refuses_writes_and_exports(&dir, || fs::remove_file(dir.join("journal-0")).unwrap());
    assert_eq!(service.stop(), Some(0));
    assert_gold(&serve(&dir), 1_000);
}

#[test]
fn a_deployment_may_replace_the_link_to_the_directory() {
    let root = tempfile::tempdir().unwrap();
    let [old, new, current] = ["old", "new", "current"].map(|name| root.path().join(name));
    for release in [&old, &new] {
        fs::create_dir(release).unwrap();
    }
    symlink(&old, &current).unwrap();
    let service = create_and_serve(&current.join("ledger"));
    assert_eq!(grant(&service, "first").0, 201);

    fs::remove_file(&current).unwrap();
    symlink(&new, &current).unwrap();
    fs::remove_file(old.join("ledger/lock")).unwrap();
    assert_eq!(grant(&service, "second").0, 201);
    assert_eq!(service.stop(), Some(0));
    assert_gold(&serve(&old.join("ledger")), 1_000);
}
