-- Inserts the attempts and answers that are not stored yet.
WITH given AS (
    SELECT * FROM unnest($1::text[], $2::bigint[], $3::bytea[], $4::bigint[], $5::text[], $6::text[], $7::bigint[],
        $8::bigint[], $9::bigint[], $10::boolean[], $11::smallint[])
        AS n (attempt_id, token, resource, player_id, event, item, amount, at_ms, seen, shown, fields)
), attempts AS (
    INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
    SELECT attempt_id, resource, player_id, event, item, amount FROM given ON CONFLICT DO NOTHING
)
INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms, seen, receipt_shown, fields)
SELECT attempt_id, token, CASE WHEN seen IS NOT NULL THEN 'stale' WHEN fields IS NOT NULL THEN 'conflict' ELSE 'accepted' END,
    at_ms, seen, shown, fields
FROM given ON CONFLICT DO NOTHING
