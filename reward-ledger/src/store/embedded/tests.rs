use super::memory::MemoryRows;
use super::rows::{Overlay, Rows, Writes};
use crate::error::{ClaimError, StoreError};
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::store::records::LedgerRow;
use crate::store::schema::{Index, Key, Range, Row};
use crate::store::{BatchRequest, LeaseRequest, MemoryStore, ReversalRequest, Share, Store as _};
use crate::testing::conformance;
use crate::types::{Claim, ClaimId, Partition, PlayerId, PublisherId, Reason, UnixMillis};

#[tokio::test]
async fn the_memory_store_passes_the_suite() {
    conformance::check(async |protections| Ledger::builder(MemoryStore::with_protections(protections))).await;
}

#[cfg(feature = "sled")]
#[tokio::test]
async fn the_sled_store_passes_the_suite() {
    use std::sync::atomic::{AtomicU32, Ordering};

    use crate::core::Protections;
    use crate::store::{SledConfig, SledStore};

    let root = tempfile::tempdir().unwrap();
    let opened = AtomicU32::new(0);
    let open = async |protections: Protections| {
        let dir = root
            .path()
            .join(opened.fetch_add(1, Ordering::Relaxed).to_string());
        let config = SledConfig::builder(dir).protections(protections).build().unwrap();
        Ledger::builder(SledStore::open_files(config).unwrap())
    };
    conformance::check(open).await;
}

#[tokio::test]
async fn a_full_memory_store_refuses_and_applies_nothing() {
    let ledger = Ledger::builder(MemoryStore::new().rows_max(20))
        .allow_unfenced()
        .open();
    let claim = |event: &str| {
        Claim::unfenced_builder(1, RewardEventId::parse(event).unwrap(), 1)
            .build()
            .unwrap()
    };
    for event in ["a", "b"] {
        assert!(ledger.claim(claim(event)).await.unwrap().is_accepted());
    }
    let full = ledger.claim(claim("c")).await.unwrap_err();
    assert!(
        matches!(full, ClaimError::Store(StoreError::Full { rows_max: 20 })),
        "{full:?}"
    );
    assert!(!full.may_have_applied());
    let report = ledger.audit().await.unwrap();
    assert_eq!(report.claims, 2);
    assert!(report.is_clean());
}

/// An overlay scans as the rows will read once its writes are applied, wherever writes, removals and pages fall.
#[test]
fn an_overlay_reads_as_the_rows_will() {
    let row = |id, amount| {
        let (event, item) = (String::new(), String::new());
        Row::Ledger(1, ClaimId::new(id), LedgerRow { event, item, amount })
    };
    let empty = MemoryRows::default();
    let mut base = Overlay::new(&empty);
    (0..8).for_each(|id| base.put(row(id * 2, id.cast_signed())));
    let mut overlay = Overlay::new(&base);
    for id in [0, 4, 6, 14] {
        overlay.remove(row(id, 0).key());
    }
    for (id, amount) in [(3, 33), (4, 44), (8, 88)] {
        overlay.put(row(id, amount));
    }
    overlay.index(Index::Open(1, ClaimId::new(9)), true);
    let savepoint = overlay.savepoint();
    for id in [0, 2, 3, 5, 3] {
        overlay.put(row(id, -1));
    }
    overlay.remove(row(8, 0).key());
    overlay.roll_back(savepoint);

    let expected = vec![
        row(2, 1),
        row(3, 33),
        row(4, 44),
        row(8, 88),
        row(10, 5),
        row(12, 6),
    ];
    for page in 1..8 {
        let mut read = Vec::new();
        loop {
            let after = read.last().map(Row::key);
            let rows = overlay
                .scan(&Range::Ledger(Some(1)), after.as_ref(), page)
                .unwrap();
            assert!(rows.len() <= page);
            if rows.is_empty() {
                break;
            }
            read.extend(rows);
        }
        assert_eq!(read, expected, "pages of {page}");
    }
    assert_eq!(overlay.get(&row(6, 0).key()).unwrap(), None);
    assert_eq!(overlay.get(&row(8, 0).key()).unwrap(), Some(row(8, 88)));
    assert_eq!(overlay.get(&row(2, 0).key()).unwrap(), Some(row(2, 1)));
    let writes: Writes = overlay.into_writes();
    assert_eq!(writes.len(), 7);
}

#[tokio::test]
async fn players_with_corrupt_outbox_rows_do_not_hide_those_behind_them() {
    let partition = Partition::of(PlayerId::new(0));
    let players = (0..).filter(|player| Partition::of(PlayerId::new(*player)) == partition);
    let (store, at) = (MemoryStore::new(), UnixMillis::new(0));
    for player in players.take(7) {
        let claim = Claim::unfenced_builder(player, RewardEventId::parse("a").unwrap(), 1);
        let request = BatchRequest {
            claims: vec![claim.build().unwrap()],
            at,
            forget_before: at,
        };
        assert!(store.claim_each(request).await.unwrap()[0].is_accepted());
    }
    store.tamper(|rows| {
        for id in 1..=5 {
            rows.insert(Key::Outbox(ClaimId::new(id)).encode(), vec![200]);
        }
    });
    let request = LeaseRequest {
        owner: PublisherId::new("publisher"),
        shares: vec![Share {
            partition,
            guard: None,
        }],
        rows_max: 1,
        at,
        until: UnixMillis::new(1),
    };
    let leased = store.lease_outbox(request).await.unwrap();
    let ids = Vec::from_iter(leased.deliveries.iter().map(|row| row.id.get()));
    assert_eq!((ids, leased.unreadable.len()), (vec![6], 5));
}

#[tokio::test]
async fn a_corrupt_reversal_that_waits_for_its_grant_makes_its_player_unreadable() {
    let (store, at) = (MemoryStore::new(), UnixMillis::new(0));
    let (player, event) = (PlayerId::new(1), RewardEventId::parse("a").unwrap());
    let claim = BatchRequest {
        claims: vec![Claim::unfenced_builder(player, event.clone(), 1).build().unwrap()],
        at,
        forget_before: at,
    };
    assert!(store.claim_each(claim).await.unwrap()[0].is_accepted());
    let reversal = ReversalRequest {
        player,
        event,
        reason: Reason::new("refund").unwrap(),
        at,
    };
    let outcome = store.reverse_each(vec![reversal]).await.unwrap().remove(0);
    assert!(outcome.into_reversal().is_some());
    store.tamper(|rows| {
        rows.insert(Key::Reversal(ClaimId::new(1)).encode(), vec![200]);
    });
    let request = LeaseRequest {
        owner: PublisherId::new("publisher"),
        shares: vec![Share {
            partition: Partition::of(player),
            guard: None,
        }],
        rows_max: 10,
        at,
        until: UnixMillis::new(1),
    };
    let leased = store.lease_outbox(request).await.unwrap();
    assert_eq!(leased.deliveries, []);
    assert!(leased.unreadable[0].contains("reversal row"), "{leased:?}");
}
