-- The balances that the ledger keeps itself, in reward_kept_balance.
--
-- They are a wallet like any other, so reward_wallet_apply has the rules for costs and refunds. Debts are allowed.

CREATE OR REPLACE FUNCTION reward_keeps_balances() RETURNS boolean
LANGUAGE sql AS $$ SELECT reward_wallet() IS NOT DISTINCT FROM reward_kept_wallet() $$;

-- Adds an entry, and returns the new balance.
--
-- The entries that were written together can arrive in any order. `newest` is the highest id among them, or any higher one that
-- exists. An entry above it belongs to a later write, and closes the earlier ones, which keeps added_ids short.
CREATE OR REPLACE FUNCTION reward_add_to_balance(entry ledger_entry, newest bigint, OUT new_balance bigint)
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO reward_kept_balance AS b (player, item, balance, added_ids, newest_id)
    VALUES (reward_balance_player(entry.player_id), entry.item, entry.amount, ARRAY[entry.id], newest)
    ON CONFLICT (player, item) DO UPDATE SET balance = b.balance + excluded.balance,
        closed_id = CASE WHEN entry.id > b.newest_id THEN b.newest_id ELSE b.closed_id END,
        added_ids = CASE WHEN entry.id > b.newest_id THEN excluded.added_ids ELSE b.added_ids || entry.id END,
        newest_id = greatest(b.newest_id, newest)
    WHERE b.balance::numeric + excluded.balance BETWEEN -9223372036854775808 AND 9223372036854775807
    RETURNING balance INTO new_balance;
    IF NOT FOUND THEN
        -- As in the other stores, such a refund fails instead of becoming a dead letter.
        RAISE 'the balance of % would exceed 64 bits', to_json(entry.item)
            USING ERRCODE = CASE ledger_entry_kind() WHEN 'reversal' THEN '54000' ELSE '22003' END;
    END IF;
END
$$;

-- Every role that grants or voids can call this, so it adds only entries that this transaction has written, and each only once.
-- `entry` is a parameter only so that its type is fixed here.
CREATE OR REPLACE FUNCTION ledger_internal_credit(entries ledger_entry[],
    OUT size ledger_number, OUT balances bigint[], OUT entry ledger_entry)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(size)@;
    newest bigint;
BEGIN
    size := cardinality(entries);
    FOREACH entry IN ARRAY entries LOOP
        SELECT (SELECT max(id) FROM reward_ledger) INTO newest
        FROM reward_ledger l, reward_claim_of(l.player_id, l.reward_event_id) c
        WHERE l.id = entry.id AND reward_is_uncommitted(l.xmin) AND coalesce(c.player_text, c.player_id::text) = entry.player_id
            AND reward_item_name(l.item) = entry.item AND reward_wallet_amount(l.item, l.amount) = entry.amount
            AND NOT EXISTS (
                SELECT FROM reward_kept_balance b WHERE b.player = reward_balance_player(entry.player_id) AND b.item = entry.item
                    AND (entry.id <= b.closed_id OR entry.id = ANY (b.added_ids)));
        IF NOT FOUND THEN
            RAISE 'only the ledger may write its balances; use spend and grant' USING ERRCODE = 'FN011';
        END IF;
        balances := balances || reward_add_to_balance(entry, newest);
    END LOOP;
END
$$;

-- The wallet. An application's role has privileges on the public functions. The owner and the service may write the table
-- themselves, and also add the older entries of the outbox.
CREATE OR REPLACE FUNCTION reward_credit_kept_balances(entries ledger_entry[], OUT balances bigint[])
LANGUAGE plpgsql AS $$
DECLARE
    kept pg_catalog.oid := 'reward_kept_balance'::regclass;
BEGIN
    IF NOT has_table_privilege(kept, 'INSERT') OR NOT has_table_privilege(kept, 'UPDATE') OR row_security_active(kept) THEN
        IF has_function_privilege('ledger_internal_credit(ledger_entry[])'::regprocedure, 'EXECUTE') THEN
            balances := (ledger_internal_credit(entries)).balances;
            RETURN;
        END IF;
    END IF;
    FOR place IN 1 .. cardinality(entries) LOOP
        balances[place] := reward_add_to_balance(entries[place], (entries[place]).id);
    END LOOP;
END
$$;

-- What the balances must be. The settings are those of reward_compare_wallet.
CREATE OR REPLACE FUNCTION reward_entry_sums() RETURNS TABLE (player text, item text, balance numeric)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET enable_hashagg = off SET jit = off AS $$
    SELECT reward_balance_player(player) COLLATE "C", item, sum(balance) FROM (
        SELECT player COLLATE "C", item COLLATE "C", sum(amount) AS balance FROM reward_applied_entries() GROUP BY 1, 2
    ) spellings GROUP BY 1, 2
$$;

-- Computes the balances of imported or earlier entries. The caller keeps writers out.
CREATE OR REPLACE FUNCTION reward_rebuild_balances() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO reward_kept_balance (player, item, balance) SELECT * FROM reward_entry_sums()
    ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
END
$$;

