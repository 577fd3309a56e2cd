-- Checks entries while the ledger awaits the fill of a wallet, which wallet_fill.sql describes.
--
-- The application may have copied the balances itself. An entry is accepted if the wallet function's result proves that.
--
-- A first entry for an item would pass even in an empty wallet, so the function also gets a trial grant for another
-- balance. If the wallet rejects the trial or its row is locked, the next balance is tried, up to 16.

CREATE OR REPLACE FUNCTION reward_fill_remedy() RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format('run SELECT %s.ledger_fill_wallet(''wallet'') with the name of your table', relnamespace::regnamespace)
    FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass
$$;

-- Whether this transaction found the setting. A caller may be unable to read its table.
CREATE OR REPLACE FUNCTION reward_awaits_fill() RETURNS boolean
LANGUAGE sql STABLE AS $$ SELECT current_setting('reward.awaits_fill', true) IS NOT DISTINCT FROM reward_ledger_lock()::text $$;

-- Refuses an entry that no wallet function will see. Programs treat this error like a broken wallet function: they show its
-- message, and store nothing.
CREATE OR REPLACE FUNCTION reward_check_wallet_filled() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF reward_awaits_fill() THEN
        RAISE 'the ledger''s balances are not in a wallet yet; as its owner, call keepBalances (keep_balances or '
            'ledger_keep_balances), or register a wallet function and %', reward_fill_remedy()
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
END
$$;

-- Called by a write that finds the setting.
CREATE OR REPLACE FUNCTION reward_await_fill() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('reward.awaits_fill', reward_ledger_lock()::text, true);
    PERFORM reward_check_wallet_filled() WHERE reward_wallet() IS NULL;
END
$$;

-- The balance that each of these new entries must leave. Other entries from the first one's id on are not applied yet.
CREATE OR REPLACE FUNCTION reward_expected_balances(entries ledger_entry[]) RETURNS numeric[]
LANGUAGE sql STABLE AS $$
    WITH added AS (
        SELECT ordinality AS place, min(id) OVER () AS first_id, item, amount, reward_player(player_id, reward_widened_id_type()) AS player
        FROM unnest(entries) WITH ORDINALITY
    )
    SELECT array_agg(balance ORDER BY place) FROM (
        SELECT place, sum(amount) OVER (PARTITION BY (player).canonical, item ORDER BY place) + (
            SELECT coalesce(sum(e.amount), 0) FROM reward_applied_entries() e
            WHERE e.player_key = (a.player).key AND e.item = a.item AND e.id < a.first_id
                AND reward_balance_player(e.player) = (a.player).canonical) AS balance
        FROM added a) expected
$$;

-- Trial grants for other balances than those of `entries`, none of which is zero. They are taken from the players with these
-- keys. A wallet may have stopped a debt at zero, so debts come last.
CREATE OR REPLACE FUNCTION reward_fill_samples(entries ledger_entry[], player_keys bigint[]) RETURNS ledger_entry[]
LANGUAGE sql STABLE AS $$
    SELECT ARRAY(
        SELECT ROW(9223372036854775807, min(e.player), 'imported-balance#0', e.item, 1)::ledger_entry
        FROM unnest(player_keys) key, LATERAL (SELECT * FROM reward_applied_entries() WHERE player_key = key OFFSET 0) e
        WHERE (reward_balance_player(e.player), e.item) NOT IN (SELECT reward_balance_player(player_id), item FROM unnest(entries))
        GROUP BY reward_balance_player(e.player), e.item HAVING sum(e.amount) <> 0
            -- This transaction may have written entries that it has yet to apply.
            AND NOT bool_or(e.id > (entries[1]).id AND (SELECT reward_is_uncommitted(xmin) FROM reward_ledger WHERE id = e.id))
        ORDER BY sum(e.amount) < 0, min(e.id) LIMIT 16)
$$;

-- A first entry would have the same result in an empty wallet, so it needs `samples`. There are none if the ledger has no
-- other balance.
CREATE OR REPLACE FUNCTION reward_fill_expectation(entries ledger_entry[], OUT balances numeric[], OUT samples ledger_entry[])
LANGUAGE plpgsql STABLE AS $$
DECLARE
    players bigint := 16;
    keys    bigint[];
