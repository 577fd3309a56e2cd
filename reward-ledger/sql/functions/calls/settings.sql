-- The schema's version, and changes to the stored settings.

-- Raises 55000 if the version of the functions' interface is below `needed`, so a client calls it to detect a schema that is
-- too old. Every role with USAGE on the schema can call it. Raise the number when the clients start to rely on a change.
CREATE OR REPLACE FUNCTION ledger_check_schema(needed integer) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF (needed <= 3) IS NOT true THEN
        RAISE 'the ledger''s schema is older than this client; run reward-ledger migrate of the client''s release, or its SQL file'
            USING ERRCODE = '55000', CONSTRAINT = 'schema';
    END IF;
END
$$;

-- Fails unless the caller owns the ledger. Then waits for the writes in flight, and blocks new ones until the commit.
-- They also queue behind the wait, so it is limited.
CREATE OR REPLACE FUNCTION reward_lock_settings() RETURNS void
LANGUAGE plpgsql SET lock_timeout = '2s' AS $$
DECLARE
    owner pg_catalog.regrole := (SELECT relowner FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass);
BEGIN
    IF NOT pg_has_role(owner, 'USAGE') THEN
        RAISE 'only the owner of the ledger, role %, can change its settings', owner
            USING ERRCODE = 'insufficient_privilege', CONSTRAINT = 'settings';
    END IF;
    PERFORM pg_advisory_xact_lock(reward_ledger_lock());
END
$$;

-- Unlike most public functions, this runs with its caller's privileges. `changed` is 1, or 0 if the ledger had this type. It
-- raises 55P03 if open transactions block the change.
CREATE OR REPLACE FUNCTION ledger_set_player_id_type(id_type text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
    player text;
BEGIN
    IF (id_type IN ('auto', 'integer', 'uuid', 'text')) IS NOT true THEN
        RAISE 'the type of player id must be auto, integer, uuid or text, not %', quote_nullable(left(id_type, 80))
            USING ERRCODE = '23514';
    END IF;
    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import();
    changed := (id_type <> reward_player_id_type())::integer;
    IF changed = 0 THEN
        RETURN;
    END IF;

    -- The other types differ only in which ids they accept.
    IF 'text' IN (id_type, reward_player_id_type()) THEN
        SELECT id INTO player FROM (
            SELECT coalesce(player_text, player_id::text) FROM reward_claim
            UNION ALL
            SELECT player_text FROM reward_void) stored (id)
        WHERE reward_player_has_spellings(id) LIMIT 1;
        IF FOUND THEN
            RAISE 'the type of player id cannot change from % to %: the events of player % could be paid again under '
                'another spelling of that id', reward_player_id_type(), id_type, player
                USING ERRCODE = '55000', CONSTRAINT = 'settings';
        END IF;
    END IF;
    -- The row stays for auto too, because a running service may still assume the previous type.
    INSERT INTO reward_setting VALUES ('player_id_type', id_type) ON CONFLICT (name) DO UPDATE SET value = excluded.value;
END
$$;

-- The name tells the idempotency keys of a copy from the original's. `changed` is 1, or 0 if the ledger had this name.
CREATE OR REPLACE FUNCTION ledger_set_name(ledger_name text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
BEGIN
    PERFORM reward_receipt_text('name', ledger_name, 1, 128), reward_lock_settings();
    INSERT INTO reward_setting AS s VALUES ('name', ledger_name)
    ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE s.value <> excluded.value;
    changed := FOUND::integer;
    -- An application may set its name at every start, also on a copy.
    PERFORM reward_record_key_origin() WHERE changed = 1;
END
$$;
