-- A report finds the reversals of its period by this index.
--
-- Writes wait while it is built, so the owner of millions of reversals can create it CONCURRENTLY before the upgrade. If that
-- fails, it leaves an invalid index.

DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass('reward_reversal_time') AND NOT indisvalid) THEN
        DROP INDEX reward_reversal_time;
    END IF;
END
$$;

CREATE INDEX IF NOT EXISTS reward_reversal_time ON reward_reversal (at_ms, claim_id);
