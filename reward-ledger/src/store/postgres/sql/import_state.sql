-- The import that the ledger began with, if any, and whether the ledger is empty.
SELECT exported_ms, is_finished, is_empty FROM (
    SELECT NOT EXISTS (SELECT FROM reward_claim UNION ALL SELECT FROM reward_outbox UNION ALL SELECT FROM claim_answer
        UNION ALL SELECT FROM payment_attempt UNION ALL SELECT FROM reward_void
        UNION ALL SELECT FROM resource_fence WHERE token > 0 OR reset_from IS NOT NULL)
) ledger (is_empty) LEFT JOIN reward_import ON true
