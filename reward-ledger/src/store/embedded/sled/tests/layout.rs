//! Packed grants read as the rows that they stand for, whatever is stored beside them and whenever the ledger restarts.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use lease_core::{Fence, FenceToken, LeaseName};

use super::corrupt::{raw, tamper};
use super::{claim, event, grant, killed, numbers, open};
use crate::error::OpenError;
use crate::store::embedded::row_store::RowStore;
use crate::store::embedded::rows::Rows;
use crate::store::embedded::sled::database::{CHECKPOINT_KEY, FORMAT_KEY};
use crate::store::embedded::sled::grant::GRANTS;
use crate::store::embedded::sled::sum::SUM_KEY;
use crate::store::embedded::sled::{SledConfig, SledStore, directory};
use crate::store::schema::{Key, Range, Row};
use crate::store::{
    BatchRequest, LeaseRequest, MemoryStore, PruneRequest, ResetRequest, ReversalRequest, SettleRequest,
    Share, Store,
};
use crate::types::{
    Claim, ClaimId, Doubt, Note, Partition, PlayerId, PublisherId, Reason, Receipt, Settlement, UnixMillis,
    Verdict,
};

/// All rows of a closed ledger, as a store that packs nothing has them.
pub(super) fn unpacked(dir: &Path) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (opened, _lock) = directory::open(&SledConfig::of(dir.into())).unwrap();
    let stored = opened
        .database
        .tree
        .scan(&[], None, usize::MAX)
        .unwrap()
        .into_iter();
    let mut all: BTreeMap<_, _> = stored
        .map(|(key, value)| (key.to_vec(), value.to_vec()))
        .collect();
    all.retain(|key, _| !key.starts_with(GRANTS) && key != SUM_KEY && key != CHECKPOINT_KEY);
    let mut ranges = vec![
        Range::Claims,
        Range::Ledger(None),
        Range::Outbox,
        Range::Attempts,
        Range::Fences,
        Range::Balances(None),
    ];
    ranges.extend([
        Range::ByTime,
        Range::ByReversalTime,
        Range::ByEventPrefix(String::new()),
    ]);
    ranges.extend(Partition::all().map(Range::Due));
    while let Some(range) = ranges.pop() {
        for row in opened.rows.scan(&range, None, usize::MAX).unwrap() {
            if let Row::Claim(player, _, receipt) = &row {
                let source_key = receipt.source_key().map(|key| Key::Source(key.to_owned()));
                let source = source_key.and_then(|key| opened.rows.get(&key).unwrap());
                all.extend(source.map(|row| (row.key().encode(), row.encode().unwrap())));
                ranges.push(Range::Open(*player));
                ranges.extend(
                    receipt
                        .fence()
                        .map(|fence| Range::ByToken(fence.resource.clone(), None)),
                );
            }
            all.entry(row.key().encode()).or_insert(row.encode().unwrap());
        }
    }
    opened.database.close().unwrap();
    all
}

async fn publish(store: &dyn Store, at: UnixMillis, mut below: impl FnMut(u64) -> u64) -> String {
    let shares = Partition::all()
        .map(|partition| Share {
            partition,
            guard: None,
        })
        .collect();
    let (owner, until) = (PublisherId::new("p"), UnixMillis::new(at.get() + 5));
    let leased = store
        .lease_outbox(LeaseRequest {
            owner,
            shares,
            rows_max: 4,
            at,
            until,
        })
        .await
        .unwrap();
    let (doubt, note) = (Doubt::NotDone, Note::new("refused"));
    let verdicts = [
        Verdict::Delivered,
        Verdict::Released,
        Verdict::Delivered,
        Verdict::Dead { doubt, note },
    ];
    let settled = leased.deliveries.iter().zip(verdicts).filter(|_| below(4) > 0);
    let settlements = settled
        .map(|(row, verdict)| Settlement::new(row, verdict))
        .collect();
    format!(
        "{leased:?} {:?}",
        store
            .settle_outbox(SettleRequest { settlements, at })
            .await
            .unwrap()
    )
}

/// One random operation at time `now`; returns its result.
async fn operate(store: &dyn Store, seed: u64, now: u64) -> String {
    let mut numbers = numbers(seed * 1_000 + now);
    let mut below = move |bound: u64| (numbers() >> 8) % bound;
    let (at, player) = (UnixMillis::new(now), PlayerId::new(below(5).cast_signed() - 2));
    let resource = LeaseName::new(format!("lock-{}", below(4) + now / 20)).unwrap();
    let event = |number| event(&format!("week-{number}"));
    match below(12) {
        0 => {
            let reason = Reason::new("a refund").unwrap();
            let request = ReversalRequest {
                player,
                event: event(below(12)),
                reason,
                at,
            };
            format!("{:?}", store.reverse_each(vec![request]).await.unwrap())
        }
        1 => {
            let request = ResetRequest {
                resource,
                to: None,
                at,
                reason: Arc::from("a restore"),
            };
            format!("{:?}", store.reset_fence(request).await.unwrap())
        }
        2 => format!(
            "{:?}",
            store
                .prune_outbox(PruneRequest {
                    before: at,
                    after: None
                })
                .await
                .unwrap()
        ),
        3..=5 => publish(store, at, below).await,
        _ => {
            let claims = [(); 3].map(|()| {
                let (number, token) = (below(12), FenceToken::new(1 + below(3) + now / 10).unwrap());
                let claim = match below(5) {
                    0 => Claim::unfenced_builder(player, event(number), 5),
                    _ => Claim::builder(Fence::new(resource.clone(), token), player, event(number), 5),
                };
                let claim = match number % 3 {
                    0 => claim.shared_source_key(format!("charge-{}", number % 6 + now / 30)),
                    _ => claim,
                };
                claim
                    .attempt(format!("{player}/{number}/{}", below(2)))
                    .build()
                    .unwrap()
            });
            let forget_before = UnixMillis::new(now.saturating_sub(9));
            format!(
                "{:?}",
                store
                    .claim_each(BatchRequest {
                        claims: claims.into(),
                        at,
                        forget_before
                    })
                    .await
                    .unwrap()
            )
        }
    }
}

