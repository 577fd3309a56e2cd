-- A loaded dump generates the payment keys of its original. A restored ledger needs those keys, and a copy must not use
-- them. Only the owner knows which of the two it is.
--
-- The setting key_origin has the names that go into a key, and the OID of payment_attempt. Loading a dump changes that OID,
-- whereas a failover, pg_upgrade and a rewrite of the table keep it.

CREATE OR REPLACE FUNCTION reward_key_names() RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN jsonb_build_array(current_database(), current_schema(), (SELECT value FROM reward_setting WHERE name = 'name'));
END
$$;

CREATE OR REPLACE FUNCTION reward_is_loaded_dump() RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
    origin pg_catalog.jsonb := (SELECT value FROM reward_setting WHERE name = 'key_origin')::jsonb;
BEGIN
    RETURN coalesce(origin -> 'names' = reward_key_names() AND (origin ->> 'table')::oid <> 'payment_attempt'::regclass::oid, false);
END
$$;

CREATE OR REPLACE FUNCTION reward_dump_problem() RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format(
        'this ledger was loaded from a dump, so a new payment could get an idempotency key of the original; as its owner, '
        'run SELECT %1$I.ledger_mark_restored(); if it replaces the original, or SELECT %1$I.ledger_set_name(''staging''); '
        'if it is a copy', current_schema())
$$;

-- Declares that the keys of the current names belong to this copy of the ledger.
CREATE OR REPLACE FUNCTION reward_record_key_origin() RETURNS void
LANGUAGE sql AS $$
    INSERT INTO reward_setting
    VALUES ('key_origin', jsonb_build_object('names', reward_key_names(), 'table', 'payment_attempt'::regclass::oid)::text)
    ON CONFLICT (name) DO UPDATE SET value = excluded.value
$$;

-- The names for a new key. Fails while they may also be those of another ledger.
CREATE OR REPLACE FUNCTION reward_own_key_names() RETURNS jsonb
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_is_loaded_dump() THEN
        RAISE USING ERRCODE = '55000', CONSTRAINT = 'loaded_dump', MESSAGE = reward_dump_problem();
    END IF;
    -- After a rename, or a load under other names, the next dump must be detected too.
    IF EXISTS (SELECT FROM reward_setting WHERE name = 'key_origin' AND value::jsonb -> 'names' <> reward_key_names()) THEN
        PERFORM set_config('reward.records_key_origin', 'on', true);
        PERFORM reward_record_key_origin();
        PERFORM set_config('reward.records_key_origin', '', true);
    END IF;
    RETURN reward_key_names();
END
$$;

-- States that this ledger replaces the one that it was loaded from. `changed` is 1, or 0 if it did not refuse payments.
CREATE OR REPLACE FUNCTION ledger_mark_restored(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(changed)@;
BEGIN
    PERFORM reward_lock_settings();
    changed := reward_is_loaded_dump()::integer;
    PERFORM reward_record_key_origin();
END
$$;
