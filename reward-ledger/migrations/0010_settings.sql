-- The settings that all writers of a ledger share.

-- A setting without a row has its default.
CREATE TABLE reward_setting (
    name  text PRIMARY KEY,
    value text NOT NULL
);

-- Privileges are not enough to protect the table, because a service's role is often granted all tables of the schema.
CREATE FUNCTION reward_setting_guard() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    PERFORM reward_lock_settings();
    RETURN NULL;
END
$$;
CREATE TRIGGER reward_setting_changed BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reward_setting
    FOR EACH STATEMENT EXECUTE FUNCTION reward_setting_guard();

-- Services insert voids directly. An import or a restore may contain voids from before the type of player id was set.
CREATE FUNCTION reward_void_guard() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    PERFORM reward_check_player(NEW.player_id, NEW.player_text, value) FROM reward_setting
    WHERE name = 'player_id_type' AND NOT EXISTS (SELECT FROM reward_import WHERE NOT is_finished);
    RETURN NEW;
END
$$;
CREATE TRIGGER reward_void_inserted BEFORE INSERT ON reward_void FOR EACH ROW
    WHEN (NEW.player_text <> '' AND current_setting('reward.checks_voids', true) = 'on') EXECUTE FUNCTION reward_void_guard();

-- Whoever may read or insert claims may read the settings.
DO $$
DECLARE
    grantee text;
BEGIN
    FOR grantee IN
        SELECT DISTINCT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) acl
        WHERE oid = 'reward_claim'::regclass AND acl.privilege_type IN ('SELECT', 'INSERT')
    LOOP
        EXECUTE format('GRANT SELECT ON reward_setting TO %s', grantee);
    END LOOP;
END
$$;
