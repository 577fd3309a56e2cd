-- Empties the ledger of a test database, and keeps its settings. `cleared` is the number of claims that it had.
--
-- The caller names the database that it means, so a test with the wrong connection fails. The rows are deleted, because
-- TRUNCATE would block the test's other connections until its transaction ends.
CREATE OR REPLACE FUNCTION ledger_clear_for_test(database text, OUT cleared ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused   text := @ENTER_SCHEMA_OF(cleared)@;
    limited  boolean := reward_limit_lock_waits();
    relation regclass;
BEGIN
    IF database IS DISTINCT FROM current_database() THEN
        RAISE 'this is the database %, not %; nothing was cleared', quote_literal(current_database()), quote_nullable(database)
            USING ERRCODE = '55000', CONSTRAINT = 'test_database';
    ELSIF database !~* '(^|[^a-z])test(s|ing|db)?([^a-z]|$)' THEN
        RAISE 'only a database with the word test in its name, such as game_test, can be cleared'
            USING ERRCODE = '55000', CONSTRAINT = 'test_database';
    ELSIF NOT (SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = 'reward_claim'::regclass) THEN
        RAISE 'only the owner of the ledger can clear it' USING ERRCODE = 'insufficient_privilege';
    END IF;
    PERFORM reward_begin(true), set_config('reward.writes_balances', 'on', true);
    cleared := (SELECT count(*) FROM reward_claim);
    FOREACH relation IN ARRAY '{reward_outbox, reward_outbox_head, reward_outbox_pruned, reward_reversal, reward_ledger,
        reward_claim, reward_void, claim_answer, claim_attempt, payment_attempt_unrecorded, payment_attempt, resource_fence,
        reward_kept_balance, reward_import}'::regclass[]
    LOOP
        EXECUTE format('DELETE FROM %s WHERE true', relation);
    END LOOP;
    DELETE FROM reward_setting WHERE name = 'balances';
    -- A tool such as Flyway has dropped the application's schema, and will run its migrations again.
    PERFORM reward_store_wallet(NULL, NULL) WHERE reward_wallet_problem() IS NOT NULL;
    PERFORM set_config('reward.awaits_fill', '', true), set_config('reward.writes_balances', '', true);
    unused := reward_lift_lock_limit(limited);
END
$$;
