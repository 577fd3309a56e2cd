-- Every claim with the rows that it should have, by player.
SELECT c.player_id, c.reward_event_id, c.receipt, c.item, c.amount, c.attempt_id, c.resource, c.fence_token,
    l.reward_event_id, l.item, l.amount,
    coalesce(o.player_id, pruned.player_id), coalesce(o.reward_event_id, pruned.reward_event_id),
    f.token, f.reset_from, f.reset_at_ms, f.reset_reason,
    v.reversal_id, v.at_ms, v.reason, v.event, v.item, v.amount, v.about,
    (w.outcome = 'accepted' AND a.player_id = c.player_id AND a.reward_event_id = c.reward_event_id
        AND a.resource IS NOT DISTINCT FROM c.resource) IS true
        OR (a.attempt_id IS NULL AND c.attempt_id = 'sql.' || to_hex(c.recorded_at_ms) || '.' || c.claim_id),
    CASE WHEN c.source_key IS NOT NULL THEN
        (SELECT coalesce(player_text, player_id::text) FROM reward_claim WHERE redeemed_source = c.source_key LIMIT 1) END,
    CASE WHEN voided.at_ms IS NOT NULL AND coalesce((reward_receipt_extras(c.receipt)).bundle, 0) < 512 THEN voided.at_ms
        WHEN c.source_key IS NOT NULL THEN
            (SELECT at_ms FROM reward_void s WHERE s.player_id = 0 AND s.event_key = 'source_key ' || c.source_key) END
FROM (
    SELECT claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id, recorded_at_ms, receipt,
        coalesce(event_key, split_part(reward_claim_key(player_id, reward_event_id, NULL), ' ', 2)) AS event_key,
        CASE WHEN substr(receipt, 1, 1) = decode('02', 'hex') THEN (reward_receipt_extras(receipt)).source_key END AS source_key
    FROM reward_claim OFFSET 0
) c
LEFT JOIN reward_ledger l ON l.id = c.claim_id AND l.player_id = c.player_id
LEFT JOIN reward_outbox o ON o.claim_id = c.claim_id
LEFT JOIN LATERAL (
    SELECT c.player_id, c.reward_event_id
    FROM (SELECT first_id FROM reward_outbox_pruned WHERE o.claim_id IS NULL AND last_id >= c.claim_id ORDER BY last_id LIMIT 1) run
    WHERE first_id <= c.claim_id OFFSET 0
) pruned ON true
LEFT JOIN resource_fence f ON f.resource = c.resource
LEFT JOIN (
    SELECT v.claim_id, v.reversal_id, v.at_ms, v.reason, l.reward_event_id AS event, l.item, l.amount, o.about
    FROM reward_reversal v
    LEFT JOIN reward_ledger l ON l.id = v.reversal_id AND l.player_id = v.player_id
    LEFT JOIN reward_outbox o ON o.claim_id = v.reversal_id
) v ON v.claim_id = c.claim_id
LEFT JOIN claim_attempt a ON a.attempt_id = c.attempt_id COLLATE "C"
LEFT JOIN claim_answer w ON w.attempt_id = c.attempt_id COLLATE "C" AND w.fence_token = coalesce(c.fence_token, 0)
LEFT JOIN reward_void voided ON voided.player_id = c.player_id AND voided.event_key = c.event_key
ORDER BY c.player_id, c.reward_event_id
