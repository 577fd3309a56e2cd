-- The answers to the attempts $1 with the tokens $2, in that order, and whether each one's event has a claim.
SELECT w.attempt_id, w.fence_token, w.outcome, w.seen, w.receipt_shown, w.fields, w.at_ms,
    a.resource, a.player_id, a.reward_event_id, a.item, a.amount,
    (SELECT true FROM reward_claim_of(a.player_id, a.reward_event_id)) IS NOT NULL
FROM unnest($1::text[], $2::bigint[]) AS wanted (id, token),
LATERAL (SELECT * FROM claim_answer WHERE attempt_id = wanted.id AND fence_token = wanted.token LIMIT 1) w,
LATERAL (SELECT * FROM claim_attempt WHERE attempt_id = w.attempt_id LIMIT 1) a
