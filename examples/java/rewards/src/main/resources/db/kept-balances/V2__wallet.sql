SET LOCAL search_path = public, ledger;  -- the ledger can be in either

CREATE TABLE wallet (player bigint, item text, balance bigint NOT NULL, equipped boolean NOT NULL DEFAULT false, PRIMARY KEY (player, item));

CREATE FUNCTION credit(entry ledger_entry, OUT new_balance bigint) LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO wallet VALUES (entry.player_id::bigint, entry.item, 0) ON CONFLICT DO NOTHING;
    UPDATE wallet SET balance = balance + entry.amount
    WHERE player = entry.player_id::bigint AND item = entry.item
    RETURNING balance INTO new_balance;
END $$;

SELECT ledger_set_wallet('credit', spends => true);
SELECT ledger_guard_balance('wallet', 'balance');
SELECT ledger_fill_wallet('wallet');
