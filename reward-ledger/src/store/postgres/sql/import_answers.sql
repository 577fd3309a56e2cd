-- Inserts the attempts and answers that are not stored yet, except those that follow from their claim: see reward_derived_attempt.
-- Returns for each whether it is now known to be stored as given, with a claim.
WITH checked AS (
    SELECT n.*, c.claim_id IS NOT NULL AS has_claim,
        (n.attempt_id = c.attempt_id AND n.attempt_id = reward_derived_attempt(c.claim_id, c.recorded_at_ms)
            AND n.seen IS NULL AND n.fields IS NULL AND n.resource IS NOT DISTINCT FROM c.resource
            AND (n.token, n.item, n.amount, n.at_ms) = (coalesce(c.fence_token, 0), c.item, c.amount, c.recorded_at_ms)
            AND (SELECT true FROM claim_attempt a WHERE a.attempt_id = n.attempt_id) IS NULL) IS true AS is_derived
    FROM unnest($1::text[], $2::bigint[], $3::bytea[], $4::bigint[], $5::text[], $6::text[], $7::bigint[],
        $8::bigint[], $9::bigint[], $10::boolean[], $11::smallint[])
        WITH ORDINALITY AS n (attempt_id, token, resource, player_id, event, item, amount, at_ms, seen, shown, fields)
    LEFT JOIN LATERAL reward_claim_of(n.player_id, n.event) c ON true
), given AS (
    -- The row of a further answer would hide the derived one.
    SELECT *, CASE WHEN attempt_id LIKE 'sql.%' THEN reward_store_derived_attempt(attempt_id) END FROM checked WHERE NOT is_derived
), attempts AS (
    INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
    SELECT attempt_id, resource, player_id, event, item, amount FROM given ON CONFLICT DO NOTHING RETURNING true
), answers AS (
    INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms, seen, receipt_shown, fields)
    SELECT attempt_id, token, CASE WHEN seen IS NOT NULL THEN 'stale' WHEN fields IS NOT NULL THEN 'conflict' ELSE 'accepted' END,
        at_ms, seen, shown, fields
    FROM given ON CONFLICT DO NOTHING
)
-- A new attempt has no answer that could conflict.
SELECT is_derived OR has_claim AND (SELECT count(*) FROM attempts) = (SELECT count(*) FROM given) FROM checked ORDER BY ordinality
