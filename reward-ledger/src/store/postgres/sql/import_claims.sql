-- Inserts the claims that do not conflict with a stored one. An export of 0.1.0 can have several spellings of one event.
INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
    recorded_at_ms, updated_at, receipt, event_key, player_text, is_duplicate, redeemed_source)
SELECT ('x' || encode(substr(receipt, 2, 8), 'hex'))::bit(64)::bigint, player_id, event, resource, nullif(token, 0), item,
    amount, attempt, at_ms, timestamptz 'epoch' + at_ms * interval '1 millisecond', receipt, event_key, player_text,
    row_number() OVER (PARTITION BY player_id, event_key ORDER BY ordinality) > 1
        OR (SELECT true FROM reward_claim_first(r.player_id, r.event_key)) IS NOT NULL,
    CASE WHEN row_number() OVER (PARTITION BY source_key ORDER BY ordinality) = 1
        AND (SELECT true FROM reward_claim c WHERE c.redeemed_source = r.source_key) IS NULL THEN source_key END
FROM unnest({requests}) WITH ORDINALITY r ORDER BY ordinality
ON CONFLICT DO NOTHING RETURNING true
