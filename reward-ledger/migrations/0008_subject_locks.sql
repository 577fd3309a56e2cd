-- Tables for the functions of migration 9, and for detecting a restore. No existing row is rewritten.

-- PostgreSQL parses a table's CHECK constraints again for every statement, but a function's body once per session. These
-- functions have the conditions of migration 1. Existing rows have passed those, so they are not scanned.
CREATE FUNCTION reward_claim_is_valid(claim_id bigint, player_id bigint, amount bigint, resource bytea, fence_token bigint,
    status text, receipt bytea) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN amount > 0 AND status = 'applied' AND (resource IS NULL) = (fence_token IS NULL)
        AND substr(receipt, 2, 8) = int8send(claim_id)
        AND substr(receipt, 18, 24) = int8send(player_id) || int8send(amount) || int8send(coalesce(fence_token, 0));
END
$$;
ALTER TABLE reward_claim
    DROP CONSTRAINT IF EXISTS reward_claim_amount_check,
    DROP CONSTRAINT IF EXISTS reward_claim_status_check,
    DROP CONSTRAINT IF EXISTS reward_claim_check,
    DROP CONSTRAINT IF EXISTS reward_claim_agrees,
    ADD CONSTRAINT reward_claim_agrees
        CHECK (reward_claim_is_valid(claim_id, player_id, amount, resource, fence_token, status, receipt)) NOT VALID;

CREATE FUNCTION reward_outbox_is_valid(state text, due_ms bigint, owner text, since_ms bigint, ended_ms bigint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF state IN ('pending', 'leased') THEN
        RETURN due_ms IS NOT NULL AND ended_ms IS NULL AND (state = 'leased') = (owner IS NOT NULL AND since_ms IS NOT NULL);
    END IF;
    RETURN state IN ('delivered', 'dead', 'discarded') AND due_ms IS NULL AND ended_ms IS NOT NULL
        AND (owner IS NULL OR since_ms IS NULL);
END
$$;
ALTER TABLE reward_outbox
    DROP CONSTRAINT IF EXISTS reward_outbox_state_check,
    DROP CONSTRAINT IF EXISTS reward_outbox_check,
    DROP CONSTRAINT IF EXISTS reward_outbox_check1,
    DROP CONSTRAINT IF EXISTS reward_outbox_check2,
    ADD CONSTRAINT reward_outbox_valid CHECK (reward_outbox_is_valid(state, due_ms, owner, since_ms, ended_ms)) NOT VALID;

CREATE FUNCTION reward_answer_is_valid(outcome text, seen bigint, receipt_shown boolean, fields smallint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN outcome IN ('accepted', 'stale', 'conflict') AND (outcome = 'conflict') = (fields IS NOT NULL)
        AND (outcome = 'stale') = (seen IS NOT NULL AND receipt_shown IS NOT NULL);
END
$$;
ALTER TABLE claim_answer
    DROP CONSTRAINT IF EXISTS claim_answer_outcome_check,
    DROP CONSTRAINT IF EXISTS claim_answer_check,
    DROP CONSTRAINT IF EXISTS claim_answer_check1,
    ADD CONSTRAINT claim_answer_valid CHECK (reward_answer_is_valid(outcome, seen, receipt_shown, fields)) NOT VALID;
GRANT EXECUTE ON FUNCTION reward_claim_is_valid, reward_outbox_is_valid, reward_answer_is_valid TO PUBLIC;

-- One row for each player and source key, which exists only to be locked; see reward_lock_subject.
CREATE TABLE reward_subject_lock (
    hash bigint PRIMARY KEY
);

-- Whether the application credited the grants of this run itself.
ALTER TABLE reward_outbox_pruned ADD COLUMN IF NOT EXISTS credited boolean NOT NULL DEFAULT false;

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
GRANT EXECUTE ON FUNCTION reward_identity() TO PUBLIC;

-- Where the outbox was last seen. If this row is missing or does not match, the database was restored or has failed over.
CREATE TABLE reward_origin (
    one          boolean PRIMARY KEY DEFAULT true CHECK (one),
    identity     jsonb   NOT NULL,
    -- Equals xmin, unless the row was loaded from a dump. Every update resets it.
    written_by   bigint  NOT NULL DEFAULT txid_current() % 4294967296,
    -- The outbox records every delivery that was sent before this time.
    confirmed_ms bigint  NOT NULL DEFAULT 0,
    -- Undelivered rows up to this id remain to be marked as in doubt.
    doubt_upto   bigint
);

-- Older versions recorded no origin, so their ledger gets one only if it shows no sign of a restore. A dump creates tables in
-- alphabetical order, unlike migration 1, and recovery starts a new timeline.
DO $$
BEGIN
    INSERT INTO reward_origin (identity)
    SELECT identity FROM reward_identity()
    WHERE NOT EXISTS (SELECT FROM reward_outbox)
        OR ('resource_fence'::regclass < 'claim_answer'::regclass AND coalesce(identity ->> 'timeline' = '00000001', true));
    -- A migration may run in a subtransaction, whose id the default does not return.
    UPDATE reward_origin SET written_by = xmin::text::bigint WHERE one;
END
$$;

-- Whoever may read or insert claims may read or write the new tables.
DO $$
DECLARE
    privileges text;
    grantee    text;
BEGIN
    FOR privileges, grantee IN
        SELECT CASE acl.privilege_type WHEN 'SELECT' THEN 'SELECT' ELSE 'SELECT, INSERT, UPDATE' END,
            CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) acl
        WHERE oid = 'reward_claim'::regclass AND acl.privilege_type IN ('SELECT', 'INSERT')
    LOOP
        EXECUTE format('GRANT %s ON reward_subject_lock, reward_origin TO %s', privileges, grantee);
    END LOOP;
END
$$;
