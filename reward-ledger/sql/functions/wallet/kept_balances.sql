-- The balances that the ledger keeps itself, in reward_kept_balance.
--
-- They are registered like a wallet function that takes spends and allows debts. kept_writes.sql changes them.

CREATE OR REPLACE FUNCTION reward_keeps_balances() RETURNS boolean
LANGUAGE sql AS $$ SELECT reward_wallet() IS NOT DISTINCT FROM reward_kept_wallet() $$;

-- What the balances must be. The settings are those of reward_compare_wallet.
CREATE OR REPLACE FUNCTION reward_entry_sums() RETURNS TABLE (player text, item text, balance numeric)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET enable_hashagg = off SET jit = off AS $$
    SELECT reward_balance_player(player) COLLATE "C", item, sum(balance) FROM (
        SELECT player COLLATE "C", item COLLATE "C", sum(amount) AS balance FROM reward_applied_entries() GROUP BY 1, 2
    ) spellings GROUP BY 1, 2
$$;

-- What one balance must be, or null if it has no entry.
CREATE OR REPLACE FUNCTION reward_entry_sum(player_id text, item text) RETURNS numeric
LANGUAGE plpgsql STABLE AS $$
DECLARE
    parsed pg_catalog.record := reward_player(player_id, reward_widened_id_type());
BEGIN
    RETURN (
        SELECT sum(e.amount) FROM reward_applied_entries() e
        WHERE e.player_key = parsed.key AND e.item = $2 AND reward_balance_player(e.player) = parsed.canonical);
END
$$;

-- For the audit. A missing row counts as 0.
CREATE OR REPLACE FUNCTION reward_kept_differences() RETURNS TABLE (player text, item text, wallet numeric, ledger numeric)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET jit = off AS $$
    SELECT player, item, coalesce(b.balance, 0)::numeric, coalesce(s.balance, 0)
    FROM reward_kept_balance b FULL JOIN reward_entry_sums() s USING (player, item)
    WHERE coalesce(b.balance, 0) <> coalesce(s.balance, 0) ORDER BY 1, 2
$$;

-- Computes the balances of imported or earlier entries. The caller keeps writers out.
--
-- The balances start from nothing, so an undelivered entry counts even if a target has applied it. A discarded entry does not, nor
-- does its undelivered reversal, nor a dead grant whose reversal was discarded. The rule is that of core/delivery.rs.
CREATE OR REPLACE FUNCTION reward_rebuild_balances() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE reward_outbox o SET in_doubt = false, ended_ms = reward_now_ms(), due_ms = NULL, owner = NULL, since_ms = NULL,
        (state, note) = (
            SELECT CASE WHEN is_cancelled THEN 'discarded' ELSE 'delivered' END,
                CASE WHEN is_cancelled THEN 'not credited: its grant or reversal was discarded' ELSE 'credited' END
            FROM (SELECT reward_outbox_state(o.about) = 'discarded' OR (o.state = 'dead' AND EXISTS (
                SELECT FROM reward_reversal v WHERE v.claim_id = o.claim_id AND reward_outbox_state(v.reversal_id) = 'discarded'))
            ) pair (is_cancelled))
    WHERE state NOT IN ('delivered', 'discarded');
    PERFORM set_config('reward.writes_balances', 'on', true);
    BEGIN
        INSERT INTO reward_kept_balance (player, item, balance) SELECT * FROM reward_entry_sums()
        ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
    EXCEPTION WHEN numeric_value_out_of_range THEN
        RAISE 'the balance of % would exceed 64 bits; void one of its grants first', (
            SELECT format('%s of player %s', to_json(item), player) FROM reward_entry_sums() ORDER BY abs(balance) DESC LIMIT 1)
            USING ERRCODE = '22003';
    END;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