-- For the audit. A missing row counts as 0.
CREATE OR REPLACE FUNCTION reward_kept_differences() RETURNS TABLE (player text, item text, wallet numeric, ledger numeric)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET jit = off AS $$
    SELECT player, item, coalesce(b.balance, 0)::numeric, coalesce(s.balance, 0)
    FROM reward_kept_balance b FULL JOIN reward_entry_sums() s USING (player, item)
    WHERE coalesce(b.balance, 0) <> coalesce(s.balance, 0) ORDER BY 1, 2
$$;

-- Fails unless an entry may bypass the wallet function. Call it after reward_check_numbering.
CREATE OR REPLACE FUNCTION reward_check_own_wallet(wallet text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF wallet = reward_kept_wallet() THEN
        RAISE 'this ledger keeps the balances, which this call would bypass; use grant, spend, voidEvent or voidSource '
            '(ledger_grant, ledger_spend, ledger_void_event or ledger_void_source_key)' USING ERRCODE = '55000', CONSTRAINT = 'wallet';
    END IF;
    PERFORM reward_check_wallet_filled();
END
$$;

-- Before another wallet is registered. It then starts as after an import: see wallet_fill.sql.
CREATE OR REPLACE FUNCTION reward_stop_keeping_balances() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO reward_setting SELECT 'balances', 'kept' WHERE EXISTS (SELECT FROM reward_claim) ON CONFLICT DO NOTHING;
    DELETE FROM reward_kept_balance WHERE true;
END
$$;

-- Unlike most public functions, this runs with its caller's privileges. `changed` is 1, or 0 if the ledger kept them already.
CREATE OR REPLACE FUNCTION ledger_keep_balances(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused      text := @ENTER_SCHEMA_OF(changed)@;
    wallet      text := reward_bound_settings() ->> 'wallet';
    awaits_fill boolean;
BEGIN
    changed := 0;
    -- Any role may call this at every start, which must not stall the other writers.
    IF has_table_privilege('reward_setting', 'SELECT') THEN
        wallet := reward_wallet();
    END IF;
    IF wallet = reward_kept_wallet() THEN
        RETURN;
    END IF;

    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import();
    IF reward_keeps_balances() THEN
        RETURN;
    END IF;
    DELETE FROM reward_setting WHERE name = 'balances';
    awaits_fill := FOUND;
    unused := set_config('reward.awaits_fill', '', true);
    -- An export can name a wallet function of an earlier database.
    IF reward_wallet() IS NOT NULL AND NOT (awaits_fill AND reward_wallet_problem() IS NOT NULL) THEN
        RAISE 'the wallet function % keeps the balances of this ledger, and is not replaced', reward_wallet()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF NOT awaits_fill AND EXISTS (SELECT FROM reward_claim) THEN
        RAISE 'this ledger already has claims, which went to its outbox or another wallet; to keep balances, deliver them, '
            'export the ledger, and import it into a new one that keeps balances' USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    PERFORM reward_rebuild_balances(), reward_store_wallet(reward_kept_wallet(), reward_kept_wallet());
    changed := 1;
END
$$;

-- Fails if row-level security hides balances, which would otherwise read as 0.
CREATE OR REPLACE FUNCTION reward_balances(player_id text, only_item text) RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused    pg_catalog.text := reward_check_import();
    canonical pg_catalog.text := (reward_player(player_id, reward_widened_id_type())).canonical;
BEGIN
    IF NOT reward_keeps_balances() THEN
        RAISE 'this ledger keeps no balances; %', coalesce('read them from the table of the wallet function ' || reward_wallet(),
            'before its first grant, call keepBalances (keep_balances, serve --keep-balances or ledger_keep_balances)')
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    ELSIF row_security_active('reward_kept_balance') THEN
        RAISE 'row-level security applies to reward_kept_balance, and could hide balances; disable it on that table'
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    ELSIF only_item IS NULL THEN
        RETURN QUERY SELECT b.item, b.balance::ledger_number FROM reward_kept_balance b WHERE player = canonical ORDER BY 1;
    ELSE
        RETURN QUERY SELECT b.item, b.balance::ledger_number FROM reward_kept_balance b WHERE player = canonical AND b.item = only_item;
    END IF;
END
$$;

-- An application that shares the schema may well have a ledger_balances, whose calls an overload would capture or make ambiguous.
CREATE OR REPLACE FUNCTION ledger_kept_balances(player @ANY_OF(text, bigint, uuid)@, only_item text DEFAULT NULL)
RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(balance)@;
BEGIN
    RETURN QUERY SELECT * FROM reward_balances(player::text, only_item);
END
$$;

-- The view for joins and reports. With its second source, it cannot be written.
DO $$
DECLARE
    is_new boolean := to_regclass('ledger_kept_balances') IS NULL;
BEGIN
CREATE OR REPLACE VIEW ledger_kept_balances AS
    SELECT player, item, balance FROM reward_kept_balance, (SELECT) read_only;

    PERFORM reward_revoke_default_privileges('ledger_kept_balances') WHERE is_new;
END
$$;
