-- Adds, updates and removes guards.
--
-- The table's users queue behind a wait for its lock. Without lock_timeout, a change therefore tries for
-- deadlock_timeout plus 250 ms at a time, at most 5 s, and pauses for 2 s in between.

CREATE OR REPLACE FUNCTION reward_check_guard(relation regclass, column_name text, enabled boolean, owner text[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    name pg_catalog.text;
BEGIN
    PERFORM FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = relation AND attname = column_name AND attnum > 0 AND typcategory = 'N';
    IF NOT FOUND THEN
        RAISE 'table % has no numeric column %', relation, quote_nullable(column_name) USING ERRCODE = 'undefined_column';
    ELSIF enabled IS NULL THEN
        RAISE 'enabled must not be null' USING ERRCODE = '23514';
    ELSIF owner = '{}' OR column_name = ANY (owner) THEN
        RAISE 'owner must list the columns that identify the player and the item, without the balance' USING ERRCODE = '23514';
    END IF;
    FOR name IN SELECT unnest(owner) LOOP
        IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = relation AND attname = name AND attnum > 0) THEN
            RAISE 'table % has no column %', relation, quote_nullable(name) USING ERRCODE = 'undefined_column';
        END IF;
    END LOOP;
END
$$;

-- One attempt of ledger_guard_balance. Returns whether it changed anything.
CREATE OR REPLACE FUNCTION reward_change_guard(relation regclass, column_name text, enabled boolean, owner text[]) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    named     pg_catalog.text[];
    is_repeat boolean;
    is_intact boolean;
    earlier   pg_catalog.text;
BEGIN
    -- Several processes may run this as they start.
    PERFORM pg_advisory_xact_lock(x'7265776700000000'::bigint + relation::oid::bigint);
    named := reward_guard_owner(relation, column_name);
    is_repeat := enabled AND (relation, column_name) IN (SELECT g.relation, g.column_name FROM ledger_guarded_balances() g)
        AND (owner IS NULL OR (owner <@ named AND owner @> named) IS true);
    is_intact := is_repeat AND reward_guard_has_keys(relation, column_name);
    IF is_intact AND reward_guard_trigger(relation, column_name, 'delete') IS NOT NULL THEN
        RETURN false;
    END IF;
    FOR earlier IN SELECT t.trigger_name FROM reward_guard_triggers() t WHERE t.relation = $1 AND t.column_name = $2 LOOP
        -- A key trigger cannot be created again.
        CONTINUE WHEN is_intact AND starts_with(earlier, 'ledger_guard_key_');
        EXECUTE format('DROP TRIGGER %I ON %s', earlier, relation);
    END LOOP;
    IF enabled THEN
        PERFORM reward_create_guard(relation, column_name);
        PERFORM reward_create_owner_guard(relation, column_name, coalesce(owner, named));
    END IF;
    RETURN enabled OR earlier IS NOT NULL;
EXCEPTION WHEN insufficient_privilege OR lock_not_available OR dependent_objects_still_exist OR SQLSTATE 'FN011' THEN
    -- A program that repeats the call as it starts must not fail for a guard that covers its keys, or that its role cannot change.
    IF is_repeat AND (SQLSTATE = '42501' OR is_intact) THEN
        RAISE WARNING 'the guard of % is out of date: %; run ledger_guard_balance again as the table''s owner', relation, SQLERRM
            USING ERRCODE = '01FN0';
        RETURN false;
    END IF;
    RAISE;
END
$$;

-- Adds the guard to a numeric column, or removes it with enabled => false. If the column has a guard, the call updates it to
-- the table's current keys. `owner` lists the columns that identify a balance. If it is null, a guard keeps the columns that it
-- has. `changed` is 1, or 0 if the call changed nothing.
--
-- A change locks the table until the commit, and the table's other users queue while the call waits for that lock. If the
-- session has no lock_timeout, the call therefore waits in several attempts of at most 5 s each.
--
-- A program can repeat the call at every start, because it locks nothing if the guard is up to date. If the guard is out of
-- date, the call warns and returns 0 instead of failing in two cases: the role may not update the guard, or the table is busy
-- and the guard still covers all of its keys.
--
-- The column's name is a varchar, so that a call without `owner` resolves to only one of the two overloads.
CREATE OR REPLACE FUNCTION ledger_guard_balance(relation regclass, column_name varchar, enabled boolean DEFAULT true,
    owner text[] DEFAULT NULL, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused   text := @ENTER_SCHEMA_OF(changed)@;
    limited  boolean := reward_limit_lock_waits();
    deadline timestamptz := clock_timestamp() + reward_default_lock_wait();
BEGIN
    PERFORM reward_check_guard(relation, column_name, enabled, owner);
    LOOP
        BEGIN
            PERFORM reward_set_lock_timeout(least(reward_deadlock_wait(), deadline - clock_timestamp())) WHERE limited;
            changed := reward_change_guard(relation, column_name, enabled, owner)::integer;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            IF NOT limited OR clock_timestamp() >= deadline THEN
                RAISE 'the guard was not changed, because open transactions are using %; repeat the call when they have ended, '
                    'or with a longer lock_timeout', relation USING ERRCODE = 'lock_not_available';
            END IF;
        END;
        PERFORM pg_sleep_until(least(clock_timestamp() + '2 seconds', deadline));
    END LOOP;
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_guard_balance(relation regclass, column_name text, enabled boolean DEFAULT true,
    OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
BEGIN
    changed := ledger_guard_balance(relation, column_name, enabled, owner => NULL);
END
$$;
