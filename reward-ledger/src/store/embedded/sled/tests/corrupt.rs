//! Invalid rows in files whose checksums are correct.
#![expect(clippy::disallowed_methods, reason = "tests run on a runtime of their own")]

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName};

use super::{event, open};
use crate::error::ClaimError;
use crate::ledger::Ledger;
use crate::outbox::{MemoryTarget, PublishPolicy, Publisher, Territory};
use crate::store::Health;
use crate::store::schema::Key;
use crate::types::{Claim, ClaimId, PlayerId};

/// The database of a closed ledger.
pub(super) fn raw(dir: &Path) -> ::sled::Db {
    let raw = ::sled::Config::new()
        .path(dir.join("sled"))
        .segment_size(crate::store::embedded::sled::config::SEGMENT_BYTES)
        .flush_every_ms(None);
    // sled's own threads may hold the file for a moment after the ledger is closed.
    loop {
        match raw.open() {
            Ok(db) => return db,
            Err(error) => assert!(error.to_string().contains("could not acquire lock"), "{error}"),
        }
    }
}

/// Stores the rows of a closed ledger one by one, without an index, as older formats did, and changes them.
pub(crate) fn tamper(dir: &Path, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) {
    let mut rows = super::layout::unpacked(dir);
    change(&mut rows);
    let db = raw(dir);
    db.clear().unwrap();
    for (key, value) in rows.into_iter().filter(|(key, _)| !key.starts_with(b"h")) {
        db.insert(key, value).unwrap();
    }
    db.flush().unwrap();
    std::fs::remove_dir_all(dir.join("index")).unwrap();
}

/// A corrupt row fails only the requests that need it, with an error that names it. Of claims that are
/// decided together, only the affected one fails.
#[tokio::test]
async fn a_corrupt_row_fails_only_the_requests_that_need_it() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = open(dir.path());
    let of_player = |player: i64, name: &str| {
        let lock = LeaseName::new(format!("lock-{player}")).unwrap();
        let fence = Fence::new(lock, FenceToken::new(7).unwrap());
        Claim::builder(fence, player, event(name), 500).build().unwrap()
    };
    for player in 1..=4 {
        assert!(ledger.claim(of_player(player, "a")).await.unwrap().is_accepted());
    }
    ledger.close().await.unwrap();
    tamper(dir.path(), |rows| {
        let claim = Key::claim(PlayerId::new(1), &event("a")).encode();
        let outbox = Key::Outbox(ClaimId::new(2)).encode();
        for key in [claim, outbox] {
            rows.get_mut(&key).unwrap()[0] = 200;
        }
    });

    let ledger = open(dir.path());
    let asked = (0..40).map(|number| {
        let player = 1 + number % 4;
        let name = if player == 1 {
            "a".to_owned()
        } else {
            format!("b-{number}")
        };
        let (ledger, asked) = (ledger.clone(), of_player(player, &name));
        tokio::spawn(async move { (player, ledger.claim(asked).await) })
    });
    for answered in asked.collect::<Vec<_>>() {
        match answered.await.unwrap() {
            // Their own claim, and a place in the outbox behind a row that cannot be read.
            (1 | 2, answer) => {
                let Err(ClaimError::Store(error)) = answer else {
                    panic!("{answer:?}");
                };
                let failure = error.public_failure().unwrap().to_string();
                assert!(failure.contains("is corrupt"), "{failure}");
                assert!(!error.is_retryable() && !error.may_have_applied() && !error.must_stop());
            }
            (_, answer) => assert!(answer.unwrap().is_accepted()),
        }
    }
    assert!(matches!(ledger.health(), Health::Serving));

    let policy = PublishPolicy::builder(Duration::from_secs(3_600))
        .build()
        .unwrap();
    let publisher = Publisher::start(
        ledger.clone(),
        MemoryTarget::new(),
        policy,
        Territory::everything(),
    );
    publisher
        .published_until(|published| published.delivered == 22)
        .await
        .unwrap();
    let published = publisher.stop().await;
    assert_eq!(
        published.delivered, 22,
        "all of players 3 and 4, and nothing else"
    );

    let named = unreadable(&ledger).await;
    assert!(
        named.iter().any(|text| text.starts_with("Claims"))
            && named.iter().any(|text| text.starts_with("Outbox")),
        "{named:?}"
    );
    ledger.close().await.unwrap();
}

/// What an audit says of rows that do not read back.
async fn unreadable(ledger: &Ledger) -> Vec<String> {
    let report = ledger.audit().await.unwrap();
    let unreadable = report.violations.iter().filter(|found| found.check() == "read");
    unreadable.map(ToString::to_string).collect()
}
