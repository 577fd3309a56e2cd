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
EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name OR data_exception THEN
    RAISE 'cannot read the wallet: %; pass a query, table or view with the three columns player, item and balance', SQLERRM
        USING ERRCODE = SQLSTATE;
END
$$;

-- What the applied entries add to each balance, with players as they were spelled. A missing outbox row was delivered.
CREATE OR REPLACE FUNCTION reward_applied_amounts() RETURNS TABLE (player text, item text, amount bigint)
LANGUAGE sql STABLE AS $$
    SELECT coalesce(player_text, player_id::text), reward_item_name(item), reward_wallet_amount(item, amount)
    FROM (
        SELECT claim_id AS id, player_id, player_text, item, amount FROM reward_claim
        UNION ALL
        SELECT reversal_id, c.player_id, player_text, item, -amount FROM reward_reversal JOIN reward_claim c USING (claim_id)
    ) entries
    WHERE NOT EXISTS (SELECT FROM reward_outbox o WHERE o.claim_id = id AND o.state <> 'delivered')
$$;

-- The balances that differ from the ledger, or are spread over several rows. A missing row counts as 0.
--
-- The settings undo those of the service. It sorts, because a hash aggregate cannot spill to disk in PostgreSQL 12.
CREATE OR REPLACE FUNCTION reward_wallet_differences(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE plpgsql STABLE
SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET enable_hashagg = off SET jit = off AS $$
DECLARE
    unused  pg_catalog.text := reward_check_import();
    id_type pg_catalog.text := reward_player_id_type();
BEGIN
    path := reward_wallet_path(reward_wallet(), path);
    RETURN QUERY
        WITH amounts (id, name, held, recorded) AS (
            SELECT w.player COLLATE "C", w.item COLLATE "C", coalesce(w.balance, 0), 0 FROM reward_wallet_rows(balances, path) w
            UNION ALL
            SELECT a.player COLLATE "C", a.item COLLATE "C", 0, a.amount FROM reward_applied_amounts() a
        )
        SELECT coalesce(min(id) FILTER (WHERE held <> 0), min(id)), name, sum(held), sum(recorded),
            (count(*) FILTER (WHERE held <> 0))::ledger_number
        FROM amounts
        GROUP BY CASE WHEN (id ~ '^[1-9][0-9]*$' AND octet_length(id) < 19) OR reward_is_canonical_uuid(id) THEN id
            ELSE coalesce(reward_player_of_type(id, id_type), id) END, name
        HAVING sum(held) <> sum(recorded) OR count(*) FILTER (WHERE held <> 0) > 1;
END
$$;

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
