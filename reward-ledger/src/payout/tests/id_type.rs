//! Sheets for a ledger whose player ids are exact text.

use sha2::{Digest as _, Sha256};
use test_servers::sweep::sample;

use crate::payout::{InvalidPayout, Payout, PayoutOptions};
use crate::{Ledger, MemoryStore, PlayerIdType};

fn read(ids: &[String], player_id_type: PlayerIdType) -> Result<Payout, InvalidPayout> {
    let file = format!(
        "player_id,reward_event_id,item,amount\n{},a,gold,5",
        ids.join(",a,gold,5\n")
    );
    let options = PayoutOptions {
        player_id_type,
        ..PayoutOptions::default()
    };
    Payout::read(file.as_bytes(), &options)
}

fn hexadecimal_ids(seed: u32) -> Vec<String> {
    let id = |row| format!("{:.8}", hex::encode(Sha256::digest(format!("{seed}/{row}"))));
    (0..1_000).map(id).collect()
}

#[test]
fn hexadecimal_ids_are_read_as_typed() {
    let sheets = Vec::from_iter((0..20).map(hexadecimal_ids));
    assert!(sheets.iter().any(|ids| read(ids, PlayerIdType::Auto).is_err()));
    for ids in sample(3, sheets) {
        let payout = read(&ids, PlayerIdType::Text).unwrap();
        let players = payout.rows().iter().map(|row| row.player.canonical().to_string());
        assert_eq!(Vec::from_iter(players), ids);
    }
}

#[tokio::test]
async fn a_sheet_that_was_read_for_another_type_is_refused() {
    let ledger = Ledger::open(MemoryStore::new());
    ledger.set_player_id_type(PlayerIdType::Text).await.unwrap();
    let mut payout = read(&["7".to_owned()], PlayerIdType::Auto).unwrap();
    let error = payout.check(&ledger, None, |_| {}).await.unwrap_err();
    assert!(error.to_string().starts_with("player_id_type differs"), "{error}");
}
