-- A row that implies a missing one: its kind, its id, and the kind of the missing row.
SELECT 'outbox', o.claim_id::text, 'claim' FROM reward_outbox o WHERE NOT EXISTS (
    SELECT FROM reward_claim c WHERE (c.claim_id, c.player_id, c.reward_event_id) = (o.about, o.player_id, o.reward_event_id))
UNION ALL
SELECT 'outbox', o.claim_id::text, 'reversal' FROM reward_outbox o WHERE o.about <> o.claim_id AND NOT EXISTS (
    SELECT FROM reward_reversal v WHERE (v.claim_id, v.reversal_id) = (o.about, o.claim_id))
UNION ALL
SELECT 'ledger', l.id::text, 'outbox row' FROM reward_ledger l
WHERE NOT EXISTS (
    SELECT FROM reward_claim c WHERE (c.claim_id, c.player_id, c.reward_event_id) = (l.id, l.player_id, l.reward_event_id))
    AND NOT EXISTS (SELECT FROM reward_reversal v WHERE v.reversal_id = l.id)
UNION ALL
SELECT 'claim', c.claim_id::text, 'attempt' FROM reward_claim c
WHERE c.attempt_id <> 'sql.' || to_hex(c.recorded_at_ms) || '.' || c.claim_id AND NOT EXISTS (
    SELECT FROM claim_answer w JOIN claim_attempt a USING (attempt_id)
    WHERE w.attempt_id = c.attempt_id COLLATE "C" AND w.fence_token = coalesce(c.fence_token, 0) AND w.outcome = 'accepted'
        AND a.player_id = c.player_id AND a.reward_event_id = c.reward_event_id AND a.resource IS NOT DISTINCT FROM c.resource)
UNION ALL
SELECT kind, id, 'fence' FROM (
    SELECT 'claim', claim_id::text, resource FROM reward_claim WHERE resource IS NOT NULL
    UNION ALL
    SELECT 'payment attempt', attempt_id COLLATE "default", resource FROM payment_attempt
) fenced (kind, id, resource) WHERE NOT EXISTS (
    SELECT FROM resource_fence f WHERE f.resource = fenced.resource AND (f.token > 0 OR f.reset_from IS NOT NULL))
