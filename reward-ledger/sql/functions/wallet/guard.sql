-- Triggers on an application's table that make the wallet function the only writer of a balance.
--
-- A guard of 0.6.0 to 0.8.0 without `owner` can have a key trigger, which guesses a row's owner. Migration 22 leaves its functions
-- installed. They call reward_guard_keys, reward_guard_triggers, reward_bound_wallet, reward_applied_entries and
-- reward_forgiven_debt, among others.

-- The columns of a table's unique keys.
CREATE OR REPLACE FUNCTION reward_guard_keys(relation regclass) RETURNS TABLE (key oid, column_name text, is_primary boolean)
LANGUAGE sql STABLE AS $$
    SELECT indexrelid, attname::text, indisprimary FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum > 0
    WHERE indrelid = relation AND indisunique
        -- Only the dependencies list the columns of an expression.
        AND (attnum = ANY (indkey[:indnkeyatts - 1]) OR (indexprs IS NOT NULL AND EXISTS (
            SELECT FROM pg_depend WHERE (classid, objid, refclassid, refobjid, refobjsubid)
                = ('pg_class'::regclass, indexrelid, 'pg_class'::regclass, indrelid, attnum))))
$$;

-- The triggers' conditions select the writes to refuse. The argument is the balance's column.
CREATE OR REPLACE FUNCTION reward_refuse_balance_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    -- A data-only dump is loaded while the triggers exist. Every dump begins with these settings.
    IF TG_OP = 'INSERT' AND current_setting('search_path') = '' AND current_setting('check_function_bodies') = 'off' THEN
        RETURN NULL;
    ELSIF TG_OP = 'DELETE' THEN
        IF nullif(current_setting('reward.erase_balances', true), '')::boolean THEN
            RETURN NULL;
        END IF;
        RAISE 'only the ledger may write the balance %, and this would delete a row in which it is not 0; to erase an account, '
            'first run SET LOCAL reward.erase_balances = on, and in tests use TRUNCATE', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
            USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
    ELSIF TG_NAME ~ '^ledger_guard_(move|owner)_' THEN
        RAISE 'only the ledger may write the balance %, and this update would move it to another player or item; '
            'use spend and grant', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
            USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
    END IF;
    RAISE 'only the ledger may write the balance %; use grant, spend or a void, create a row with the balance 0, and leave '
        'the column out of your updates (in JPA, with @Column(updatable = false))', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
        USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
END
$$;

-- A trigger's condition is prepared again for every statement, but this function's body only once in each session.
CREATE OR REPLACE FUNCTION reward_is_outside_wallet() RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(current_setting('reward.entry_kind', true), '') = '';
END
$$;

-- The guard's triggers, each with its balance column. That is read from an UPDATE OF clause, so it follows a rename.
-- The triggers of one guard have the same first argument.
CREATE OR REPLACE FUNCTION reward_guard_triggers()
RETURNS TABLE (relation regclass, column_name text, column_number smallint, trigger_name text, is_enabled boolean)
LANGUAGE sql STABLE AS $$
    SELECT tgrelid::regclass, attname::text, attnum, member.tgname::text, member.tgenabled IN ('O', 'A')
    FROM pg_trigger listing JOIN pg_trigger member USING (tgrelid)
        JOIN pg_attribute ON attrelid = tgrelid AND attnum = listing.tgattr[0]
    WHERE listing.tgfoid = 'reward_refuse_balance_write'::regproc AND starts_with(listing.tgname, 'ledger_guard_set_')
        AND member.tgfoid IN (listing.tgfoid, to_regproc('reward_refuse_balance_move'))
        AND position(listing.tgargs IN member.tgargs) = 1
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

-- The guard's trigger for one rule, if it has one.
CREATE OR REPLACE FUNCTION reward_guard_trigger(relation regclass, column_name text, rule text) RETURNS oid
LANGUAGE sql STABLE AS $$
    SELECT oid FROM reward_guard_triggers() t JOIN pg_trigger ON tgrelid = t.relation AND tgname = t.trigger_name
    WHERE (t.relation, t.column_name) = ($1, $2) AND starts_with(t.trigger_name, format('ledger_guard_%s_', rule))
$$;

-- The owner's columns, or null if none were named. They are read from the trigger's dependencies, so they follow a rename.
CREATE OR REPLACE FUNCTION reward_guard_owner(relation regclass, column_name text) RETURNS text[]
LANGUAGE sql STABLE AS $$
    SELECT array_agg(DISTINCT attname::text) FROM pg_depend JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
    WHERE classid = 'pg_trigger'::regclass AND objid = (SELECT reward_guard_trigger(relation, column_name, 'owner'))
        AND refclassid = 'pg_class'::regclass AND attname <> column_name
