-- Puts the outbox rows $1 in doubt. An unsent row counts as sent at the earliest time at which that could have gone unrecorded.
UPDATE reward_outbox o SET in_doubt = true, first_sent_ms = coalesce(first_sent_ms, greatest(
    (SELECT confirmed_ms FROM reward_origin WHERE one),
    (SELECT recorded_at_ms FROM reward_claim c WHERE c.claim_id = o.claim_id),
    (SELECT at_ms FROM reward_reversal v WHERE v.reversal_id = o.claim_id)))
WHERE claim_id = ANY ($1) AND state IN ('pending', 'dead')
