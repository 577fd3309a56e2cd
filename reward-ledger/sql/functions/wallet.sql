-- The application's wallet function. It runs with its caller's privileges and settings, so no SECURITY DEFINER function may
-- call it.

-- The function's qualified name, or null. Read it after reward_begin, whose lock keeps it from changing.
CREATE OR REPLACE FUNCTION reward_wallet() RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT value FROM reward_setting WHERE name = 'wallet');
END
$$;

CREATE OR REPLACE FUNCTION reward_delivery(wallet text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN wallet IS NULL THEN 'outbox' ELSE 'wallet' END $$;

CREATE OR REPLACE FUNCTION reward_entry(id bigint, r reward_request) RETURNS ledger_entry
LANGUAGE sql IMMUTABLE AS $$
    SELECT ROW(id, coalesce(r.player_text, r.player_id::text), r.event, r.item, r.amount)::ledger_entry
$$;

-- Passes entries to the wallet in order, under the search path `path`, and returns their balances. Raises FN008 if the wallet
-- rejects one. Errors that a retry may cure pass unchanged.
--
-- A deferred constraint would fail the whole transaction at its commit, so `deferred` can check those here. 'settle' is for
-- the ledger's own transactions. 'probe' leaves the caller's constraint modes unchanged, and the commit checks them again.
CREATE OR REPLACE FUNCTION reward_call_wallet(wallet text, entries ledger_entry[], path text, deferred text, OUT balances bigint[])
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    -- The statement is planned at every call, so one entry gets a simpler one.
    template text := CASE cardinality(entries)
        WHEN 1 THEN 'SELECT ARRAY[%I.%I($1[1])::bigint]' ELSE 'SELECT ARRAY(SELECT %I.%I(pg_catalog.unnest($1))::bigint)' END;
    -- The name may come from an imported file, so it is quoted again.
    call     text := format(template, VARIADIC parse_ident(wallet));
    unused   text := set_config('search_path', path, true);
    violated text;
BEGIN
    EXECUTE call INTO balances USING entries;
    IF array_position(balances, NULL) IS NOT NULL THEN
        RAISE 'it returned null instead of the new balance' USING ERRCODE = 'null_value_not_allowed';
    ELSIF deferred = 'settle' THEN
        SET CONSTRAINTS ALL IMMEDIATE;
        SET CONSTRAINTS ALL DEFERRED;
    ELSIF deferred = 'probe' THEN
        BEGIN
            SET CONSTRAINTS ALL IMMEDIATE;
            RAISE SQLSTATE 'FN0OK';
        EXCEPTION WHEN SQLSTATE 'FN0OK' THEN
            NULL;
        END;
    END IF;
EXCEPTION
    WHEN lock_not_available OR transaction_rollback OR insufficient_resources OR operator_intervention OR system_error THEN
        RAISE;
    WHEN OTHERS OR assert_failure THEN
        GET STACKED DIAGNOSTICS violated = CONSTRAINT_NAME;
        RAISE 'the wallet function % rejected an entry: % (SQLSTATE %)', wallet, SQLERRM, SQLSTATE
            USING ERRCODE = 'FN008', CONSTRAINT = violated;
END
$$;

-- Like reward_call_wallet, with the session's defaults in place of the settings that the service makes for its own statements.
-- The SET clauses restore those afterwards. The service passes no path.
CREATE OR REPLACE FUNCTION reward_call_wallet_with_defaults(wallet text, entries ledger_entry[], path text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET enable_seqscan = on SET enable_bitmapscan = on SET enable_hashjoin = on SET enable_mergejoin = on
SET jit = off SET plan_cache_mode = auto AS $$
BEGIN
    IF cardinality(entries) > 0 THEN
        PERFORM set_config(name, NULL, true)
        FROM unnest('{enable_seqscan,enable_bitmapscan,enable_hashjoin,enable_mergejoin,jit,plan_cache_mode}'::text[]) name;
        PERFORM reward_call_wallet(wallet, entries, path, CASE WHEN path IS NULL THEN 'settle' END);
    END IF;
END
$$;

-- Credits the open outbox rows among `ids`, if a wallet is registered. A rejected row becomes a dead letter.
CREATE OR REPLACE FUNCTION reward_credit_outbox(ids bigint[], path text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    wallet pg_catalog.text := reward_wallet();
    next   pg_catalog.record;
BEGIN
    FOR next IN
        SELECT claim_id AS id, player_id FROM reward_outbox
        WHERE wallet IS NOT NULL AND claim_id = ANY (ids) AND state IN ('pending', 'leased') ORDER BY 1
    LOOP
        PERFORM reward_lock_subject(next.player_id::text);
        CONTINUE WHEN NOT reward_outbox_close(next.id);
        BEGIN
            PERFORM reward_call_wallet_with_defaults(wallet, ARRAY(SELECT ROW(e.*)::ledger_entry FROM reward_entries(ARRAY[next.id]) e), path);
        EXCEPTION WHEN SQLSTATE 'FN008' THEN
            PERFORM reward_outbox_hold(next.id, SQLERRM);
        END;
    END LOOP;
END
$$;

-- The qualified name of a valid wallet function, which is looked up under the search path `path`.
CREATE OR REPLACE FUNCTION reward_resolve_wallet(wallet text, entry_type regtype, path text) RETURNS text
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    signature text := format('%s(%s)', wallet, entry_type);
    unused    text := set_config('search_path', path, true);
    routine   record;
BEGIN
    PERFORM parse_ident(wallet);
    SELECT * INTO routine FROM pg_proc WHERE oid = to_regprocedure(signature) AND pronamespace <> pg_my_temp_schema();
    IF NOT FOUND THEN
        RAISE 'function % does not exist', signature USING ERRCODE = 'undefined_function';
    ELSIF routine.prorettype <> ALL ('{bigint,integer}'::regtype[]) OR routine.proretset OR routine.provolatile <> 'v' THEN
        RAISE 'function % must be VOLATILE, and return the new balance as one bigint', signature
            USING ERRCODE = 'invalid_function_definition';
    END IF;
    RETURN format('%s.%I', routine.pronamespace::regnamespace, routine.proname);
END
$$;

-- Registers the wallet function, or removes it if `wallet` is null. Returns the number of open outbox rows that it closed.
CREATE OR REPLACE FUNCTION ledger_set_wallet(wallet text, pending text DEFAULT NULL, OUT closed ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path     text := current_setting('search_path');
    unused   text := @ENTER_SCHEMA_OF(closed)@;
    resolved text := reward_resolve_wallet(wallet, 'ledger_entry', path);
    ids      bigint[] := '{}';
BEGIN
    IF pending NOT IN ('credit', 'skip') THEN
        RAISE 'pending must be credit or skip, not %', quote_literal(pending) USING ERRCODE = '23514';
    END IF;
    -- A program may register its wallet at every start, which must not stall the other writers.
    IF resolved IS DISTINCT FROM reward_wallet() OR (resolved IS NOT NULL AND EXISTS (SELECT FROM reward_outbox_head)) THEN
        PERFORM reward_lock_settings(), reward_begin(true);
        PERFORM reward_check_import();
        DELETE FROM reward_setting WHERE name = 'wallet';
        INSERT INTO reward_setting SELECT 'wallet', resolved WHERE resolved IS NOT NULL;
        ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE due_ms IS NOT NULL AND resolved IS NOT NULL);
    END IF;
    closed := cardinality(ids);
    IF closed > 0 AND pending IS NULL THEN
        RAISE 'the outbox has % undelivered rows, which your application may have credited already; deliver them first, '
            'or pass pending => ''credit'' to credit them now, or pending => ''skip'' if they are all in the wallet', closed
            USING ERRCODE = '55000', CONSTRAINT = 'pending';
    ELSIF closed > 0 THEN
        PERFORM reward_outbox_mark_credited(ids) WHERE pending = 'skip';
        PERFORM reward_credit_outbox(ids, path);
        IF EXISTS (SELECT FROM reward_outbox WHERE claim_id = ANY (ids) AND state = 'dead') THEN
            RAISE WARNING 'some rows could not be credited, and became dead letters; see reward-ledger outbox list';
        END IF;
    END IF;
    unused := set_config('search_path', path, true);
END
$$;
