//! The ledgers that `tests/data/generate-settings` wrote with 0.10.0 keep their seal, and their choice of the outbox or its
//! absence.

use super::later_releases::{assert_same_export, fixture, unpack, upgraded_dump};
use crate::create::destinations::{assert_refuses_entries, assert_uses_outbox};
use crate::export::import::fails;
use crate::program::{Exit, run};
use crate::{claim, database, done};

const SUMMARY: &str = "2 claims of 2 players, 1 reversal, 3 deliveries open";

fn move_to(target: &str, source: &str) -> Exit {
    run(target, &["move", "--from", source])
}

/// Imports an export into a new directory, so that no choice comes from the importing ledger.
fn check_import(export: &str, check: impl FnOnce(&str)) {
    let dir = tempfile::tempdir().unwrap();
    let store = format!("sled:{}", dir.path().join("ledger").display());
    done(
        &run(&store, &["import", "--from", &fixture(export)]),
        "rows imported",
    );
    check(&store);
}

#[test]
fn a_ledger_without_a_destination_refuses_entries_until_one_is_chosen() {
    let check = |store: &str| {
        assert_refuses_entries(store);
        done(&run(store, &["settings", "--outbox"]), "outbox = on");
        assert_uses_outbox(store);
    };
    let (_dir, store) = unpack("0.10.0/no-destination.tar.gz");
    check(&store);
    check_import("0.10.0/no-destination.jsonl", check);
}

#[test]
fn a_sealed_ledger_only_reads() {
    for name in ["sealed", "moved-sled"] {
        let (_dir, store) = unpack(&format!("0.10.0/{name}.tar.gz"));
        fails(&claim(&store, "200", "gift", "5"), 1, "was sealed");
        assert_same_export(&store, &format!("0.10.0/{name}.jsonl"));
        done(&run(&store, &["audit"]), SUMMARY);
    }
}

#[test]
fn an_export_carries_the_outbox_but_not_the_seal() {
    for name in ["sealed", "moved-sled", "moved-postgres"] {
        check_import(&format!("0.10.0/{name}.jsonl"), |store| {
            done(&run(store, &["audit"]), SUMMARY);
            assert_uses_outbox(store);
        });
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unfinished_move_can_finish_in_another_database() {
    let ((_dir, source), target) = (unpack("0.10.0/sealed.tar.gz"), database().await);
    done(&move_to(&target, &source), "7 rows were moved and verified");
    done(&run(&target, &["audit"]), SUMMARY);
    assert_uses_outbox(&target);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_moved_ledger_accepts_only_its_own_target() {
    let (_dir, source) = unpack("0.10.0/moved-sled.tar.gz");
    let other = database().await;
    fails(&move_to(&other, &source), 1, "already moved to another target");

    let target = upgraded_dump("0.10.0/moved-postgres").await;
    done(&move_to(&target, &source), "no rows were left");
    done(&run(&target, &["audit"]), SUMMARY);
    assert_uses_outbox(&target);
}
