//! A ledger with a wallet that cannot be overdrawn, for the tests of what reaches that wallet.

use super::sql;

/// An application's migration, for the schema that is first in the search path.
pub(super) const WALLET: &str = "
    CREATE TABLE wallet (player bigint, item text, balance bigint NOT NULL CHECK (balance >= 0), PRIMARY KEY (player, item));
    CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id::bigint, entry.item, 0) ON CONFLICT DO NOTHING;
        UPDATE wallet SET balance = balance + entry.amount WHERE player = entry.player_id::bigint AND item = entry.item
        RETURNING balance
    $$;
    SELECT ledger_set_wallet('credit', guarded => false)";
pub(crate) const ALLOW_SPENDS: &str = "SELECT ledger_set_wallet('credit', spends => true)";
pub(crate) const GOLD: &str = "SELECT coalesce(sum(balance), 0) FROM wallet WHERE item = 'gold'";

/// Players from 1 to `players` have 500 gold each, from the event `pack` with the source key `pi_PLAYER`.
pub(crate) async fn shop(players: u32) -> String {
    let store = crate::postgres_ledger().await;
    sql(&store, WALLET).await;
    let grants = format!(
        r#"SELECT ledger_grant(p, 'pack', '{{"gold": 500}}', unfenced => true, source_key => 'pi_' || p)
        FROM generate_series(1, {players}) p"#
    );
    sql(&store, &grants).await;
    store
}
