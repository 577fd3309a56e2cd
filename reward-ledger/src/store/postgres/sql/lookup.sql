-- For each id of a claim or reversal: the claim, its outbox row, its reversal and the reversal's outbox row, and if that is a
-- dead letter the sum of the claim's parts.
-- The rows keep the order of the ids. LIMIT makes each join a lookup by key, also in a plan that was made for empty tables.
SELECT c.receipt, granted.*, v.reversal_id, v.at_ms, v.reason, reversed.*,
    CASE WHEN reversed.state = 'dead' THEN (
        SELECT sum(p.amount)::bigint FROM reward_claim p
        WHERE p.player_id = c.player_id AND p.reward_event_id > 'refund ' || c.claim_id || ' '
            AND p.reward_event_id < 'refund ' || c.claim_id || ' :' AND reward_receipt_kind(p.receipt) = 'partial_refund'
    ) END,
    wanted.*
FROM ({ids}) wanted (id)
LEFT JOIN LATERAL (
    SELECT * FROM reward_claim
    WHERE claim_id = coalesce((SELECT claim_id FROM reward_reversal WHERE reversal_id = wanted.id), wanted.id) LIMIT 1
) c ON true
LEFT JOIN LATERAL (
    SELECT state, due_ms, owner, since_ms, ended_ms, epoch, tries, first_sent_ms, in_doubt, note, resend_reason
    FROM reward_outbox o
    WHERE o.claim_id = c.claim_id AND (o.about, o.player_id, o.reward_event_id) = (c.claim_id, c.player_id, c.reward_event_id)
    UNION ALL
    SELECT CASE WHEN credited THEN 'delivered' ELSE 'pruned' END, NULL, NULL, NULL, delivered_by_ms, 0, 0, NULL, false,
        CASE WHEN credited THEN 'credited' ELSE '' END, NULL
    FROM (SELECT * FROM reward_outbox_pruned WHERE last_id >= c.claim_id ORDER BY last_id LIMIT 1) run
    WHERE first_id <= c.claim_id
    LIMIT 1
) granted ON true
LEFT JOIN LATERAL (SELECT * FROM reward_reversal WHERE claim_id = c.claim_id LIMIT 1) v ON true
LEFT JOIN LATERAL (
    SELECT state, due_ms, owner, since_ms, ended_ms, epoch, tries, first_sent_ms, in_doubt, note, resend_reason
    FROM reward_outbox o
    WHERE o.claim_id = v.reversal_id AND (o.about, o.player_id, o.reward_event_id) = (c.claim_id, c.player_id, c.reward_event_id)
    LIMIT 1
) reversed ON true
