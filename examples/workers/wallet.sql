-- The workers' wallet. The ledger calls `credit` for every grant, spend and reversal.
CREATE TABLE wallet (player bigint, item text, balance bigint NOT NULL, PRIMARY KEY (player, item));

CREATE FUNCTION credit(entry ledger.ledger_entry, OUT new_balance bigint) LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO wallet VALUES (entry.player_id::bigint, entry.item, 0) ON CONFLICT DO NOTHING;
    UPDATE wallet SET balance = balance + entry.amount
    WHERE player = entry.player_id::bigint AND item = entry.item
    RETURNING balance INTO new_balance;
END $$;
SELECT ledger.ledger_set_wallet('credit', spends => true);
SELECT ledger.ledger_guard_balance('wallet', 'balance');
