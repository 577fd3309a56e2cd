-- The application's wallet function. It runs with its caller's privileges and settings, so no SECURITY DEFINER function may
-- call it.

CREATE OR REPLACE FUNCTION reward_delivery(wallet text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN wallet IS NULL THEN 'outbox' ELSE 'wallet' END $$;

CREATE OR REPLACE FUNCTION reward_entry(id bigint, r reward_request) RETURNS ledger_entry
LANGUAGE sql IMMUTABLE AS $$
    SELECT ROW(id, coalesce(r.player_text, r.player_id::text), r.event,
        reward_item_name(r.item), reward_wallet_amount(r.item, r.amount))::ledger_entry
$$;

-- The kind of the entry that the wallet function is applying, or null outside that function.
CREATE OR REPLACE FUNCTION ledger_entry_kind() RETURNS text
LANGUAGE sql STABLE AS $$ SELECT nullif(pg_catalog.current_setting('reward.entry_kind', true), '') $$;

-- The wallet's search path, for a caller whose own is `path`. Null stands for the session's initial one.
--
-- The database's default path does not say which of several wallets is meant, so the function's own schema is put first.
-- Only a role's own schema stays before it.
CREATE OR REPLACE FUNCTION reward_choose_wallet_path(wallet text, path text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    home text := (parse_ident(wallet))[1];
BEGIN
    path := set_config('search_path', path, true);
    IF home IS NULL OR home = current_schema() THEN
        RETURN path;
    ELSIF starts_with(path, '"$user", public') OR EXISTS (
        SELECT FROM pg_catalog.pg_db_role_setting JOIN pg_catalog.pg_database d ON setdatabase IN (0, d.oid)
        WHERE datname = current_database() AND setrole = 0 AND 'search_path=' || path = ANY (setconfig)
    ) THEN
        RETURN concat_ws(', ', substring(path FROM '^"[$]user"'), quote_ident(home), path);
    END IF;
    RETURN path;
END
$$;

-- The same, without a call in the usual case.
CREATE OR REPLACE FUNCTION reward_wallet_path(wallet text, path text) RETURNS text
LANGUAGE sql AS $$
    SELECT CASE WHEN wallet = reward_kept_wallet() OR (path = '"$user", public' AND starts_with(wallet, 'public.')) THEN path
        ELSE reward_choose_wallet_path(wallet, path) END
$$;

-- Checks deferred constraints, which would otherwise fail the whole transaction at its commit. The mode 'settle' is for the
-- ledger's own transactions. 'probe' leaves the caller's constraint modes unchanged, and the commit checks them again.
-- Like reward_bound_wallet, it leaves the search path at `path`.
CREATE OR REPLACE FUNCTION reward_check_deferred(mode text, path text) RETURNS void
LANGUAGE plpgsql STRICT AS $$
DECLARE
    unused pg_catalog.text := set_config('search_path', path, true);
BEGIN
    IF mode = 'settle' THEN
        SET CONSTRAINTS ALL IMMEDIATE;
        SET CONSTRAINTS ALL DEFERRED;
        RETURN;
    END IF;
    BEGIN
        SET CONSTRAINTS ALL IMMEDIATE;
        RAISE SQLSTATE 'FN0OK';
    EXCEPTION WHEN SQLSTATE 'FN0OK' THEN
        NULL;
    END;
END
$$;

-- Whether the wallet, which has just returned 0 for `cost`, also accepts a further cost. It would then sell for less than the
-- price. The trial is rolled back. It has other ids, in case the function ignores entries that it has seen.
CREATE OR REPLACE FUNCTION reward_wallet_stops_at_zero(wallet text, cost ledger_entry, path text, OUT stops boolean)
LANGUAGE plpgsql AS $$
BEGIN
    cost.id := -cost.id;
    cost.event_id := cost.event_id || '#0';
    stops := (reward_bound_wallet(wallet, ARRAY[cost], path))[1] >= 0;
    RAISE SQLSTATE 'FN0OK';
EXCEPTION WHEN OTHERS OR assert_failure THEN
    stops := stops IS true;
END
$$;

-- Describes an error of the wallet function. `cost` is the entry at which it occurred, if that is a cost.
CREATE OR REPLACE FUNCTION reward_wallet_failure(wallet text, cost ledger_entry, code text, message text, violated text,
    OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
BEGIN
    -- These classes concern objects, privileges, connections and the server, whatever the entry.
    result.is_broken := left(code, 2) IN ('08', '0A', '25', '28', '2D', '3D', '3F', '42', '54', '55', 'F0', 'HV', 'XX');
    -- A negative balance, a check violation, or null.
    IF cost.amount IS NOT NULL AND code IN ('FN010', '23514', '22004') THEN
        result.error_code := 'FN010';
        result.error_constraint := cost.item;
        result.error_message := format('insufficient balance of %s: player %s cannot pay %s (%s)',
            to_json(cost.item), cost.player_id, -cost.amount, message);
    ELSE
        result.error_code := 'FN008';
        result.error_constraint := CASE WHEN result.is_broken THEN 'wallet_function' ELSE violated END;
        result.error_message := format('the wallet function %s rejected an entry: %s (SQLSTATE %s)', wallet, message, code);
    END IF;
END
$$;

-- Passes entries to the wallet in order, and applies all or none. Errors that a retry may cure are raised unchanged, and so is
-- the refusal of a wallet that has yet to be filled.
-- `kinds` has each entry's ledger_entry_kind, `path` is from reward_wallet_path, and `deferred` is for reward_check_deferred.
CREATE OR REPLACE FUNCTION reward_wallet_apply(wallet text, entries ledger_entry[], kinds text[], path text, deferred text,
    OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    unused     pg_catalog.text;
    own_path   pg_catalog.text := current_setting('search_path');
    -- A wallet function may call the ledger itself.
    outer_kind pg_catalog.text := current_setting('reward.entry_kind', true);
    -- The refusal of a spend must name its item, so those entries are passed singly. The others all have one kind.
    has_spend  boolean := 'spend' = ANY (kinds);
    step       integer := CASE WHEN has_spend THEN 1 ELSE cardinality(entries) END;
    balances   bigint[];
    cost_place integer;
    problem    pg_catalog.text;
    violated   pg_catalog.text;
BEGIN
    FOR place IN 1 .. cardinality(entries) BY step LOOP
        IF has_spend THEN
            cost_place := CASE WHEN kinds[place] = 'spend' AND (entries[place]).amount < 0 THEN place END;
        END IF;
        unused := set_config('reward.entry_kind', kinds[place], true);
        balances := balances || reward_bound_wallet(wallet, entries[place:place + step - 1], path);
        unused := set_config('search_path', own_path, true);
        IF array_position(balances, NULL, place) IS NOT NULL THEN
            RAISE 'it returned null instead of the new balance' USING ERRCODE = 'null_value_not_allowed';
        END IF;
        CONTINUE WHEN cost_place IS NULL;
        problem := reward_cost_problem(balances[cost_place]);
        IF problem IS NOT NULL THEN
            RAISE '%', problem USING ERRCODE = 'FN010';
        ELSIF balances[cost_place] = 0 THEN
            IF reward_wallet_stops_at_zero(wallet, entries[cost_place], path) THEN
                RAISE 'it stops at zero, but must subtract a cost in full' USING ERRCODE = 'invalid_function_definition';
            END IF;
        END IF;
    END LOOP;
    cost_place := NULL;
    IF reward_awaits_fill() THEN
        PERFORM reward_prove_filled(wallet, entries, balances, path);
    END IF;
    unused := reward_check_deferred(deferred, path);
    unused := set_config('search_path', own_path, true);
    unused := set_config('reward.entry_kind', outer_kind, true);
    result.balances := balances;
EXCEPTION
    WHEN lock_not_available OR transaction_rollback OR insufficient_resources OR operator_intervention OR system_error THEN
        RAISE;
    WHEN OTHERS OR assert_failure THEN
        GET STACKED DIAGNOSTICS violated = CONSTRAINT_NAME;
        IF SQLSTATE = '55000' AND violated = 'balances' THEN
            RAISE;
        END IF;
        result := reward_wallet_failure(wallet, entries[cost_place], SQLSTATE, SQLERRM, violated);
        IF reward_awaits_fill() AND NOT result.is_broken THEN
            PERFORM reward_compare_filled(entries, NULL);
        END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_applied(result reward_wallet_result) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF result.error_code IS NOT NULL THEN
        RAISE USING ERRCODE = result.error_code, MESSAGE = result.error_message, CONSTRAINT = result.error_constraint;
    END IF;
END
$$;

-- Raises the wallet's error for an entry that has an outbox row, unless that row is to become a dead letter instead.
CREATE OR REPLACE FUNCTION reward_check_holdable(result reward_wallet_result, kind text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF result.is_broken THEN
        RAISE '%; nothing was stored, so repair the function or its privileges, and repeat the call', result.error_message
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    ELSIF kind = 'spend_reversal' THEN
        PERFORM reward_check_applied(result);
    END IF;
END
$$;

-- Like reward_wallet_apply, with the session's defaults in place of the settings that the service makes for its own
-- statements. The SET clauses restore those afterwards. The service passes no path.
CREATE OR REPLACE FUNCTION reward_wallet_apply_with_defaults(wallet text, entries ledger_entry[], kind text, path text DEFAULT NULL)
RETURNS reward_wallet_result
LANGUAGE plpgsql SET enable_seqscan = on SET enable_bitmapscan = on SET enable_hashjoin = on SET enable_mergejoin = on
SET jit = off SET plan_cache_mode = auto AS $$
BEGIN
    IF wallet = reward_kept_wallet() THEN
        IF reward_may_write_balances() THEN
            RETURN reward_add_to_balances(entries, kind);
        END IF;
    END IF;
    PERFORM reward_check_guarded(wallet);
    PERFORM set_config(name, NULL, true)
    FROM unnest('{enable_seqscan,enable_bitmapscan,enable_hashjoin,enable_mergejoin,jit,plan_cache_mode}'::text[]) name;
    RETURN reward_wallet_apply(wallet, entries, array_fill(kind, ARRAY[cardinality(entries)]), reward_wallet_path(wallet, path),
        CASE WHEN path IS NULL THEN 'settle' END);
END
$$;

-- Applies entries of one kind, whose rows are closed. Returns whether the wallet has rejected any, which are then dead letters.
CREATE OR REPLACE FUNCTION reward_credit_run(wallet text, entries ledger_entry[], kind text, path text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    result pg_catalog.record;
BEGIN
    IF entries IS NULL THEN
        RETURN false;
    END IF;
    result := reward_wallet_apply_with_defaults(wallet, entries, kind, path);
    IF result.error_code IS NULL THEN
        RETURN false;
    END IF;
    PERFORM reward_check_holdable(result, kind);
    IF cardinality(entries) = 1 THEN
        PERFORM reward_outbox_hold((entries[1]).id, result.error_message);
    ELSE
        -- Kept balances do not undo the other entries.
        PERFORM reward_check_applied(result) WHERE wallet = reward_kept_wallet();
        PERFORM reward_credit_run(wallet, ARRAY[entry], kind, path) FROM unnest(entries) entry;
    END IF;
    RETURN true;
END
$$;

-- Checks the entries with these outbox rows, and applies in order those that the caller has just closed as credited. A rejected
-- one becomes a dead letter, except that the reversals of a spend must all be applied now. `run` is a parameter only so that
-- its type is fixed here.
CREATE OR REPLACE FUNCTION reward_credit_closed(ids bigint[], path text DEFAULT NULL, OUT run ledger_entry[])
LANGUAGE plpgsql AS $$
DECLARE
    wallet       pg_catalog.text := reward_wallet();
    next         pg_catalog.record;
    run_kind     pg_catalog.text;
    has_rejected boolean := false;
BEGIN
    FOR next IN
        SELECT id, o.about, o.state, c.* FROM unnest(ids) id, LATERAL (SELECT * FROM reward_outbox WHERE claim_id = id LIMIT 1) o, LATERAL (
            SELECT reward_stored_entry(id, c) AS entry,
                CASE WHEN reward_is_of_spend(receipt) THEN 'spend_reversal'
                    WHEN id <> claim_id OR reward_is_part(receipt) THEN 'reversal' ELSE 'grant' END AS kind,
                CASE WHEN reward_is_of_spend(receipt) OR reward_is_part(receipt) OR (id <> claim_id AND reward_may_have_parts(receipt))
                    THEN reward_check_refund(wallet, id, c) END
            FROM reward_claim c WHERE claim_id = o.about LIMIT 1) c
        ORDER BY id
    LOOP
        CONTINUE WHEN next.state <> 'delivered';
        -- The limit bounds the work that a rejection repeats.
        IF next.kind <> run_kind OR cardinality(run) = 100 THEN
            has_rejected := reward_credit_run(wallet, run, run_kind, path) OR has_rejected;
            run := NULL;
        END IF;
        IF has_rejected AND next.id <> next.about THEN
            PERFORM reward_outbox_hold(next.id, reward_undelivered_grant_note()) WHERE reward_outbox_state(next.about) = 'dead';
            CONTINUE WHEN FOUND;
        END IF;
        run := run || next.entry;
        run_kind := next.kind;
    END LOOP;
    PERFORM reward_credit_run(wallet, run, run_kind, path);
END
$$;

-- Credits the open outbox rows among `ids`, if a wallet is registered.
CREATE OR REPLACE FUNCTION reward_credit_outbox(ids bigint[], path text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE claim_id = ANY (ids) AND state IN ('pending', 'leased'));
    IF reward_wallet() IS NOT NULL THEN
        PERFORM reward_lock_subjects(ARRAY(SELECT player_id::text FROM reward_outbox WHERE claim_id = ANY (ids)));
        PERFORM reward_outbox_close(ids);
    END IF;
    PERFORM reward_credit_closed(ids, path);
END
$$;
