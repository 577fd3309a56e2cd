-- Triggers on an application's table that make the wallet function the only writer of a balance.

-- The triggers' conditions select the writes to refuse. The argument is the balance's column.
CREATE OR REPLACE FUNCTION reward_refuse_balance_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    -- A data-only dump is loaded while the triggers exist. Every dump begins with these settings.
    IF TG_OP = 'INSERT' AND current_setting('search_path') = '' AND current_setting('check_function_bodies') = 'off' THEN
        RETURN NULL;
    END IF;
    RAISE 'only the ledger may write the balance %; use grant, spend or a void, create a row with the balance 0, and leave '
        'the column out of your updates (in JPA, with @Column(updatable = false))', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
        USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
END
$$;

-- The guard's triggers, each with its balance column. That is read from an UPDATE OF clause, so it follows a rename.
CREATE OR REPLACE FUNCTION reward_guard_triggers()
RETURNS TABLE (relation regclass, column_name text, column_number smallint, trigger_name text, is_enabled boolean)
LANGUAGE sql STABLE AS $$
    SELECT tgrelid::regclass, attname::text, attnum, member.tgname::text, member.tgenabled IN ('O', 'A')
    FROM pg_trigger listing JOIN pg_trigger member USING (tgrelid, tgfoid, tgargs)
        JOIN pg_attribute ON attrelid = tgrelid AND attnum = listing.tgattr[0]
    WHERE tgfoid = 'reward_refuse_balance_write'::regproc AND starts_with(listing.tgname, 'ledger_guard_set_')
$$;

CREATE OR REPLACE FUNCTION ledger_guarded_balances() RETURNS TABLE (relation regclass, column_name text, column_number ledger_number)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(column_number)@;
BEGIN
    RETURN QUERY SELECT t.relation, t.column_name, t.column_number::ledger_number FROM reward_guard_triggers() t
        GROUP BY 1, 2, 3 HAVING bool_and(t.is_enabled);
END
$$;

-- Whether a function that takes an entry has this identifier, outside its comments and the column lists of its inserts.
CREATE OR REPLACE FUNCTION reward_wallet_names(identifier name) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT EXISTS (
        SELECT FROM pg_proc WHERE CASE WHEN proargtypes[0] = 'ledger_entry'::regtype AND prokind = 'f' THEN
            regexp_replace(pg_get_functiondef(oid), '--[^\n]*|INSERT\s+INTO\s+[^\s(]+(\s+AS\s+\w+)?\s*\([^)]*\)', '', 'gi')
                ~* format('(?<!\w)%s(?!\w)', regexp_replace(identifier, '\W', '\\\&', 'g')) END)
$$;

-- The numbers of the columns that say whose a balance is: the primary key, and the unique keys by which a wallet function
-- finds the row. Other unique columns, such as an email address, may change.
CREATE OR REPLACE FUNCTION reward_guard_keys(relation regclass) RETURNS smallint[]
LANGUAGE sql STABLE AS $$
    SELECT array_agg(DISTINCT attnum ORDER BY attnum)
    FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum > 0
    WHERE indrelid = relation AND indisunique
        -- Only the dependencies list the columns of an expression.
        AND (attnum = ANY (indkey[:indnkeyatts - 1]) OR (indexprs IS NOT NULL AND EXISTS (
            SELECT FROM pg_depend WHERE (classid, objid, refclassid, refobjid, refobjsubid)
                = ('pg_class'::regclass, indexrelid, 'pg_class'::regclass, indrelid, attnum))))
        AND (indisprimary OR reward_wallet_names(attname) OR reward_wallet_names((SELECT relname FROM pg_class WHERE oid = indexrelid)))
$$;

