//! Rows that an application credited itself, next to rows that a target receives.

use super::{Service, run, sql, wait_for_value};
use crate::outside::{Mood, Outside};
use crate::{done, refused};

const OPEN: &str = "SELECT count(*) FROM reward_outbox WHERE due_ms IS NOT NULL";

/// Delivers the grants of players 1 and 2, and credits those of players 3 to 9.
async fn mixed_ledger(store: &str, target: &Outside) {
    let service = Service::start(
        store,
        &format!(
            "--target http://{}/items --target-remembers 86400",
            target.address
        ),
    );
    service.grants_all(1..3);
    let credit = r#"SELECT ledger_grant(n, 's34:player-' || n || ':rank-3', '{"gold": 500}', 'lock', 7) FROM generate_series(3, 9) n;
        SELECT ledger_mark_credited('{3, 4, 5, 6, 7, 8, 9}')"#;
    wait_for_value(store, OPEN, "0").await;
    sql(store, credit).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_target_must_lack_credited_rows_also_after_pruning_and_import() {
    let store = crate::postgres_ledger().await;
    mixed_ledger(&store, &Outside::start(Mood::Well)).await;
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().display();
    let audit = |store: &str, players: &[u32]| {
        let effect = |n| format!(r#"{{"idempotency_key": "grant/{n}/s34:player-{n}:rank-3"}}"#);
        std::fs::write(
            format!("{dir}/effects"),
            Vec::from_iter(players.iter().map(effect)).join("\n"),
        )
        .unwrap();
        run(store, &format!("audit --outside {dir}/effects"))
    };
    let check = |store: &str| {
        done(&audit(store, &[1, 2]), "no violation");
        let wrong = audit(store, &[1, 3]).stderr;
        assert!(
            wrong.contains("is delivered, but") && wrong.contains("is credited, but"),
            "{wrong}"
        );
        assert_eq!(
            run(store, "outbox list --all --note credited")
                .stdout
                .lines()
                .count(),
            7
        );
        refused(&run(store, "outbox retry 3"), "the application credited it");
    };
    check(&store);
    done(&run(&store, "outbox prune --older-than 0s"), "9 rows pruned");
    check(&store);
    done(&run(&store, &format!("export --to {dir}/export")), "");
    for copy in [format!("sled:{dir}/copy"), crate::ledger_in_own_schema().await] {
        done(&run(&copy, &format!("import --from {dir}/export")), "imported");
        done(&run(&copy, "outbox prune --older-than 0s"), "pruned");
        check(&copy);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_status_route_is_not_verified_with_a_credited_row() {
    let (store, target) = (crate::postgres_ledger().await, Outside::start(Mood::Well));
    mixed_ledger(&store, &target).await;
    let forget = "UPDATE reward_outbox SET state = 'pending', due_ms = 0, ended_ms = NULL, in_doubt = true WHERE claim_id = 1";
    sql(&store, forget).await;
    let _service = Service::start(
        &store,
        &format!(
            "--target http://{}/items --target-remembers 86400",
            target.address
        ),
    );
    wait_for_value(&store, OPEN, "0").await;
    assert!(target.done(2).values().all(|(times, _)| *times == 1));
}
