-- The declaration that a wallet stops refunds at zero, and so forgives the rest.
--
-- The setting `wallet_stops_at_zero` has the name of the wallet that was declared to do so. Another wallet does not inherit it.
-- The setting `opening_prefix` has the beginning of the event ids under which the application records opening balances.

-- Without a wallet function, an outbox target applies the entries.
CREATE OR REPLACE FUNCTION reward_wallet_name() RETURNS text
LANGUAGE sql AS $$ SELECT coalesce(reward_wallet(), 'application') $$;

CREATE OR REPLACE FUNCTION reward_forgives_debts() RETURNS boolean
LANGUAGE sql AS $$ SELECT (reward_wallet_setting('wallet_stops_at_zero') = reward_wallet_name()) IS true $$;

-- Declares whether the wallet stops refunds at zero. The wallet audit then accepts the part of a refund that the wallet did not
-- take as a forgiven debt. The declaration does not change how a refund is applied, and is refused for kept balances. `changed`
-- is 1, or 0 if the ledger had this declaration, in which case no writer is delayed.
--
-- If you have recorded opening balances, pass the beginning of their event ids as `opening_prefix`. An opening balance makes
-- the ledger equal to the wallet, so the audit then counts only the refunds that follow the player's last opening balance of
-- that item. A null prefix keeps the stored one, and an empty one removes it.
--
-- The declaration applies to the registered wallet function, or to the outbox target if there is none. Repeat it after you
-- register another function, or restore a schema-only dump.
CREATE OR REPLACE FUNCTION ledger_set_stops_at_zero(stops boolean, opening_prefix text DEFAULT NULL, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
BEGIN
    IF stops IS NULL THEN
        RAISE 'stops must not be null' USING ERRCODE = '23514';
    ELSIF stops AND reward_keeps_balances() THEN
        RAISE 'this ledger keeps the balances, and a refund can leave them negative; only your own wallet can stop at zero'
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    changed := (stops <> reward_forgives_debts()
        OR (opening_prefix <> coalesce(reward_wallet_setting('opening_prefix'), '')) IS true)::integer;
    IF changed = 1 THEN
        PERFORM reward_lock_settings();
        DELETE FROM reward_setting WHERE name = 'wallet_stops_at_zero';
        INSERT INTO reward_setting SELECT 'wallet_stops_at_zero', reward_wallet_name() WHERE stops;
        DELETE FROM reward_setting WHERE name = 'opening_prefix' AND opening_prefix IS NOT NULL;
        INSERT INTO reward_setting SELECT 'opening_prefix', opening_prefix WHERE opening_prefix <> '';
    END IF;
END
$$;
