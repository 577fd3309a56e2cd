-- Changes the balances that the ledger keeps.
--
-- The functions that record entries also add them, while they hold the players' locks. Those that run as the owner cannot
-- gain a result, so they leave the new balances in the setting reward.new_balances.

-- The last of the entries from `first` on that one upsert can add: it cannot change a row twice.
CREATE OR REPLACE FUNCTION reward_last_distinct_entry(entries ledger_entry[], first integer, OUT last integer)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    entry pg_catalog.record;
    key   pg_catalog.text;
    keys  pg_catalog.text[];
BEGIN
    -- The search is quadratic, so beyond this limit another upsert costs less.
    FOREACH entry IN ARRAY entries[first:first + 63] LOOP
        key := reward_balance_player(entry.player_id) || ' ' || entry.item;
        EXIT WHEN key = ANY (keys);
        keys := keys || key;
    END LOOP;
    last := first + cardinality(keys) - 1;
END
$$;

-- The first entry's failure, in the terms of a wallet function's. `items` has those of the entries that were added.
CREATE OR REPLACE FUNCTION reward_check_additions(entries ledger_entry[], kind text, items text[], balances bigint[],
    OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    entry   pg_catalog.record;
    place   integer := 0;
    problem pg_catalog.text;
BEGIN
    FOREACH entry IN ARRAY entries LOOP
        place := place + 1;
        IF entry.item IS DISTINCT FROM items[place] THEN
            -- As in the other stores, such a refund fails instead of becoming a dead letter.
            result := reward_wallet_failure(reward_kept_wallet(), NULL, CASE kind WHEN 'reversal' THEN '54000' ELSE '22003' END,
                format('the balance of %s would exceed 64 bits', to_json(entry.item)), '');
            RETURN;
        END IF;
        problem := CASE WHEN kind = 'spend' AND entry.amount < 0 THEN reward_cost_problem(balances[place]) END;
        IF problem IS NOT NULL THEN
            result := reward_wallet_failure(reward_kept_wallet(), entry, 'FN010', problem, '');
            RETURN;
        END IF;
    END LOOP;
    result.balances := balances;
END
$$;

-- Adds entries in order, as reward_wallet_apply does. With the kind 'spend', the negative ones are costs.
-- After a failure, the caller must roll back, unless there was only one entry and it was no cost.
CREATE OR REPLACE FUNCTION reward_add_to_balances(entries ledger_entry[], kind text, OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    unused   pg_catalog.text := set_config('reward.writes_balances', 'on', true);
    size     integer := cardinality(entries);
    entry    pg_catalog.record;
    first    integer := 1;
    last     integer;
    items    pg_catalog.text[];
    balances bigint[];
BEGIN
    -- For one entry, starting the statement below would cost more than the write.
    IF size = 1 THEN
        entry := entries[1];
        INSERT INTO reward_kept_balance AS b (player, item, balance)
        VALUES (reward_balance_player(entry.player_id), entry.item, entry.amount)
        ON CONFLICT (player, item) DO UPDATE SET balance = b.balance + excluded.balance
        WHERE b.balance::numeric + excluded.balance BETWEEN -9223372036854775808 AND 9223372036854775807
        RETURNING ARRAY[item], ARRAY[balance] INTO items, balances;
    END IF;
    WHILE size > 1 AND first <= size LOOP
        last := reward_last_distinct_entry(entries, first);
        WITH added AS (
            INSERT INTO reward_kept_balance AS b (player, item, balance)
            SELECT reward_balance_player(player_id), item, amount FROM unnest(entries[first:last])
            ON CONFLICT (player, item) DO UPDATE SET balance = b.balance + excluded.balance
            WHERE b.balance::numeric + excluded.balance BETWEEN -9223372036854775808 AND 9223372036854775807
            RETURNING item, balance
        )
        SELECT items || array_agg(item), balances || array_agg(balance) INTO items, balances FROM added;
        first := last + 1;
    END LOOP;
    unused := set_config('reward.writes_balances', '', true);
    IF kind = 'spend' OR cardinality(balances) IS DISTINCT FROM size THEN
        result := reward_check_additions(entries, kind, items, balances);
    END IF;
    result.balances := balances;
END
$$;

-- Raises the failure of a group's entries. `owners` has the position of each one's request.
--
-- The detail has the refusals of the requests that are their players' only ones, and so depend on no other. reward_grant_group
-- can then write the rest together. `refusals` is a parameter only so that its type is fixed here.
CREATE OR REPLACE FUNCTION reward_refuse_additions(failure reward_wallet_result, entries ledger_entry[], owners integer[],
    OUT refusals reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    request pg_catalog.record;
    result  pg_catalog.record;
BEGIN
    FOR request IN
        SELECT owners[n] AS place, array_agg(entries[n] ORDER BY n) AS entries, array_agg((entries[n]).item ORDER BY n) AS items,
            array_agg(failure.balances[n] ORDER BY n) AS balances,
            count(*) OVER (PARTITION BY min(reward_balance_player((entries[n]).player_id))) AS of_player
        FROM generate_subscripts(owners, 1) n
        WHERE owners[1] <> ANY (owners) AND cardinality(failure.balances) = cardinality(entries) GROUP BY 1
    LOOP
        result := reward_check_additions(request.entries, 'spend', request.items, request.balances);
        IF result.error_code IS NOT NULL AND request.of_player = 1 THEN
            refusals[request.place] := reward_grant_refusal(result.error_code, result.error_message, result.error_constraint);
        END IF;
    END LOOP;
    IF refusals IS NULL THEN
        PERFORM reward_check_applied(failure);
    END IF;
    RAISE USING ERRCODE = failure.error_code, MESSAGE = failure.error_message, CONSTRAINT = failure.error_constraint,
        DETAIL = refusals;
END
$$;

-- Whether the current role can call reward_add_to_balances.
CREATE OR REPLACE FUNCTION reward_may_write_balances() RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT has_table_privilege(kept, 'INSERT') AND has_table_privilege(kept, 'UPDATE') AND NOT row_security_active(kept)
    FROM CAST('reward_kept_balance' AS regclass) kept
$$;

-- Sets the balance of an entry's player and item to the sum of their entries. It cannot make a balance wrong, whatever the entry.
CREATE OR REPLACE FUNCTION reward_recompute_balance(entry ledger_entry) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    parsed pg_catalog.record := reward_player(entry.player_id, reward_widened_id_type());
BEGIN
    PERFORM reward_begin(true), reward_lock_subject(parsed.key::text), set_config('reward.writes_balances', 'on', true);
    INSERT INTO reward_kept_balance (player, item, balance)
    SELECT parsed.canonical, entry.item, total FROM reward_entry_sum(entry.player_id, entry.item) total
    WHERE total IS NOT NULL AND reward_keeps_balances()
    ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

-- `entry` is a parameter only so that its type is fixed here.
CREATE OR REPLACE FUNCTION ledger_internal_credit(entries ledger_entry[],
    OUT size ledger_number, OUT balances bigint[], OUT entry ledger_entry)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(size)@;
BEGIN
    size := cardinality(entries);
    FOREACH entry IN ARRAY entries LOOP
        unused := reward_recompute_balance(entry);
    END LOOP;
    balances := reward_expected_balances(entries);
END
$$;

-- The kept balances as a wallet function, for a service that cannot write their table.
CREATE OR REPLACE FUNCTION reward_credit_kept_balances(entries ledger_entry[], OUT balances bigint[])
LANGUAGE plpgsql AS $$
BEGIN
    IF NOT reward_may_write_balances() THEN
        balances := (ledger_internal_credit(entries)).balances;
        RETURN;
    END IF;
    FOR place IN 1 .. cardinality(entries) LOOP
        PERFORM reward_recompute_balance(entries[place]);
    END LOOP;
    balances := reward_expected_balances(entries);
END
$$;
