-- The owner chooses the outbox. A ledger without a wallet has used it until now, and so gets the setting.

DO $$
DECLARE
    wallet text := (SELECT value FROM reward_setting WHERE name = 'wallet');
BEGIN
    -- In a schema-only copy, no table has its name.
    IF wallet IS NULL AND to_regprocedure('reward_bound_settings()') IS NOT NULL THEN
        wallet := reward_bound_settings() ->> 'wallet';
    END IF;
    IF wallet IS NULL THEN
        -- The trigger calls a function that an older ledger gets only with the last migration.
        ALTER TABLE reward_setting DISABLE TRIGGER reward_setting_changed;
        INSERT INTO reward_setting VALUES ('outbox', 'on') ON CONFLICT DO NOTHING;
        ALTER TABLE reward_setting ENABLE TRIGGER reward_setting_changed;
    END IF;
END
$$;

-- It gains the setting as a parameter.
DROP FUNCTION IF EXISTS reward_bind_wallet(text, text, text);