BEGIN
    balances := reward_expected_balances(entries);
    samples := '{}';
    WHILE balances[1] = (entries[1]).amount LOOP
        keys := ARRAY(SELECT DISTINCT player_id FROM reward_claim ORDER BY 1 LIMIT players);
        samples := reward_fill_samples(entries, keys);
        EXIT WHEN cardinality(samples) > 0 OR cardinality(keys) < players;
        players := players * 8;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_expectation(entries ledger_entry[],
    OUT size ledger_number, OUT balances numeric[], OUT samples ledger_entry[])
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused   text := @ENTER_SCHEMA_OF(size)@;
    expected record := reward_fill_expectation(entries);
BEGIN
    size := cardinality(entries);
    balances := expected.balances;
    samples := expected.samples;
END
$$;

-- Fails unless the wallet function returned the ledger's own sums, and returns the samples to try next.
--
-- `balances` is null if the function rejected an entry. Its error stands, unless the cause may be a missing balance: an entry
-- is a debit, and the ledger has enough for all of them.
CREATE OR REPLACE FUNCTION reward_compare_filled(entries ledger_entry[], balances bigint[]) RETURNS ledger_entry[]
LANGUAGE plpgsql AS $$
DECLARE
    expected pg_catalog.record;
BEGIN
    -- The service's role may have privileges only on tables.
    IF has_function_privilege('ledger_internal_expectation(ledger_entry[])'::regprocedure, 'EXECUTE') THEN
        expected := ledger_internal_expectation(entries);
    ELSE
        expected := reward_fill_expectation(entries);
    END IF;
    FOR place IN 1 .. cardinality(entries) LOOP
        IF balances[place] <> expected.balances[place]
            OR (balances IS NULL AND (entries[place]).amount < 0 AND 0 <= ALL (expected.balances)) THEN
            RAISE 'the ledger''s balances are not in the wallet yet: player % has % of %, but the wallet function %; '
                'as the ledger''s owner, %', (entries[place]).player_id, expected.balances[place] - (entries[place]).amount,
                to_json((entries[place]).item),
                coalesce('found ' || balances[place]::numeric - (entries[place]).amount, 'rejected a debit'), reward_fill_remedy()
                USING ERRCODE = '55000', CONSTRAINT = 'balances';
        END IF;
    END LOOP;
    RETURN expected.samples;
END
$$;

-- Checks the results of new entries, and then tries the samples until the wallet has applied one. A trial is rolled back, and
-- proves nothing if it is rejected or its row is busy. Its sum is read while it has the row locked.
CREATE OR REPLACE FUNCTION reward_prove_filled(wallet text, entries ledger_entry[], balances bigint[], path text) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
DECLARE
    own_path pg_catalog.text := current_setting('search_path');
    samples  entries%TYPE := reward_compare_filled(entries, balances);
    violated pg_catalog.text;
    problem  pg_catalog.text;
BEGIN
    FOR place IN 1 .. cardinality(samples) LOOP
        BEGIN
            PERFORM set_config('reward.entry_kind', 'grant', true);
            balances := reward_bound_wallet(wallet, samples[place:place], path);
            PERFORM set_config('search_path', own_path, true);
            IF balances[1] IS NULL THEN
                RAISE 'it returned null instead of the new balance';
            END IF;
            PERFORM reward_compare_filled(samples[place:place], balances);
            RAISE SQLSTATE 'FN0OK';
        EXCEPTION
            WHEN SQLSTATE 'FN0OK' THEN
                RETURN;
            WHEN OTHERS OR assert_failure THEN
                GET STACKED DIAGNOSTICS violated = CONSTRAINT_NAME;
                IF SQLSTATE = '55000' AND violated = 'balances' THEN
                    RAISE;
                END IF;
                problem := SQLERRM;
        END;
    END LOOP;
    IF problem IS NOT NULL THEN
        RAISE 'the ledger''s balances may not be in the wallet yet, because the wallet function failed every trial grant (%); '
            'as the ledger''s owner, %', problem, reward_fill_remedy() USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
END
$$;
