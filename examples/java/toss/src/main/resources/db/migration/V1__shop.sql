SET LOCAL search_path = public, ledger;  -- the ledger can be in either

CREATE TABLE wallet (player bigint, item text, balance bigint NOT NULL, PRIMARY KEY (player, item));

CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
    INSERT INTO wallet VALUES (entry.player_id::bigint, entry.item, entry.amount)
    ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + excluded.balance RETURNING balance
$$;

SELECT ledger_set_wallet('credit');

CREATE TABLE orders (id text PRIMARY KEY, player bigint NOT NULL, amount bigint NOT NULL, paid boolean NOT NULL DEFAULT false);
