-- Inserts the ledger rows of grants and reversals, and the reversals themselves. Returns the ids that were free.
WITH given AS (
    SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::bigint[], $4::text[], $5::text[], $6::bigint[], $7::bigint[], $8::text[])
        AS n (id, claim_id, player_id, event, item, amount, at_ms, reason)
), reversals AS (
    INSERT INTO reward_reversal (claim_id, reversal_id, player_id, reward_event_id, at_ms, reason)
    SELECT claim_id, id, player_id, event, at_ms, reason FROM given WHERE reason IS NOT NULL
    ON CONFLICT DO NOTHING
)
INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
SELECT id, player_id, event, item, CASE WHEN reason IS NULL THEN amount ELSE -amount END,
    timestamptz 'epoch' + at_ms * interval '1 millisecond'
FROM given ON CONFLICT DO NOTHING RETURNING id
