-- Compares an application's balances with the ledger. The functions are stable, so they read both in their caller's snapshot.

-- The rows of the application's query, table or view, which is resolved under the search path `path`.
CREATE OR REPLACE FUNCTION reward_wallet_rows(balances text, path text) RETURNS TABLE (player text, item text, balance numeric)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    source text := btrim(balances, E'; \t\r\n');
    unused text := set_config('search_path', path, true);
BEGIN
    IF source ~ '^("[^"]*"|[^[:space:]"(])+$' THEN
        SELECT format('SELECT %s FROM %s', CASE count(*) WHEN 3 THEN 'player, item, balance' ELSE '*' END, source) INTO source
        FROM pg_catalog.pg_attribute WHERE attrelid = source::regclass AND attname IN ('player', 'item', 'balance');
    END IF;
    -- The union refuses a fourth column. The line break ends a comment in the query.
    RETURN QUERY EXECUTE format(
        E'SELECT p::text, i::text, b::numeric FROM ((%s\n) UNION ALL SELECT NULL, NULL, NULL WHERE false) wallet (p, i, b)', source);
EXCEPTION
    WHEN insufficient_privilege THEN
        RAISE 'cannot read the wallet: %', SQLERRM USING ERRCODE = SQLSTATE;
    WHEN syntax_error_or_access_rule_violation OR invalid_schema_name OR data_exception THEN
        RAISE 'cannot read the wallet: %; pass a query, table or view with the three columns player, item and balance', SQLERRM
            USING ERRCODE = SQLSTATE;
END
$$;

-- The entries that have been applied, with players as they were spelled. A missing outbox row was delivered.
-- A refund is what ledger_entry_kind calls a reversal. Returns count within the rest, as in reward_entries.
CREATE OR REPLACE FUNCTION reward_applied_entries()
RETURNS TABLE (id bigint, player_key bigint, player text, item text, amount bigint, is_refund boolean)
LANGUAGE sql STABLE AS $$
    SELECT id, player_id, coalesce(player_text, player_id::text), reward_item_name(item), reward_wallet_amount(item, amount), is_refund
    FROM (
        SELECT claim_id AS id, player_id, player_text, item, amount, reward_is_cost(item) AND reward_is_part(receipt) AS is_refund
        FROM reward_claim
        UNION ALL
        SELECT reversal_id, c.player_id, player_text, item, reward_parts_sum(c.player_id, claim_id, receipt) - amount,
            NOT reward_is_of_spend(receipt)
        FROM reward_reversal JOIN reward_claim c USING (claim_id) WHERE NOT reward_is_part(receipt)
    ) entries
    WHERE NOT EXISTS (SELECT FROM reward_outbox o WHERE o.claim_id = entries.id AND o.state <> 'delivered')
$$;

-- What a wallet that stops refunds at zero has forgiven a player: the deepest debt that a refund leaves in the ledger.
-- An opening balance makes the ledger equal to the wallet, so earlier refunds do not count: see forgiven_debts.sql.
CREATE OR REPLACE FUNCTION reward_forgiven_debt(player_key bigint, item text) RETURNS numeric
LANGUAGE sql STABLE AS $$
    WITH history AS (
        SELECT e.id, e.is_refund, sum(e.amount) OVER (ORDER BY e.id) AS balance FROM reward_applied_entries() e
        WHERE e.player_key = $1 AND e.item = $2
    ), openings AS (
        SELECT claim_id FROM reward_claim c
        WHERE c.player_id = $1 AND reward_item_name(c.item) = $2
            AND starts_with(reward_event_id, (SELECT value FROM reward_setting WHERE name = 'opening_prefix'))
    )
    SELECT greatest(0, -min(balance)) FROM history WHERE is_refund AND id > ALL (TABLE openings)
$$;

-- The balances that differ from the sum of their entries, or are spread over several rows. A missing row counts as 0.
-- `is_forgiven` assumes a wallet that stops refunds at zero.
--
-- The settings undo those of the service. It sorts, because a hash aggregate cannot spill to disk in PostgreSQL 12.
CREATE OR REPLACE FUNCTION reward_compare_wallet(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number, is_forgiven boolean, is_missing boolean)
LANGUAGE plpgsql STABLE
SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET enable_hashagg = off SET jit = off AS $$
DECLARE
    unused  pg_catalog.text := reward_check_import();
    id_type pg_catalog.text := reward_player_id_type();
