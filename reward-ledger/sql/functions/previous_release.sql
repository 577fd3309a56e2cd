-- What only the last release's clients and services call, so that a ledger can upgrade under their load. Nothing else may use
-- these functions. After each release, drop them in a migration.
--
-- A call that waits for the upgrade finishes in the old bodies that it has entered, so what those call also belongs here.

-- Drops the trigger for processes older than 0.8.0, which no current writer fires. A transaction that has read its table may be
-- waiting for this upgrade, so under load that lock might never be granted. The trigger is then left to the next upgrade.
DO $$
BEGIN
    IF to_regprocedure('reward_claim_check_voids()') IS NOT NULL THEN
        LOCK reward_claim NOWAIT;
        DROP TRIGGER IF EXISTS reward_claim_of_older_process ON reward_claim;
        DROP FUNCTION reward_claim_check_voids();
    END IF;
EXCEPTION WHEN lock_not_available THEN
    NULL;
END
$$;