-- Sets each kept balance to the sum of its entries. It reads every entry, and blocks all writes meanwhile. Like
-- ledger_keep_balances, this runs with its caller's privileges. `corrected` counts the balances that differed.
CREATE OR REPLACE FUNCTION ledger_rebuild_balances(OUT corrected ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(corrected)@;
BEGIN
    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import(), reward_check_kept_balances(), set_config('reward.writes_balances', 'on', true);
    INSERT INTO reward_kept_balance (player, item, balance) SELECT player, item, ledger FROM reward_kept_differences()
    ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
    GET DIAGNOSTICS corrected = ROW_COUNT;
    PERFORM set_config('reward.writes_balances', '', true);
END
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
    PERFORM set_config('reward.writes_balances', 'on', true);
    DELETE FROM reward_kept_balance WHERE true;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

-- How to start keeping balances, for a ledger without a wallet.
CREATE OR REPLACE FUNCTION reward_keep_remedy() RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN EXISTS (SELECT FROM reward_claim)
        THEN format('as the ledger''s owner, run SELECT %s.ledger_keep_balances(pending => ''credit''), which also credits the '
            'grants that wait in the outbox', relnamespace::regnamespace)
        ELSE 'before its first grant, call keepBalances (keep_balances, serve --keep-balances or ledger_keep_balances)' END
    FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass
$$;

-- Returns whether the ledger did not keep the balances yet. If `credits_pending`, it may have claims that were never sent.
CREATE OR REPLACE FUNCTION reward_keep_balances(credits_pending boolean) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    wallet      pg_catalog.text := reward_bound_settings() ->> 'wallet';
    awaits_fill boolean;
BEGIN
    -- Any role may call this at every start, which must not stall the other writers.
    IF has_table_privilege('reward_setting', 'SELECT') THEN
        wallet := reward_wallet();
    END IF;
    IF wallet = reward_kept_wallet() THEN
        RETURN false;
    END IF;

    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import();
    IF reward_keeps_balances() THEN
        RETURN false;
    END IF;
    DELETE FROM reward_setting WHERE name = 'balances';
    awaits_fill := FOUND;
    PERFORM set_config('reward.awaits_fill', '', true);
    -- An export can name a wallet function of an earlier database.
    IF reward_wallet() IS NOT NULL AND NOT (awaits_fill AND reward_wallet_problem() IS NOT NULL) THEN
        RAISE 'the wallet function % keeps the balances of this ledger, and is not replaced', reward_wallet()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF NOT awaits_fill
        AND (EXISTS (SELECT FROM reward_applied_entries()) OR EXISTS (SELECT FROM reward_outbox WHERE epoch > 0 OR tries > 0)) THEN
        RAISE 'this ledger already has claims, which may have been delivered to another wallet; to keep balances, export the '
            'ledger, and import it into a new one that keeps balances'
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF NOT awaits_fill AND NOT credits_pending AND EXISTS (SELECT FROM reward_claim) THEN
        RAISE 'this ledger already has claims, none of which was sent; to keep balances, %', reward_keep_remedy()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    PERFORM reward_rebuild_balances(), reward_store_wallet(reward_kept_wallet(), reward_kept_wallet());
    RETURN true;
END
$$;

-- Makes the ledger keep the balances, which only the owner can do. `changed` is 1, or 0 if the ledger kept them already. In
-- that case the function takes no lock and succeeds for any role, so a program can call it at every start.
--
-- It raises 55000 if a wallet function is registered, or if the ledger already has claims. There are two exceptions for claims.
-- With pending => 'credit', it credits the claims that wait in the outbox, unless any has been sent. If the ledger awaits a
-- fill, as after an import, it computes the balances from the entries.
--
-- Kept balances accept spends, and can become negative after a refund. A ledger that keeps them refuses ledger_record_paid and
-- ledger_mark_credited.
--
-- Unlike most public functions, this runs with its caller's privileges.
CREATE OR REPLACE FUNCTION ledger_keep_balances(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
BEGIN
    changed := reward_keep_balances(false)::integer;
END
$$;

CREATE OR REPLACE FUNCTION ledger_keep_balances(pending text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
BEGIN
    IF pending <> 'credit' THEN
        RAISE 'pending must be credit, not %', quote_literal(pending) USING ERRCODE = '23514';
    END IF;
    changed := reward_keep_balances(pending IS NOT NULL)::integer;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_kept_balances() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT reward_keeps_balances() THEN
        RAISE 'this ledger keeps no balances; %',
            coalesce('read them from the table of the wallet function ' || reward_wallet(), reward_keep_remedy())
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    END IF;
END
$$;

-- Fails if row-level security hides balances, which would otherwise read as 0.
CREATE OR REPLACE FUNCTION reward_check_readable_balances() RETURNS void
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused pg_catalog.text := reward_check_import();
BEGIN
    unused := reward_check_kept_balances();
    IF row_security_active('reward_kept_balance') THEN
        RAISE 'row-level security applies to reward_kept_balance, and could hide balances; disable it on that table'
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_balances(player_id text, only_item text) RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused    pg_catalog.text := reward_check_readable_balances();
    canonical pg_catalog.text := (reward_player(player_id, reward_widened_id_type())).canonical;
BEGIN
    IF only_item IS NULL THEN
        RETURN QUERY SELECT b.item, b.balance::ledger_number FROM reward_kept_balance b WHERE player = canonical ORDER BY 1;
    ELSE
        RETURN QUERY SELECT b.item, b.balance::ledger_number FROM reward_kept_balance b WHERE player = canonical AND b.item = only_item;
    END IF;
END
$$;

-- The balance of each player's item, in their order.
CREATE OR REPLACE FUNCTION reward_item_balances(player_ids text[], items text[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused  pg_catalog.text := reward_check_readable_balances();
    id_type pg_catalog.text := reward_widened_id_type();
BEGIN
    RETURN QUERY SELECT coalesce((SELECT balance FROM reward_kept_balance b WHERE player = canonical AND b.item = wanted.item), 0)::bigint
    FROM (SELECT (reward_player(id, id_type)).canonical, item FROM unnest(player_ids, items) given (id, item) OFFSET 0) wanted;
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
