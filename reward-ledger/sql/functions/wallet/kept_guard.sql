-- Triggers that make the ledger the only writer of the balances that it keeps.
--
-- They allow what loads or empties a whole ledger: a restore, logical replication, and the deletion of all rows.

CREATE OR REPLACE FUNCTION reward_refuse_kept_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    -- A data-only dump is loaded while the triggers exist. Every dump begins with these settings.
    IF TG_OP = 'INSERT' AND current_setting('search_path') = '' AND current_setting('check_function_bodies') = 'off' THEN
        RETURN NULL;
    END IF;
    RAISE 'only the ledger may write its balances; use grant, spend or a void, or repair them with ledger_rebuild_balances()'
        USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = 'balance';
END
$$;

-- At the commit, a deleted balance must again be the sum of its entries, unless the table is empty.
CREATE OR REPLACE FUNCTION reward_refuse_kept_delete() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    stored bigint := (SELECT balance FROM reward_kept_balance WHERE (player, item) = (OLD.player, OLD.item));
BEGIN
    IF NOT EXISTS (SELECT FROM reward_kept_balance) THEN
        RETURN NULL;
    ELSIF coalesce(stored, 0) <> coalesce(reward_entry_sum(OLD.player, OLD.item), 0) AND reward_keeps_balances() THEN
        RAISE 'only the ledger may write its balances, and player % still has entries of %; use spend or a void',
            OLD.player, to_json(OLD.item)
            USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = 'balance';
    END IF;
    RETURN NULL;
END
$$;

DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'reward_kept_balance'::regclass AND tgname = 'reward_kept_balance_written') THEN
        RETURN;
    END IF;
    CREATE TRIGGER reward_kept_balance_written BEFORE INSERT OR UPDATE ON reward_kept_balance FOR EACH STATEMENT
        WHEN (current_setting('reward.writes_balances', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION reward_refuse_kept_write();
    CREATE CONSTRAINT TRIGGER reward_kept_balance_deleted AFTER DELETE ON reward_kept_balance INITIALLY DEFERRED FOR EACH ROW
        WHEN (current_setting('reward.writes_balances', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION reward_refuse_kept_delete();
END
$$;