async fn keep_balances(store: &impl RowStore) {
    store
        .run(1, |it| it.keep_balances(crate::store::Backlog::Refuse))
        .await
        .unwrap();
}

#[tokio::test]
async fn sled_answers_and_holds_what_a_store_without_packing_does() {
    for seed in 1..=6 {
        let (dir, memory) = (tempfile::tempdir().unwrap(), MemoryStore::new());
        for round in 0..5 {
            let config = SledConfig::builder(dir.path()).checkpoint_bytes(1_000);
            let sled = SledStore::open_files(config.build().unwrap()).unwrap();
            if seed > 4 {
                keep_balances(&sled).await;
                keep_balances(&memory).await;
            }
            for now in 20 * round..20 * (round + 1) {
                assert_eq!(
                    operate(&sled, seed, now).await,
                    operate(&memory, seed, now).await,
                    "{seed}, {now}"
                );
                let (player, before) = (PlayerId::new((now % 5).cast_signed() - 2), ClaimId::new(now));
                assert_eq!(
                    sled.history(player, before, 4).await.unwrap(),
                    memory.history(player, before, 4).await.unwrap()
                );
            }
            let killed = killed(dir.path());
            Store::close(&sled).await.unwrap();
            let closed = unpacked(dir.path());
            std::fs::remove_dir_all(dir.path().join("index")).unwrap();
            for mut rows in [closed, unpacked(killed.path()), unpacked(dir.path())] {
                rows.remove(FORMAT_KEY);
                memory.tamper(|expected| assert_eq!(rows, *expected, "{seed}, {round}"));
            }
            // From here on, its claims are a mix of both layouts.
            if round == (seed - 1) % 5 {
                tamper(dir.path(), |_| ());
            }
        }
    }
}

#[tokio::test]
async fn claims_share_a_stored_row_and_the_index_is_not_rebuilt_without_it() {
    for damage in [None, Some(&[9, 0, 0, 0][..]), Some(&[])] {
        let dir = tempfile::tempdir().unwrap();
        let ledger = open(dir.path());
        grant(&ledger, "a").await;
        assert!(ledger.claim(claim("b")).await.unwrap().is_accepted());
        ledger.close().await.unwrap();
        let db = raw(dir.path());
        assert_eq!(
            Vec::from_iter(db.iter().keys().map(|key| key.unwrap()[0])),
            b"gmmmm"
        );
        let (key, _) = db.first().unwrap().unwrap();
        damage
            .map_or_else(|| db.remove(&key), |value| db.insert(&key, value))
            .unwrap();
        db.flush().unwrap();
        drop(db);
        let indexed = killed(dir.path());
        let ledger = open(indexed.path());
        assert_eq!(ledger.audit().await.unwrap().claims, 2);
        assert_eq!(ledger.store().repairs(), 1);
        std::fs::remove_dir_all(dir.path().join("index")).unwrap();
        let refused = SledStore::open(dir.path()).unwrap_err();
        assert!(matches!(refused, OpenError::Corrupt { .. }), "{refused:?}");
    }
}

#[tokio::test]
async fn a_balance_needs_a_row_of_its_own_only_if_its_last_claim_arrives_out_of_order() {
    for (ids, stored_rows) in [([1, 2, 3], 0), ([1, 3, 2], 1), ([2, 1, 3], 0)] {
        let (dir, at) = (tempfile::tempdir().unwrap(), UnixMillis::new(1));
        for id in ids {
            let store = SledStore::open(dir.path()).unwrap();
            keep_balances(&store).await;
            let claim = Claim::unfenced_builder(42, event(&format!("week-{id}")), 500).item("gold");
            let receipt = Receipt::issue(&claim.build().unwrap(), ClaimId::new(id), at);
            let progress = crate::core::delivery::credited(at);
            store
                .run(1, move |it| it.put_claim(&receipt, &progress))
                .await
                .unwrap();
            Store::close(&store).await.unwrap();
        }
        std::fs::remove_dir_all(dir.path().join("index")).unwrap();
        let rewards = crate::Rewards::unfenced(open(dir.path()));
        assert_eq!(rewards.balance(42, "gold").await.unwrap(), 1_500, "{ids:?}");
        rewards.ledger().close().await.unwrap();
        assert_eq!(raw(dir.path()).scan_prefix(b"b").count(), stored_rows, "{ids:?}");
    }
}
