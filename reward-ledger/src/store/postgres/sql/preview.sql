-- The decision for each claim. As in reward_claim_write_plain, one that nothing can refuse is not examined further.
SELECT 0::bigint, (d).* FROM (
    SELECT CASE
        WHEN c.source_key IS NULL AND c.token >= coalesce((SELECT token FROM resource_fence WHERE resource = c.resource), 0)
            AND (SELECT true FROM reward_claim_is_new(c.player_id, c.event, c.event_key, c.attempt))
        THEN (SELECT jsonb_populate_record(NULL::reward_decision, '{"outcome": "applied"}')) ELSE reward_claim_decide(c) END AS d
    FROM unnest({requests}) c OFFSET 0
) decided
