-- The registration of the application's wallet function.
--
-- It has three settings: `wallet` is the function's qualified name, `wallet_spends` is the same name if it takes spends, and
-- `wallet_guard` is the waiver that guard_waivers.sql describes.
-- reward_bind_wallet also writes them, or the setting `outbox`, into reward_bound_settings and reward_bound_wallet.

-- The name in both settings if the ledger keeps the balances. It has no schema, so no registered function can have it.
CREATE OR REPLACE FUNCTION reward_kept_wallet() RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'reward_credit_kept_balances' $$;

-- A copy of the settings that a schema-only dump and TRUNCATE keep.
CREATE OR REPLACE FUNCTION reward_bound_settings() RETURNS jsonb
LANGUAGE sql STABLE AS $$ SELECT '{}'::jsonb $$;

-- Sets the search path to `path`, and passes entries to the wallet function. The caller must restore the search path.
CREATE OR REPLACE FUNCTION reward_unbound_wallet(wallet text, entries ledger_entry[], path text, OUT balances bigint[])
LANGUAGE plpgsql AS $$
DECLARE
    call   pg_catalog.text;
    unused pg_catalog.text;
BEGIN
    IF wallet = reward_kept_wallet() THEN
        balances := reward_credit_kept_balances(entries);
        RETURN;
    END IF;
    -- The name may come from an imported file, so it is quoted again.
    call := format('SELECT ARRAY(SELECT %I.%I(pg_catalog.unnest($1))::bigint)', VARIADIC parse_ident(wallet));
    unused := set_config('search_path', path, true);
    EXECUTE call INTO balances USING entries;
END
$$;

-- The same, with a static call once it is bound. That is planned only once in each session.
CREATE OR REPLACE FUNCTION reward_bound_wallet(wallet text, entries ledger_entry[], path text) RETURNS bigint[]
LANGUAGE sql AS $$ SELECT reward_unbound_wallet(wallet, entries, path) $$;