CREATE OR REPLACE FUNCTION reward_create_guard(relation regclass, column_name text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    keys     pg_catalog.text;
    is_moved pg_catalog.text;
    rule     pg_catalog.record;
    initial  numeric;
BEGIN
    EXECUTE 'SELECT ' || coalesce((
        SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
        WHERE adrelid = relation AND attname = column_name), '0') INTO initial;
    IF initial <> 0 THEN
        RAISE 'the guard would refuse every new row, because % has the default %; set it to 0, and grant the starting balance',
            quote_ident(column_name), initial USING ERRCODE = 'FN011';
    END IF;
    SELECT string_agg(quote_ident(attname), ', '), string_agg(format('OLD.%1$I::text IS DISTINCT FROM NEW.%1$I::text', attname), ' OR ')
    INTO keys, is_moved
    FROM pg_attribute WHERE attrelid = relation AND attnum = ANY (reward_guard_keys(relation));
    FOR rule IN
        SELECT * FROM (VALUES
            ('insert', 'INSERT', format('NEW.%I <> 0', column_name)),
            -- Even with the same value, so that a program that writes back what it has read fails without a race.
            ('set', format('UPDATE OF %I', column_name), 'true'),
            -- Another trigger can change a column that the statement does not list.
            ('change', 'UPDATE', format('OLD.%1$I IS DISTINCT FROM NEW.%1$I', column_name)),
            -- A new key would move the balance to another player or item.
            ('move', 'UPDATE OF ' || keys, format('OLD.%I <> 0 AND (%s)', column_name, is_moved))
        ) rules (name, event, condition) WHERE event IS NOT NULL
    LOOP
        EXECUTE format('CREATE TRIGGER %I AFTER %s ON %s FOR EACH ROW WHEN (reward_is_outside_wallet() AND (%s)) '
            'EXECUTE FUNCTION reward_refuse_balance_write(%L)',
            format('ledger_guard_%s_%s', rule.name, column_name), rule.event, relation, rule.condition, column_name);
    END LOOP;
END
$$;

-- A trigger's condition is prepared again for every statement, but this function's body only once in each session.
CREATE OR REPLACE FUNCTION reward_is_outside_wallet() RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(current_setting('reward.entry_kind', true), '') = '';
END
$$;

-- Whether a guard covers all of its table's keys, which may have changed since it was created.
CREATE OR REPLACE FUNCTION reward_guard_has_keys(relation regclass, column_name text) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT coalesce(reward_guard_keys($1), '{}') <@ ARRAY(
        SELECT unnest(tgattr) FROM reward_guard_triggers() t JOIN pg_trigger ON (tgrelid, tgname) = (t.relation, t.trigger_name)
        WHERE (t.relation, t.column_name) = ($1, $2))
$$;

-- Adds, completes or removes the guard. `changed` is 1, or 0 if there was nothing to do, in which case the table is not locked.
CREATE OR REPLACE FUNCTION ledger_guard_balance(relation regclass, column_name text, enabled boolean DEFAULT true,
    OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(changed)@;
    earlier text;
BEGIN
    PERFORM FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = relation AND attname = column_name AND attnum > 0 AND typcategory = 'N';
    IF NOT FOUND THEN
        RAISE 'table % has no numeric column %', relation, quote_nullable(column_name) USING ERRCODE = 'undefined_column';
    ELSIF enabled IS NULL THEN
        RAISE 'enabled must not be null' USING ERRCODE = '23514';
    END IF;
    -- Several processes may run this as they start.
    PERFORM pg_advisory_xact_lock(x'7265776700000000'::bigint + relation::oid::bigint);
    changed := 0;
    IF enabled AND (relation, column_name) IN (SELECT g.relation, g.column_name FROM ledger_guarded_balances() g)
        AND reward_guard_has_keys(relation, column_name) THEN
        RETURN;
    END IF;
    FOR earlier IN SELECT t.trigger_name FROM reward_guard_triggers() t WHERE t.relation = $1 AND t.column_name = $2 LOOP
        EXECUTE format('DROP TRIGGER %I ON %s', earlier, relation);
        changed := 1;
    END LOOP;
    IF enabled THEN
        PERFORM reward_create_guard(relation, column_name);
        changed := 1;
    END IF;
END
$$;

-- An upgrade completes the guards that an earlier version created. A partition has the triggers of its table.
DO $$
DECLARE
    guard record;
BEGIN
    FOR guard IN SELECT * FROM ledger_guarded_balances() ORDER BY pg_partition_root(relation) <> relation IS true LOOP
        CONTINUE WHEN reward_guard_has_keys(guard.relation, guard.column_name);
        BEGIN
            PERFORM ledger_guard_balance(guard.relation, guard.column_name);
        EXCEPTION WHEN insufficient_privilege OR dependent_objects_still_exist OR SQLSTATE 'FN011' THEN
            RAISE WARNING 'the guard of % does not cover all of its keys: %; run ledger_guard_balance again as the table''s owner',
                guard.relation, SQLERRM USING ERRCODE = '01FN0';
        END;
    END LOOP;
END
$$;
