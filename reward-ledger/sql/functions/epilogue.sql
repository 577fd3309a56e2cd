-- The settings and privileges of the functions.

-- The schema may also hold an application's functions, so the public ones are recognized by their results.
CREATE OR REPLACE FUNCTION reward_public_functions() RETURNS SETOF regprocedure
LANGUAGE sql STABLE AS $$
    SELECT p.oid::regprocedure FROM pg_proc p JOIN pg_type t ON t.oid = ANY (p.proallargtypes) AND t.typnamespace = p.pronamespace
    WHERE t.oid = 'ledger_number'::regtype AND p.prosecdef AND starts_with(p.proname, 'ledger_')
$$;

DO $$
DECLARE
    existing oid[] := current_setting('reward.existing_functions');
    bound    jsonb := current_setting('reward.bound_settings');
    history  regprocedure := to_regprocedure('ledger_internal_history(text, bigint, integer)');
    pair     text[];
    routine  regprocedure;
    grantee  text;
    warning  text;
BEGIN
    -- Plans are kept, and may have been made while the tables were empty, so every lookup is forced to use its index.
    FOR routine IN SELECT reward_public_functions() LOOP
        EXECUTE format('ALTER FUNCTION %s SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off '
            'SET plan_cache_mode = force_generic_plan', routine);
    END LOOP;

    -- Default privileges must neither expose the public functions nor hide those that run as their caller.
    FOR routine, grantee IN
        SELECT DISTINCT p.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM reward_public_functions() f JOIN pg_proc p ON p.oid = f, aclexplode(coalesce(proacl, acldefault('f', proowner))) acl
        WHERE p.oid <> ALL (existing) AND acl.grantee <> proowner
    LOOP
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', routine, grantee);
    END LOOP;
    FOR routine IN
        SELECT oid FROM pg_proc
        WHERE pronamespace = quote_ident(current_schema())::regnamespace AND oid <> ALL (existing)
            AND (NOT prosecdef OR proname = 'ledger_confirm')
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', routine);
    END LOOP;

    -- A role that could call a function can also call the new ones that a client uses with it. Each pair has a new function
    -- and an older one. They are in the order of their releases, so that a grant carries over several.
    FOREACH pair SLICE 1 IN ARRAY ARRAY[
        ['ledger_has_wallet', 'ledger_fence'],
        ['ledger_due_payments', 'ledger_open_payments'],
        ['ledger_lock_player', 'ledger_fence'],
        ['ledger_internal_reversals', 'ledger_internal_void'],
        ['ledger_owed', 'ledger_internal_void'],
        ['ledger_owed', 'ledger_get'],
        ['ledger_kept_balances', 'ledger_get'],
        ['ledger_internal_entries', CASE WHEN history IS NULL THEN 'ledger_get' ELSE 'ledger_internal_history' END],
        ['ledger_internal_credit', 'ledger_internal_grant'],
        ['ledger_internal_credit', 'ledger_internal_void'],
        ['ledger_internal_expectation', 'ledger_internal_grant'],
        ['ledger_internal_expectation', 'ledger_internal_void'],
        ['ledger_internal_refund_part', 'ledger_internal_void'],
        ['ledger_internal_retry', 'ledger_internal_void'],
        ['ledger_internal_refunded_events', 'ledger_internal_void'],
        ['ledger_wallet_guard', 'ledger_internal_grant'],
        ['ledger_internal_record', 'ledger_get']]
    LOOP
        FOR routine, grantee IN
            SELECT DISTINCT added.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
            FROM pg_proc added, pg_proc released, aclexplode(released.proacl) acl
            WHERE added.proname = pair[1] AND released.proname = pair[2] AND added.oid <> ALL (existing)
                AND ARRAY[added.oid, released.oid] <@ ARRAY(SELECT reward_public_functions()::oid)
        LOOP
            EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', routine, grantee);
        END LOOP;
    END LOOP;
    -- A migration would drop it before its privileges have carried over.
    IF history IS NOT NULL THEN
        DROP FUNCTION ledger_internal_history(text, bigint, integer);
    END IF;

    PERFORM reward_bind_wallet(coalesce(reward_wallet(), bound ->> 'wallet'),
        coalesce(reward_wallet_setting('wallet_spends'), bound ->> 'wallet_spends'),
        coalesce(reward_wallet_setting('wallet_guard'), bound ->> 'wallet_guard'),
        coalesce(reward_wallet_setting('outbox'), bound ->> 'outbox'));

    -- An upgrade changes no guard. That would lock its table, which the writers that wait for the upgrade may have read.
    FOR warning IN SELECT reward_guard_warnings() LOOP
        RAISE WARNING '%', warning USING ERRCODE = '01FN0';
    END LOOP;
END
$$;