-- An import or replication can change the setting without binding it, so the static call first compares the names.
CREATE OR REPLACE FUNCTION reward_bind_wallet(wallet text, wallet_spends text, waiver text, outbox text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    settings pg_catalog.jsonb := jsonb_strip_nulls(jsonb_build_object('wallet', wallet, 'wallet_spends', wallet_spends,
        'wallet_guard', waiver, 'outbox', CASE WHEN wallet IS NULL THEN outbox END));
    body     pg_catalog.text := $body$
        DECLARE
            unused   pg_catalog.text;
            balances bigint[];
        BEGIN
            IF wallet <> %L THEN
                RETURN reward_unbound_wallet(wallet, entries, path);
            END IF;
            unused := set_config('search_path', path, true);
            FOR place IN 1 .. cardinality(entries) LOOP
                balances[place] := %I.%I(entries[place]);
            END LOOP;
            RETURN balances;
        END $body$;
BEGIN
    IF settings = reward_bound_settings() THEN
        RETURN;
    END IF;
    EXECUTE format('CREATE OR REPLACE FUNCTION reward_bound_settings() RETURNS jsonb LANGUAGE sql STABLE AS %L',
        format('SELECT %L::jsonb', settings));
    IF wallet <> reward_kept_wallet() THEN
        EXECUTE format('CREATE OR REPLACE FUNCTION reward_bound_wallet(wallet text, entries ledger_entry[], path text) '
            'RETURNS bigint[] LANGUAGE plpgsql AS %L', format(body, VARIADIC wallet || parse_ident(wallet)));
    END IF;
EXCEPTION WHEN insufficient_privilege THEN
    -- An owner without CREATE on the schema can do without the copy, but must not leave a wrong one.
    IF reward_bound_settings() <> '{}' THEN
        RAISE;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_setting(setting text) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    stored pg_catalog.text;
BEGIN
    SELECT value INTO stored FROM reward_setting WHERE name = setting;
    RETURN coalesce(stored, reward_bound_settings() ->> setting);
END
$$;

-- The function's qualified name, or null. Read it after reward_begin, whose lock keeps it from changing.
CREATE OR REPLACE FUNCTION reward_wallet() RETURNS text
LANGUAGE sql AS $$ SELECT reward_wallet_setting('wallet') $$;

CREATE OR REPLACE FUNCTION reward_store_wallet(wallet text, wallet_spends text, waiver text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM reward_setting WHERE name IN ('wallet', 'wallet_spends', 'wallet_guard', 'outbox');
    INSERT INTO reward_setting
    SELECT * FROM (VALUES ('wallet', wallet), ('wallet_spends', wallet_spends), ('wallet_guard', waiver)) settings (name, value)
    WHERE value IS NOT NULL;
    PERFORM reward_bind_wallet(wallet, wallet_spends, waiver, NULL);
END
$$;

-- The functions that take one entry, and could return a balance. That leaves out the ledger's own.
CREATE OR REPLACE FUNCTION reward_wallet_candidates() RETURNS TABLE (schema text, name text)
LANGUAGE sql STABLE AS $$
    SELECT nspname::text, proname::text FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
    WHERE proargtypes[0] = 'ledger_entry'::regtype AND pronargs - pronargdefaults <= 1
        AND prorettype <> ALL ('{void,boolean}'::regtype[])
$$;

-- Restores the settings after a schema-only dump. A dump of version 0.4.0 does not say whether a wallet function was
-- registered. If it has one, the name of a missing function makes the ledger refuse entries until its owner decides.
CREATE OR REPLACE FUNCTION reward_restore_wallet() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_wallet() IS NOT NULL THEN
        PERFORM reward_store_wallet(reward_wallet(), reward_wallet_setting('wallet_spends'), reward_wallet_setting('wallet_guard'));
    ELSIF EXISTS (SELECT FROM reward_wallet_candidates()) THEN
        PERFORM reward_store_wallet(format('%I.%I', current_schema(), 'not in the dump; call ledger_set_wallet'), NULL);
        RAISE WARNING 'the dump does not name the wallet function; entries are refused until you call ledger_set_wallet'
            USING ERRCODE = '01FN0';
    ELSIF reward_wallet_setting('outbox') IS NOT NULL THEN
        PERFORM reward_store_outbox();
    END IF;
END
$$;

-- For `migrate --check`. It reads the catalog directly, which needs no privilege on the function's schema.
CREATE OR REPLACE FUNCTION reward_wallet_problem() RETURNS text
LANGUAGE sql AS $$
    SELECT format('the wallet function %s does not exist; create it, or register another with ledger_set_wallet', wallet)
    FROM reward_wallet() wallet
    WHERE wallet <> reward_kept_wallet()
        AND NOT EXISTS (SELECT FROM reward_wallet_candidates() WHERE ARRAY[schema, name] = parse_ident(wallet))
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

-- Credits the open outbox rows that a new wallet function finds.
CREATE OR REPLACE FUNCTION reward_credit_backlog(ids bigint[], path text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_credit_outbox(ids, path);
    IF EXISTS (SELECT FROM reward_outbox WHERE claim_id = ANY (ids) AND state = 'dead') THEN
        RAISE WARNING 'some rows could not be credited, and became dead letters; see reward-ledger outbox list';
    END IF;
END
$$;

-- Registers the wallet function, or replaces it with the outbox if `wallet` is null. Returns the number of open rows that it closed.
-- If `spends` or `guarded` is null, a function that is registered already keeps that choice.
CREATE OR REPLACE FUNCTION reward_set_wallet(wallet text, spends boolean, guarded boolean, pending text, path text, OUT closed bigint)
LANGUAGE plpgsql AS $$
DECLARE
    resolved pg_catalog.text := reward_resolve_wallet(wallet, 'ledger_entry', path);
    spender  pg_catalog.text := CASE WHEN coalesce(spends, resolved = reward_wallet_setting('wallet_spends')) THEN resolved END;
    waiver   pg_catalog.text := CASE WHEN NOT guarded AND resolved IS NOT NULL THEN 'waived'
        WHEN guarded IS NULL AND resolved = reward_wallet() THEN reward_wallet_setting('wallet_guard') END;
    ids      bigint[] := '{}';
BEGIN
    IF pending NOT IN ('credit', 'skip') THEN
        RAISE 'pending must be credit or skip, not %', quote_literal(pending) USING ERRCODE = '23514';
    END IF;
    -- The waiver is not carried over, and a ledger that pays must not find that out at its next entry.
    IF guarded IS NULL AND resolved <> reward_wallet() AND starts_with(reward_guard_state(reward_wallet()), 'waived') THEN
        RAISE '%', reward_unguarded_message(resolved) USING ERRCODE = '55000';
    END IF;
    -- A program may register its wallet at every start, which must not stall the other writers.
    IF (resolved, spender, waiver)
            IS DISTINCT FROM (reward_wallet(), reward_wallet_setting('wallet_spends'), reward_wallet_setting('wallet_guard'))
        OR resolved IS DISTINCT FROM (SELECT value FROM reward_setting WHERE name = 'wallet')
        OR (resolved IS NOT NULL AND EXISTS (SELECT FROM reward_outbox_head)) THEN
        PERFORM reward_lock_settings(), reward_begin(true);
        PERFORM reward_check_import();
        PERFORM reward_stop_keeping_balances() WHERE reward_keeps_balances();
        IF resolved IS NULL THEN
            PERFORM reward_store_outbox();
        ELSE
            PERFORM reward_store_wallet(resolved, spender, waiver);
        END IF;
        ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE due_ms IS NOT NULL AND resolved IS NOT NULL);
    END IF;
    closed := cardinality(ids);
    IF closed > 0 AND pending IS NULL THEN
        RAISE 'the outbox has undelivered rows (% in all), which your application may have credited already; deliver them first, '
            'or pass pending => ''credit'' to credit them now, or pending => ''skip'' if they are all in the wallet', closed
            USING ERRCODE = '55000', CONSTRAINT = 'pending';
    ELSIF closed > 0 THEN
        PERFORM reward_outbox_mark_credited(ids) WHERE pending = 'skip';
        PERFORM reward_credit_backlog(ids, path);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_wallet(wallet text, pending text DEFAULT NULL, guarded boolean DEFAULT NULL,
    OUT closed ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(closed)@;
BEGIN
    closed := reward_set_wallet(wallet, NULL, guarded, pending, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_wallet(wallet text, spends boolean, pending text DEFAULT NULL, guarded boolean DEFAULT NULL,
    OUT closed ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(closed)@;
BEGIN
    closed := reward_set_wallet(wallet, spends, guarded, pending, path);
    unused := set_config('search_path', path, true);
END
$$;

-- `registered` is 1 if a wallet function is registered or the ledger keeps the balances, and otherwise 0. It cannot change
-- until the commit.
CREATE OR REPLACE FUNCTION ledger_has_wallet(OUT registered ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(registered)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    unused := pg_advisory_xact_lock_shared(reward_ledger_lock());
    registered := num_nonnulls(reward_wallet());
    unused := reward_lift_lock_limit(limited);
END
$$;
