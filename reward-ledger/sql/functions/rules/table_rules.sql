-- The functions of the tables' constraints and triggers, and of the row in reward_origin.

-- PostgreSQL parses a table's CHECK constraints again for every statement, but a function's body once per session.
CREATE OR REPLACE FUNCTION reward_claim_is_valid(claim_id bigint, player_id bigint, amount bigint, resource bytea, fence_token bigint,
    status text, receipt bytea) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN amount > 0 AND status = 'applied' AND (resource IS NULL) = (fence_token IS NULL)
        AND substr(receipt, 2, 8) = int8send(claim_id)
        AND substr(receipt, 18, 24) = int8send(player_id) || int8send(amount) || int8send(coalesce(fence_token, 0));
END
$$;

CREATE OR REPLACE FUNCTION reward_outbox_is_valid(state text, due_ms bigint, owner text, since_ms bigint, ended_ms bigint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF state IN ('pending', 'leased') THEN
        RETURN due_ms IS NOT NULL AND ended_ms IS NULL AND (state = 'leased') = (owner IS NOT NULL AND since_ms IS NOT NULL);
    END IF;
    RETURN state IN ('delivered', 'dead', 'discarded') AND due_ms IS NULL AND ended_ms IS NOT NULL
        AND (owner IS NULL OR since_ms IS NULL);
END
$$;

CREATE OR REPLACE FUNCTION reward_answer_is_valid(outcome text, seen bigint, receipt_shown boolean, fields smallint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN outcome IN ('accepted', 'stale', 'conflict') AND (outcome = 'conflict') = (fields IS NOT NULL)
        AND (outcome = 'stale') = (seen IS NOT NULL AND receipt_shown IS NOT NULL);
END
$$;

-- Identifies this copy of the outbox. A standby, or a server that withholds its identifier or timeline, returns the rest.
CREATE OR REPLACE FUNCTION reward_identity(OUT identity jsonb)
LANGUAGE plpgsql AS $$
BEGIN
    SELECT jsonb_build_object('database', oid, 'table', 'reward_outbox'::regclass::oid) INTO identity
    FROM pg_database WHERE datname = current_database();
    identity := identity || jsonb_build_object('system', (pg_control_system()).system_identifier);
    -- The control file shows a new timeline only after the next checkpoint.
    identity := identity || jsonb_build_object('timeline', left(pg_walfile_name(pg_current_wal_lsn()), 8));
EXCEPTION WHEN insufficient_privilege OR feature_not_supported OR object_not_in_prerequisite_state THEN
    RETURN;
END
$$;

-- Privileges are not enough to protect the table, because a service's role is often granted all tables of the schema.
CREATE OR REPLACE FUNCTION reward_setting_guard() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    -- Payments share the ledger's lock, so one that waited for it here would deadlock with another.
    IF current_setting('reward.records_key_origin', true) IS DISTINCT FROM 'on'
        OR NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = TG_RELID), 'USAGE') THEN
        PERFORM reward_lock_settings();
    END IF;
    RETURN NULL;
END
$$;

-- Services insert voids directly. An import or a restore may contain voids from before the type of player id was set.
CREATE OR REPLACE FUNCTION reward_void_guard() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    PERFORM reward_check_player(NEW.player_id, NEW.player_text, value) FROM reward_setting
    WHERE name = 'player_id_type' AND NOT EXISTS (SELECT FROM reward_import WHERE NOT is_finished);
    RETURN NEW;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_list_unrecorded() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    IF NEW.status = 'approved' AND NEW.recording NOT IN ('done', 'closed') THEN
        INSERT INTO payment_attempt_unrecorded VALUES (NEW.attempt_id) ON CONFLICT DO NOTHING;
    ELSE
        DELETE FROM payment_attempt_unrecorded WHERE attempt_id = NEW.attempt_id;
    END IF;
    RETURN NULL;
END
$$;
