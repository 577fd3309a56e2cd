//! The balances of an embedded ledger: restarts, exports, audits, and the calls of [`Ledger`].

use std::path::Path;

use test_servers::sweep::sample;

use super::Case;
use crate::limits::PAGE_ROWS_MAX;
use crate::store::schema::Key;
use crate::store::tamper;
use crate::{
    Claim, Fence, FenceToken, LeaseName, Ledger, PlayerId, PlayerIdType, Reason, Rewards, SledStore,
};

async fn open(dir: &Path) -> Rewards {
    let ledger = Ledger::open(SledStore::open(dir).unwrap());
    ledger.keep_balances().await.unwrap();
    Rewards::unfenced(ledger)
}

fn gold_key(player: i64) -> Vec<u8> {
    Key::Balance(player, player.to_string(), "gold".to_owned()).encode()
}

#[tokio::test]
async fn the_cases_hold_on_sled_after_a_restart() {
    for case in sample(6, Case::all()) {
        let dir = tempfile::tempdir().unwrap();
        let rewards = open(dir.path()).await;
        case.run(rewards.ledger()).await;
        rewards.ledger().close().await.unwrap();
        case.check_balances(&Ledger::open(SledStore::open(dir.path()).unwrap()))
            .await;
    }
}

#[tokio::test]
async fn keeping_balances_sets_a_format_that_older_versions_refuse() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).await.ledger().close().await.unwrap();
    tamper(dir.path(), |rows| {
        assert_eq!(rows[b"mformat".as_slice()], 13_u32.to_be_bytes())
    });
}

#[cfg(feature = "server")]
#[tokio::test]
async fn an_import_rebuilds_the_balances_from_its_entries() {
    use crate::MemoryStore;
    use crate::archive::{Exporter, import};

    async fn export(ledger: Ledger) -> String {
        let (mut exporter, mut text) = (Exporter::new(ledger), String::new());
        while let Some(page) = exporter.next().await.unwrap() {
            text.push_str(&page);
        }
        text
    }

    for case in Case::all() {
        let (ledger, copy) = (Ledger::in_memory(), Ledger::open(MemoryStore::new()));
        case.run(&ledger).await;
        import(&copy, export(ledger).await.as_bytes(), |_| {})
            .await
            .unwrap();
        case.check_balances(&copy).await;
    }

    let pending = Ledger::open(MemoryStore::new());
    Rewards::unfenced(pending.clone())
        .grant(42, "pack", [("gold", 5)])
        .await
        .unwrap();
    let copy = Ledger::in_memory();
    import(&copy, export(pending).await.as_bytes(), |_| {})
        .await
        .unwrap();
    assert_eq!(Rewards::unfenced(copy).balance(42, "gold").await.unwrap(), 5);
}

#[tokio::test]
async fn the_audit_finds_wrong_missing_extra_and_corrupt_balances() {
    let dir = tempfile::tempdir().unwrap();
    let rewards = open(dir.path()).await;
    for player in 1..=3 {
        rewards.grant(player, "pack", [("gold", player)]).await.unwrap();
    }
    rewards.ledger().close().await.unwrap();
    tamper(dir.path(), |rows| {
        let two = rows.remove(&gold_key(2)).unwrap();
        rows.extend([(gold_key(1), two.clone()), (gold_key(9), two)]);
    });
    let rewards = open(dir.path()).await;
    let found = rewards.ledger().audit().await.unwrap().violations;
    let expected = [(1, 2, 1), (2, 0, 2), (9, 2, 0)].map(|(player, stored, sum)| {
        format!("player {player} has {stored} \"gold\" in the wallet; the ledger has {sum}")
    });
    assert_eq!(Vec::from_iter(found.iter().map(ToString::to_string)), expected);

    rewards.ledger().close().await.unwrap();
    tamper(dir.path(), |rows| rows.get_mut(&gold_key(3)).unwrap().clear());
    let rewards = open(dir.path()).await;
    assert!(
        rewards
            .grant(3, "more", [("gems", 1), ("gold", 1)])
            .await
            .is_err()
    );
    assert_eq!(rewards.balance(3, "gems").await.unwrap(), 0);
    let report = rewards.ledger().audit().await.unwrap();
    assert!(!report.is_clean() && !report.wallet_checked);
}

#[tokio::test]
async fn an_audit_is_clean_while_a_long_account_grows() {
    let dir = tempfile::tempdir().unwrap();
    let rewards = open(dir.path()).await;
    let grant = |day: usize| {
        rewards.grant(
            42,
            format!("day:{day}"),
            (0..16).map(|item| (format!("item{item}"), 1)),
        )
    };
    let days = 3 * PAGE_ROWS_MAX / 16;
    for day in 0..days {
        grant(day).await.unwrap();
    }
    let grants = async {
        for day in days..usize::MAX {
            grant(day).await.unwrap();
        }
    };
    tokio::select! {
        report = rewards.ledger().audit() => assert_eq!(report.unwrap().violations, []),
        () = grants => unreachable!(),
    }
}

#[tokio::test]
async fn claims_and_reversals_change_balances_but_cannot_split_a_spend() {
    let ledger = Ledger::in_memory();
    let rewards = Rewards::unfenced(ledger.clone());
    let fence = Fence::new(LeaseName::new("lock").unwrap(), FenceToken::new(1).unwrap());
    let claim = Claim::builder(fence, 42, "pack".parse().unwrap(), 500).item("gold");
    assert!(ledger.claim(claim.build().unwrap()).await.unwrap().is_accepted());
    rewards
        .spend(42, "shop", [("gold", 100)])
        .items([("axe", 1)])
        .await
        .unwrap();
    for (event, is_reversed) in [("shop", false), ("shop#2", false), ("pack", true), ("pack", true)] {
        let reversed = ledger
            .reverse(42, &event.parse().unwrap(), Reason::new("mistake").unwrap())
            .await;
        assert_eq!(reversed.is_ok(), is_reversed, "{event}");
    }
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), -100);
    assert_eq!(rewards.balance(42, "axe").await.unwrap(), 1);
}

#[tokio::test]
async fn a_balance_belongs_to_a_player_and_not_to_a_spelling_or_a_hash() {
    let (lower, upper) = ("d5a3f0c19b7e2468", "D5A3F0C19B7E2468");
    let same_key = PlayerId::parse(lower).unwrap().key();
    for (id_type, expected) in [(PlayerIdType::Auto, 3), (PlayerIdType::Text, 2)] {
        let rewards = Rewards::unfenced(Ledger::in_memory());
        rewards.ledger().set_player_id_type(id_type).await.unwrap();
        rewards.grant(lower, "a", [("gold", 1)]).await.unwrap();
        rewards.grant(upper, "b", [("gold", 2)]).await.unwrap();
        rewards.grant(same_key, "c", [("gold", 4)]).await.unwrap();
        assert_eq!(rewards.balance(upper, "gold").await.unwrap(), expected);
        assert_eq!(
            rewards.void_event(upper, "b", "refunded").await.unwrap().balances["gold"],
            expected - 2
        );
        assert_eq!(rewards.ledger().audit().await.unwrap().violations, []);
    }
}
