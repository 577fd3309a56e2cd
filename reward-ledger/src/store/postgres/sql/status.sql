-- The ledger's counters. One pass over the index of open rows gives their number and the first of them.
SELECT (SELECT last_value - (NOT is_called)::int FROM reward_claim_number),
    open,
    coalesce((SELECT recorded_at_ms FROM reward_claim WHERE claim_id = id),
        (SELECT at_ms FROM reward_reversal WHERE reversal_id = id)),
    (SELECT count(*) FROM reward_outbox WHERE state = 'dead'),
    (SELECT count(*) FROM payment_attempt
     WHERE contradicted_at_ms IS NOT NULL AND settled_at_ms IS NULL AND status IN ('approved', 'failed')),
    unresolved.*,
    (SELECT count(*) FROM payment_attempt_unrecorded)
FROM (SELECT count(*), min(claim_id) FROM reward_outbox WHERE due_ms IS NOT NULL) counted (open, id),
    (SELECT count(*), min(started_at_ms) FILTER (WHERE NOT pending), min(started_at_ms) FILTER (WHERE pending)
     FROM payment_attempt WHERE status IN ('READY', 'unknown')) unresolved
