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

-- The sums of a player's entries. Any other text has no rows.
CREATE OR REPLACE FUNCTION ledger_internal_balances(player text)
RETURNS TABLE (item text, balance numeric, forgiven numeric, last_id ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(last_id)@;
    id_type text := reward_player_id_type();
    key     bigint;
BEGIN
    IF reward_player_of_type(player, id_type) IS NOT NULL THEN
        key := (reward_player(player, id_type)).key;
        RETURN QUERY
            SELECT e.item, sum(e.amount), CASE WHEN bool_or(is_refund) THEN reward_forgiven_debt(key, e.item) ELSE 0 END,
                max(e.id)::ledger_number
            FROM reward_applied_entries() e WHERE e.player_key = key GROUP BY e.item;
    END IF;
END
$$;

-- The possible owners of a row whose key columns have the values `cells`. An owner is a player in a unique key who has entries
-- for an item in the same key. If there is none, it is one whose entries for some item add up to the row's balance.
CREATE OR REPLACE FUNCTION reward_balance_owners(relation regclass, cells jsonb, balance numeric)
RETURNS TABLE (key oid, player_column text, item_column text, item text, last_id bigint)
LANGUAGE sql STABLE AS $$
    WITH owners AS (
        SELECT player.key, player.column_name AS player_column, item.column_name AS item_column, held.item, held.last_id::bigint
        FROM reward_guard_keys(relation) player CROSS JOIN ledger_internal_balances(cells ->> player.column_name) held
            LEFT JOIN reward_guard_keys(relation) item ON item.key = player.key
                AND item.column_name <> player.column_name AND cells ->> item.column_name = held.item
        WHERE item.key IS NOT NULL OR $3 IN (held.balance, held.balance + held.forgiven)
    )
    SELECT * FROM owners WHERE item_column IS NOT NULL OR NOT EXISTS (SELECT FROM owners WHERE item_column IS NOT NULL)
$$;

-- Whether the wallet function writes the row at `place` for a trial grant, which is rolled back. Null if the trial fails.
CREATE OR REPLACE FUNCTION reward_wallet_writes_row(relation regclass, place tid, trial ledger_entry, path text, OUT writes boolean)
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
DECLARE
    own_path   pg_catalog.text := current_setting('search_path');
    -- The caller may be unable to read the settings' table.
    wallet     pg_catalog.text := reward_bound_settings() ->> 'wallet';
    query      pg_catalog.text := format('SELECT EXISTS (SELECT FROM ONLY %s WHERE ctid = $1)', relation);
    is_present boolean;
BEGIN
    EXECUTE query INTO is_present USING place;
    IF is_present AND wallet IS NOT NULL THEN
        PERFORM set_config('reward.entry_kind', 'grant', true);
        PERFORM reward_bound_wallet(wallet, ARRAY[trial], reward_wallet_path(wallet, path));
        PERFORM set_config('search_path', own_path, true);
        EXECUTE query INTO is_present USING place;
        writes := NOT is_present;
    END IF;
    RAISE SQLSTATE 'FN0OK';
EXCEPTION WHEN OTHERS OR assert_failure THEN
    NULL;
END
$$;

-- Whether an update has changed a key that names the row's owner. A number such as a rank can equal a player's id by chance,
-- so the change is no move if the wallet function still finds the row by its primary key, or by another possible owner.
CREATE OR REPLACE FUNCTION reward_is_balance_moved(relation regclass, place tid, old_cells jsonb, new_cells jsonb, balance numeric,
    path text) RETURNS boolean
LANGUAGE sql AS $$
    WITH keys AS (
        SELECT *, old_cells ->> column_name AS value, old_cells -> column_name <> new_cells -> column_name AS is_changed
        FROM reward_guard_keys(relation)
    ), owners AS (
        SELECT * FROM reward_balance_owners(relation, old_cells, balance)
    ), trials AS MATERIALIZED (
        SELECT ROW(-max(last_id), value, 'guard#0', item, 1)::ledger_entry AS entry, bool_or(column_name = player_column) AS is_owner
        FROM owners JOIN keys ON NOT is_changed AND (column_name = player_column
            -- If a changed column now has the same value, the wallet function may find the row by that one.
            OR (is_primary AND value NOT IN (SELECT coalesce(new_cells ->> column_name, '') FROM keys WHERE is_changed)))
        WHERE NOT EXISTS (SELECT FROM keys WHERE column_name = item_column AND is_changed)
        GROUP BY value, item ORDER BY is_owner DESC
    )
    SELECT CASE WHEN EXISTS (SELECT FROM owners JOIN keys USING (key) WHERE is_changed)
        THEN NOT EXISTS (SELECT FROM trials WHERE coalesce(reward_wallet_writes_row(relation, place, entry, path), is_owner))
        ELSE false END
$$;

-- Refuses to move a balance through a unique key. The trigger lists no columns, because those could then not be altered or
-- dropped. It runs with its caller's privileges, since it may call the wallet function.
CREATE OR REPLACE FUNCTION reward_refuse_balance_move() RETURNS trigger
LANGUAGE plpgsql AS $$
DECLARE
    path      pg_catalog.text := current_setting('search_path');
    home      pg_catalog.text;
    name      pg_catalog.text;
    cell      pg_catalog.text[];
    old_cells pg_catalog.jsonb := '{}';
    new_cells pg_catalog.jsonb := '{}';
    balance   numeric;
BEGIN
    SELECT own.pronamespace::regnamespace INTO home
    FROM pg_trigger JOIN pg_proc own ON own.oid = tgfoid JOIN pg_proc reader USING (pronamespace)
    WHERE tgrelid = TG_RELID AND tgname = TG_NAME AND reader.proname = 'ledger_internal_balances'
        AND has_schema_privilege(own.pronamespace, 'USAGE') AND has_function_privilege(reader.oid, 'EXECUTE');
    -- A role without access to the ledger cannot tell a move from a rename.
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    PERFORM set_config('search_path', home || ', pg_temp', true);
    FOR name IN SELECT DISTINCT column_name FROM reward_guard_keys(TG_RELID) LOOP
        EXECUTE format('SELECT ARRAY[($1).%1$I::text, ($2).%1$I::text]', name) INTO cell USING OLD, NEW;
        old_cells := old_cells || jsonb_build_object(name, cell[1]);
        new_cells := new_cells || jsonb_build_object(name, cell[2]);
    END LOOP;
    IF old_cells <> new_cells THEN
        SELECT column_name INTO name FROM reward_guard_triggers() WHERE relation = TG_RELID AND trigger_name = TG_NAME;
        EXECUTE format('SELECT ($1).%I', name) INTO balance USING OLD;
        IF reward_is_balance_moved(TG_RELID, NEW.ctid, old_cells, new_cells, balance, path) THEN
            RAISE 'only the ledger may write the balance %, and this update would move it to another player or item; '
                'use spend and grant', format('%I.%I', TG_TABLE_NAME, name)
                USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = name;
        END IF;
    END IF;
    PERFORM set_config('search_path', path, true);
    RETURN NULL;
END
$$;

-- The guard's triggers, each with its balance column. That is read from an UPDATE OF clause, so it follows a rename.
CREATE OR REPLACE FUNCTION reward_guard_triggers()
RETURNS TABLE (relation regclass, column_name text, column_number smallint, trigger_name text, is_enabled boolean)
LANGUAGE sql STABLE AS $$
    SELECT tgrelid::regclass, attname::text, attnum, member.tgname::text, member.tgenabled IN ('O', 'A')
    FROM pg_trigger listing JOIN pg_trigger member USING (tgrelid, tgargs)
        JOIN pg_attribute ON attrelid = tgrelid AND attnum = listing.tgattr[0]
    WHERE listing.tgfoid = 'reward_refuse_balance_write'::regproc AND starts_with(listing.tgname, 'ledger_guard_set_')
        AND member.tgfoid IN (listing.tgfoid, 'reward_refuse_balance_move'::regproc)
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
    SELECT string_agg(quote_ident(k.column_name), ', '), string_agg(format('OLD.%1$I::text <> NEW.%1$I::text', k.column_name), ' OR ')
    INTO keys, is_moved FROM reward_guard_keys(relation) k WHERE is_primary;
    FOR rule IN
        SELECT * FROM (VALUES
            ('insert', 'INSERT', format('NEW.%I <> 0', column_name)),
            -- Even with the same value, so that a program that writes back what it has read fails without a race.
            ('set', format('UPDATE OF %I', column_name), 'true'),
            -- Another trigger can change a column that the statement does not list.
            ('change', 'UPDATE', format('OLD.%1$I IS DISTINCT FROM NEW.%1$I', column_name)),
            -- A new primary key would move the balance to another player or item.
            ('move', 'UPDATE OF ' || keys, format('OLD.%I <> 0 AND (%s)', column_name, is_moved)),
            -- So may another key, which the trigger's function decides for each row.
            ('key', (SELECT 'UPDATE' FROM reward_guard_keys(relation) WHERE NOT is_primary LIMIT 1), format('OLD.%I <> 0', column_name))
        ) rules (name, event, condition) WHERE event IS NOT NULL
    LOOP
        EXECUTE format('CREATE TRIGGER %I AFTER %s ON %s FOR EACH ROW WHEN (reward_is_outside_wallet() AND (%s)) EXECUTE FUNCTION %s(%L)',
            format('ledger_guard_%s_%s', rule.name, column_name), rule.event, relation, rule.condition,
            CASE rule.name WHEN 'key' THEN 'reward_refuse_balance_move' ELSE 'reward_refuse_balance_write' END, column_name);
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

-- Whether a guard has the triggers for its table's keys, which may have been added since it was created.
CREATE OR REPLACE FUNCTION reward_guard_has_keys(relation regclass, column_name text) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT NOT EXISTS (
        SELECT FROM reward_guard_keys($1) k WHERE NOT EXISTS (
            SELECT FROM reward_guard_triggers() t WHERE (t.relation, t.column_name) = ($1, $2)
                AND starts_with(t.trigger_name, CASE WHEN k.is_primary THEN 'ledger_guard_move_' ELSE 'ledger_guard_key_' END)))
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

-- An upgrade only reports the guards that are incomplete. Changing one locks its table, which the writers that wait for the
-- upgrade may have read. A partition has the triggers of its table.
DO $$
DECLARE
    guard record;
BEGIN
    FOR guard IN SELECT g.* FROM ledger_guarded_balances() g WHERE NOT reward_guard_has_keys(g.relation, g.column_name) LOOP
        CONTINUE WHEN pg_partition_root(guard.relation) <> guard.relation;
        RAISE WARNING 'the guard of % does not cover all of its keys; run ledger_guard_balance again as the table''s owner',
            guard.relation USING ERRCODE = '01FN0';
    END LOOP;
END
$$;
