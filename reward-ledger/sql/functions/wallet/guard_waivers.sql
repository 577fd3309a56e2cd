-- The rule that a wallet function needs a guard, or a waiver.
--
-- The setting `wallet_guard` is 'waived' after `guarded => false`, and 'waived_by_upgrade' for a wallet that is older than the
-- rule. Each entry is checked, because a script may register the function first, and a table may be recreated without its triggers.

-- 'guarded', 'missing' or the waiver. Null without a wallet function. The dependencies find a guard through an index.
CREATE OR REPLACE FUNCTION reward_guard_state(wallet text) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF (wallet <> reward_kept_wallet()) IS NOT true THEN
        RETURN NULL;
    END IF;
    PERFORM FROM pg_catalog.pg_depend
    WHERE refclassid = 'pg_catalog.pg_proc'::regclass AND refobjid = 'reward_refuse_balance_write'::regproc
        AND classid = 'pg_catalog.pg_trigger'::regclass
        AND (SELECT tgenabled IN ('O', 'A') FROM pg_catalog.pg_trigger WHERE oid = objid)
    LIMIT 1;
    IF FOUND THEN
        RETURN 'guarded';
    END IF;
    RETURN coalesce(reward_wallet_setting('wallet_guard'), 'missing');
END
$$;

-- `guards` is the number of guarded columns. `problem` is the error that an entry would get for the lack of one, so a program
-- can check it at startup, after its own migrations. `state` is null if no wallet function is registered, and otherwise:
--
--   guarded             At least one column has a guard.
--   waived              None has, and the function was registered with guarded => false.
--   waived_by_upgrade   None has, and the function was registered before the ledger required one. `migrate --check` warns,
--                       and an export omits this waiver.
--   missing             None has, so entries are refused.
CREATE OR REPLACE FUNCTION ledger_wallet_guard(OUT state text, OUT guards ledger_number, OUT problem text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(guards)@;
BEGIN
    state := reward_guard_state(reward_wallet());
    guards := (SELECT count(*) FROM ledger_guarded_balances());
    IF state = 'missing' THEN
        problem := coalesce(reward_wallet_problem(), reward_unguarded_message(reward_wallet()));
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_unguarded_message(wallet text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format('the wallet function %1$s has no guard, so code that saves a balance which it read earlier can erase a reward; '
        'run SELECT %2$s.ledger_guard_balance(''wallet'', ''balance'') with the names of your table and column, or if that is '
        'not possible, SELECT %2$s.ledger_set_wallet(%1$L, guarded => false)', wallet, relnamespace::regnamespace)
    FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass
$$;

-- Call it before entries go to the wallet, with access to the settings. A function that does not exist has its own error.
CREATE OR REPLACE FUNCTION reward_check_guarded(wallet text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_guard_state(wallet) = 'missing' THEN
        IF reward_wallet_problem() IS NULL THEN
            RAISE '%', reward_unguarded_message(wallet) USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
        END IF;
    END IF;
END
$$;

-- For an upgrade, and for `migrate --check`. A partition has the triggers of its table.
CREATE OR REPLACE FUNCTION reward_guard_warnings() RETURNS SETOF text
LANGUAGE sql AS $$
    SELECT reward_unguarded_message(wallet) FROM reward_wallet() wallet WHERE reward_guard_state(wallet) = 'waived_by_upgrade'
    UNION ALL
    SELECT format('the guard of %s %s; as the table''s owner, run SELECT %I.ledger_guard_balance(%L, %L%s)', relation, problem,
        current_schema(), (pg_identify_object('pg_class'::regclass, relation, 0)).identity, column_name, CASE
            WHEN reward_guard_owner(relation, column_name) IS NULL AND EXISTS (SELECT FROM reward_guard_keys(relation) WHERE NOT is_primary)
            THEN ', owner => ''{player, item}''' END)
    FROM ledger_guarded_balances(), LATERAL (SELECT CASE
        WHEN NOT reward_guard_has_keys(relation, column_name) THEN 'does not cover all of its keys'
        WHEN reward_guard_trigger(relation, column_name, 'key') IS NOT NULL THEN 'guesses which columns identify the player and the item'
        WHEN reward_guard_trigger(relation, column_name, 'delete') IS NULL THEN 'lets a row with a balance be deleted' END) p (problem)
    WHERE coalesce(pg_partition_root(relation), relation) = relation AND problem IS NOT NULL
$$;
