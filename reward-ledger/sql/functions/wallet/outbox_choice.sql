-- The owner's choice of the outbox, which is the setting `outbox`. A wallet replaces it.

-- Fails unless a ledger without a wallet may record entries.
CREATE OR REPLACE FUNCTION reward_check_outbox() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_wallet_setting('outbox') IS NULL THEN
        RAISE 'this ledger would credit nobody; as its owner, choose kept balances (keepBalances or ledger_keep_balances), '
            'a wallet function (ledger_set_wallet) or the outbox (useOutbox, ledger_use_outbox or reward-ledger settings --outbox)'
            USING ERRCODE = '55000', CONSTRAINT = 'destination';
    END IF;
END
$$;

-- Also removes the wallet, if there is one.
CREATE OR REPLACE FUNCTION reward_store_outbox() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM reward_setting WHERE name IN ('wallet', 'wallet_spends', 'wallet_guard', 'outbox');
    INSERT INTO reward_setting VALUES ('outbox', 'on');
    PERFORM reward_bind_wallet(NULL, NULL, NULL, 'on');
END
$$;

-- Makes the ledger write its entries to the outbox, which only the owner can do. `changed` is 1, or 0 if the ledger used it
-- already. In that case the function takes no lock and succeeds for any role.
--
-- It raises 55000 if the ledger keeps balances or has a wallet function. Either of those can replace the outbox later.
--
-- Unlike most public functions, this runs with its caller's privileges.
CREATE OR REPLACE FUNCTION ledger_use_outbox(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused    text := @ENTER_SCHEMA_OF(changed)@;
    is_chosen boolean := reward_bound_settings() ->> 'outbox' IS NOT NULL;
BEGIN
    changed := 0;
    -- Any role may call this at every start, which must not stall the other writers.
    IF has_table_privilege('reward_setting', 'SELECT') THEN
        is_chosen := ARRAY(SELECT name FROM reward_setting WHERE name IN ('outbox', 'wallet', 'balances')) = '{outbox}';
    END IF;
    IF is_chosen THEN
        RETURN;
    END IF;

    PERFORM reward_lock_settings(), reward_begin(true);
    IF reward_keeps_balances() OR EXISTS (SELECT FROM reward_setting WHERE name = 'balances') THEN
        RAISE 'this ledger keeps balances, which the outbox does not replace' USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF reward_wallet() IS NOT NULL THEN
        RAISE 'the wallet function % gets the entries of this ledger, and is not replaced', reward_wallet()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    changed := (reward_wallet_setting('outbox') IS NULL)::integer;
    PERFORM reward_store_outbox();
END
$$;