$$;

-- The columns that the key trigger ignores, from its second argument. Null if the guard has no such trigger.
CREATE OR REPLACE FUNCTION reward_guard_ignored(relation regclass, column_name text) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT CASE tgnargs WHEN 1 THEN '{}'
        ELSE convert_from(btrim(substr(tgargs, position(terminator IN tgargs)), terminator), getdatabaseencoding())::jsonb END
    FROM pg_trigger, decode('00', 'hex') terminator WHERE oid = (SELECT reward_guard_trigger(relation, column_name, 'key'))
$$;

-- Whether a guard covers its table's keys, which may have been added since it was created.
CREATE OR REPLACE FUNCTION reward_guard_has_keys(relation regclass, column_name text) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT NOT EXISTS (
        SELECT FROM reward_guard_keys($1) k WHERE CASE WHEN k.is_primary THEN reward_guard_trigger($1, $2, 'move') IS NULL
            ELSE reward_guard_owner($1, $2) IS NULL AND coalesce(reward_guard_ignored($1, $2) ? k.column_name, true) END)
$$;

-- The condition comes first, because it is cheaper than the call.
CREATE OR REPLACE FUNCTION reward_add_guard_trigger(relation regclass, column_name text, rule text, event text, condition text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('CREATE TRIGGER %I AFTER %s ON %s FOR EACH ROW WHEN ((%s) AND reward_is_outside_wallet()) '
        'EXECUTE FUNCTION reward_refuse_balance_write(%L)',
        format('ledger_guard_%s_%s', rule, column_name), event, relation, condition, column_name);
END
$$;

-- Creates the triggers that every guard has.
CREATE OR REPLACE FUNCTION reward_create_guard(relation regclass, column_name text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    keys     pg_catalog.text;
    is_moved pg_catalog.text;
    initial  numeric;
BEGIN
    EXECUTE 'SELECT ' || coalesce((
        SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
        WHERE adrelid = relation AND attname = column_name), '0') INTO initial;
    IF initial <> 0 THEN
        RAISE 'the guard would refuse every new row, because % has the default %; set it to 0, and grant the starting balance',
            quote_ident(column_name), initial USING ERRCODE = 'FN011';
    END IF;
    SELECT string_agg(quote_ident(k.column_name), ', '), string_agg(format('OLD.%1$I::text <> NEW.%1$I::text', k.column_name), ' OR ')
    INTO keys, is_moved FROM reward_guard_keys(relation) k WHERE is_primary;
    PERFORM reward_add_guard_trigger(relation, column_name, rule, event, condition) FROM (VALUES
        ('insert', 'INSERT', format('NEW.%I <> 0', column_name)),
        ('delete', 'DELETE', format('OLD.%I <> 0', column_name)),
        -- Even with the same value, so that a program that writes back what it has read fails without a race.
        ('set', format('UPDATE OF %I', column_name), 'true'),
        -- Another trigger can change a column that the statement does not list.
        ('change', 'UPDATE', format('OLD.%1$I IS DISTINCT FROM NEW.%1$I', column_name)),
        -- A new primary key would move the balance to another player or item.
        ('move', 'UPDATE OF ' || keys, format('OLD.%I <> 0 AND (%s)', column_name, is_moved))
    ) rules (rule, event, condition) WHERE event IS NOT NULL;
END
$$;

-- Refuses a change of the owner's columns. They must be named if a key other than the primary one could identify the owner.
CREATE OR REPLACE FUNCTION reward_create_owner_guard(relation regclass, column_name text, owner text[]) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF owner IS NOT NULL THEN
        PERFORM reward_add_guard_trigger(relation, column_name, 'owner', 'UPDATE', format('OLD.%I <> 0 AND (%s)', column_name, (
            SELECT string_agg(format('OLD.%1$I::text IS DISTINCT FROM NEW.%1$I::text', name), ' OR ') FROM unnest(owner) name)));
    ELSIF NOT reward_guard_has_keys(relation, column_name) THEN
        RAISE '% has a unique key other than its primary key, so the guard cannot tell who owns a balance; pass the columns for '
            'the player and the item to ledger_guard_balance, as in owner => ''{player, item}'' or owner => ''{id}''', relation
            USING ERRCODE = '23514';
    END IF;
END
$$;
