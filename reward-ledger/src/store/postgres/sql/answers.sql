-- Every answer to an attempt, with a column of the claim of its player and event.
SELECT w.attempt_id, w.fence_token, w.outcome, w.seen, w.receipt_shown, w.fields, w.at_ms,
    a.resource, a.player_id, a.reward_event_id, a.item, a.amount, {claim}
FROM claim_answer w JOIN claim_attempt a USING (attempt_id)
LEFT JOIN reward_claim c ON c.player_id = a.player_id AND c.reward_event_id = a.reward_event_id
UNION ALL
-- As reward_derived_attempt.
SELECT c.attempt_id, coalesce(c.fence_token, 0), 'accepted', NULL, NULL, NULL, c.recorded_at_ms,
    c.resource, c.player_id, c.reward_event_id, c.item, c.amount, {claim}
FROM reward_claim c
WHERE c.attempt_id = 'sql.' || to_hex(c.recorded_at_ms) || '.' || c.claim_id
    AND NOT EXISTS (SELECT FROM claim_attempt a WHERE a.attempt_id = c.attempt_id COLLATE "C")
