-- Whether a commit has reached the synchronous standbys.
--
-- If the wait for a standby is canceled, PostgreSQL reports the commit as a success and adds a warning, which some drivers
-- drop. Their clients select ledger_commit_id beside each write, and pass it to ledger_confirm after the commit.
-- Every role may call these functions, because they return none of the ledger's rows.

-- Identifies this run of the server and the current transaction. It is null if the commit waits for no standby.
-- The Rust and Node.js clients embed this body, so ledger_confirm must always accept its format.
CREATE OR REPLACE FUNCTION ledger_commit_id() RETURNS text
LANGUAGE sql AS $$
    SELECT CASE
        WHEN pg_catalog.current_setting('synchronous_standby_names') <> ''
            AND pg_catalog.current_setting('synchronous_commit') NOT IN ('local', 'off')
        THEN pg_catalog.concat(
            (pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint, ':',
            pg_catalog.txid_current_if_assigned()) END
$$;

-- Waits until the synchronous standbys have flushed a committed transaction. With a null `commit_id`, it returns at once.
-- `warning` is null if the commit is confirmed.
--
-- The function can see the standbys only if the ledger's owner is a member of pg_read_all_stats. Otherwise `warning` has the
-- GRANT statement to run, and the function falls back to a commit of its own, which waits for the standbys. Call it outside a
-- transaction, so that this commit happens at once. `wait` does not limit that commit, and if its wait is canceled, only a
-- warning from PostgreSQL reports it.
--
--   08007   The outcome is unknown: no standby confirmed the commit within `wait`, or the server has restarted or failed over.
--           Repeat the transaction with the same ids.
--   22023   `commit_id` is not a result of ledger_commit_id, or `wait` is null.
--   25000   The transaction is still open.
--   40000   The transaction was rolled back.
--
-- A visible commit has been flushed, so the current flush position also covers the commits that a replay rests on.
CREATE OR REPLACE FUNCTION ledger_confirm(commit_id text, wait interval DEFAULT '5 seconds', OUT warning text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    deadline  timestamptz := clock_timestamp() + wait;
    committed pg_lsn;
    names     text;
    history   regclass;
    locked    integer;
BEGIN
    IF commit_id IS NULL THEN
        RETURN;
    ELSIF commit_id !~ '^[0-9]{1,18}:[0-9]{0,18}$' OR wait IS NULL THEN
        RAISE 'ledger_confirm needs a result of ledger_commit_id, and a wait that is not null' USING ERRCODE = '22023';
    ELSIF split_part(commit_id, ':', 1)::bigint <> (date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint THEN
        RAISE 'the server has restarted or failed over since the commit, which may be lost; repeat the transaction with the same ids'
            USING ERRCODE = '08007';
    END IF;
    CASE txid_status(nullif(split_part(commit_id, ':', 2), '')::bigint)
        WHEN 'in progress' THEN
            RAISE 'the transaction is still open; confirm it after its commit' USING ERRCODE = '25000';
        WHEN 'aborted' THEN
            RAISE 'the transaction was rolled back' USING ERRCODE = '40000';
        ELSE
            committed := pg_current_wal_flush_lsn();
    END CASE;
    IF NOT pg_has_role('pg_read_all_stats', 'USAGE') THEN
        -- The standbys' progress is hidden. A row lock writes WAL, so this call's own commit waits for them, and covers the
        -- earlier one. This function cannot know its schema, but a row in any ledger of its owner will do.
        FOR history IN
            SELECT oid FROM pg_class
            WHERE relname = 'reward_migration' AND relkind = 'r' AND relpersistence = 'p' AND pg_get_userbyid(relowner) = current_user
                AND has_schema_privilege(relnamespace, 'USAGE') AND NOT current_setting('transaction_read_only')::boolean
            ORDER BY oid
        LOOP
            EXECUTE format('SELECT 1 FROM %s LIMIT 1 FOR KEY SHARE', history) INTO locked;
            EXIT WHEN locked IS NOT NULL;
        END LOOP;
        PERFORM set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('local', 'off');
        warning := format('the ledger cannot see the standby, so it waits for it twice, and a failover can lose a reward if both '
            'waits are canceled; run: GRANT pg_read_all_stats TO %I; or on a managed server, grant pg_monitor', current_user);
        RETURN;
    END IF;

    LOOP
        -- When the setting is cleared, PostgreSQL also releases the commits that wait.
        names := current_setting('synchronous_standby_names');
        EXIT WHEN names = '' OR coalesce(substring(names FROM '(?i)^\s*(?:FIRST|ANY)?\s*([0-9]+)\s*\(')::integer, 1)
            <= (SELECT count(*) FROM pg_stat_get_wal_senders() WHERE sync_state IN ('sync', 'quorum') AND flush_lsn >= committed);
        IF clock_timestamp() >= deadline THEN
            RAISE 'no synchronous standby has confirmed the commit, so a failover may lose it; repeat the transaction with the same ids'
                USING ERRCODE = '08007';
        END IF;
        PERFORM pg_sleep(0.001);
    END LOOP;
END
$$;

-- The settings with which a failover can lose an acknowledged commit: synchronous_commit is local or off, or
-- synchronous_standby_names is empty although the server has a standby. It examines the current session, and with `every_role`
-- also the settings that are stored for roles and for the database.
CREATE OR REPLACE FUNCTION ledger_replication_warnings(every_role boolean DEFAULT false) RETURNS TABLE (warning text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN QUERY
    SELECT format('synchronous_commit=%s for %s, so a failover can lose its acknowledged rewards; set synchronous_commit=on',
        value, subject)
    FROM (
        SELECT current_setting('synchronous_commit'), format('the role %I', session_user)
        UNION
        SELECT lower(split_part(setting, '=', 2)),
            CASE setrole WHEN 0 THEN 'every role without its own setting' ELSE format('the role %s', setrole::regrole) END
        FROM pg_db_role_setting, unnest(setconfig) setting
        WHERE every_role AND starts_with(setting, 'synchronous_commit=')
            AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ) AS settings (value, subject)
    WHERE value IN ('local', 'off', 'false', 'no', '0');

    RETURN QUERY
    SELECT 'synchronous_standby_names is empty although the server has a standby, so a failover can lose acknowledged rewards; '
        'name the standby in it'
    WHERE current_setting('synchronous_standby_names') = '' AND EXISTS (
        SELECT FROM pg_replication_slots slot FULL JOIN pg_stat_get_wal_senders() sender ON sender.pid = slot.active_pid
        WHERE (slot.slot_name IS NULL OR slot.slot_type = 'physical' AND NOT slot.temporary)
            -- Only a privileged role sees the state, and a backup's second connection streams like a standby.
            AND sender.state IS DISTINCT FROM 'backup'
            AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = sender.pid AND application_name = 'pg_basebackup'));
    -- Otherwise the caller's transaction would keep seeing the sessions as they are now.
    PERFORM pg_stat_clear_snapshot();
-- A provider may hide these catalogs, and a warning must not fail the caller's transaction.
EXCEPTION WHEN insufficient_privilege OR feature_not_supported THEN
    RETURN;
END
$$;
