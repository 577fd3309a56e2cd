-- Every stored answer with the claim of its player and event.
SELECT w.attempt_id, w.fence_token, w.outcome, w.seen, w.receipt_shown, w.fields, w.at_ms,
    a.resource, a.player_id, a.reward_event_id, a.item, a.amount, c.receipt
FROM claim_answer w JOIN claim_attempt a USING (attempt_id)
LEFT JOIN reward_claim c ON c.player_id = a.player_id AND c.reward_event_id = a.reward_event_id