BEGIN
    path := reward_wallet_path(reward_wallet(), path);
    RETURN QUERY
        WITH amounts (id, name, held, recorded, key) AS (
            SELECT w.player COLLATE "C", w.item COLLATE "C", coalesce(w.balance, 0), 0, NULL FROM reward_wallet_rows(balances, path) w
            UNION ALL
            SELECT e.player COLLATE "C", e.item COLLATE "C", 0, e.amount, e.player_key FROM reward_applied_entries() e
        )
        SELECT coalesce(min(id) FILTER (WHERE held <> 0), min(id)), name, sum(held), sum(recorded),
            (count(*) FILTER (WHERE held <> 0))::ledger_number,
            CASE WHEN count(key) > 0 AND sum(held) > sum(recorded) AND count(*) FILTER (WHERE held <> 0) <= 1
                THEN sum(held) - sum(recorded) = reward_forgiven_debt(min(key), name) ELSE false END,
            count(key) = count(*)
        FROM amounts
        GROUP BY CASE WHEN (id ~ '^[1-9][0-9]*$' AND octet_length(id) < 19) OR reward_is_canonical_uuid(id) THEN id
            ELSE coalesce(reward_player_of_type(id, id_type), id) END, name
        HAVING sum(held) <> sum(recorded) OR count(*) FILTER (WHERE held <> 0) > 1;
END
$$;

-- The same, but fails if row security may have caused a difference. A policy that shows every row is no reason to fail.
CREATE OR REPLACE FUNCTION reward_wallet_gaps(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number, equals_debt boolean)
LANGUAGE plpgsql STABLE SET row_security = off AS $$
DECLARE
    is_missing boolean;
BEGIN
    RETURN QUERY SELECT c.player, c.item, c.wallet, c.ledger, c.wallet_rows, c.is_forgiven FROM reward_compare_wallet(balances, path) c;
EXCEPTION WHEN insufficient_privilege THEN
    -- If a privilege is missing, this fails again.
    PERFORM set_config('row_security', 'on', true);
    FOR player, item, wallet, ledger, wallet_rows, equals_debt, is_missing IN SELECT * FROM reward_compare_wallet(balances, path) LOOP
        IF is_missing OR row_security_active('reward_claim') OR row_security_active('reward_reversal')
            OR row_security_active('reward_outbox') THEN
            RAISE 'row-level security may hide rows of player % from role %; run the audit as a role that bypasses it (%)',
                player, current_user, SQLERRM USING ERRCODE = 'insufficient_privilege';
        END IF;
        RETURN NEXT;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_findings(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number, is_forgiven boolean)
LANGUAGE sql STABLE AS $$
    SELECT player, item, wallet, ledger, wallet_rows, equals_debt AND (SELECT reward_forgives_debts())
    FROM reward_wallet_gaps(balances, path)
$$;

CREATE OR REPLACE FUNCTION reward_wallet_differences(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE sql STABLE AS $$
    SELECT player, item, wallet, ledger, wallet_rows FROM reward_wallet_findings(balances, path) WHERE NOT is_forgiven
$$;

-- Compares the wallet with the ledger. `balances` is a query that returns the player, the item and the balance, such as 'SELECT
-- id, ''gold'', gold FROM member'. It can also be the name of a table or view that has just those three columns, or that has
-- columns named player, item and balance. It is run as SQL, so never build it from a user's input. The caller needs SELECT on
-- the ledger's tables.
--
-- It returns a row for each difference. `player` and `item` name the balance, `wallet` and `ledger` are the sums on each side,
-- and `wallet_rows` is the number of your rows that have such a balance. An entry that has not been delivered counts as 0.
--
-- If the wallet is declared to stop at zero, its forgiven debts are omitted, unless `include_forgiven` is true. If row-level
-- security may have caused a difference, the function raises 42501.
CREATE OR REPLACE FUNCTION ledger_audit_wallet(balances text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(wallet_rows)@;
BEGIN
    RETURN QUERY SELECT * FROM reward_wallet_differences(balances, path);
    unused := set_config('search_path', path, true);
END
$$;

-- An unrecorded opening balance can equal a forgiven debt, so a caller that records those needs every row.
CREATE OR REPLACE FUNCTION ledger_audit_wallet(balances text, include_forgiven boolean)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(wallet_rows)@;
BEGIN
    RETURN QUERY SELECT f.player, f.item, f.wallet, f.ledger, f.wallet_rows FROM reward_wallet_findings(balances, path) f
        WHERE include_forgiven OR NOT f.is_forgiven;
    unused := set_config('search_path', path, true);
END
$$;
