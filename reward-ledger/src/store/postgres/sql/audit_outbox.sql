-- Every outbox row, pruned or not, and for an open row whether its player's head leads a publisher to it.
SELECT o.claim_id, o.player_id, o.reward_event_id, o.about, CASE WHEN o.due_ms IS NOT NULL THEN o.part END,
    (o.due_ms IS NULL OR h.part = o.part AND h.due_ms = CASE
        WHEN h.claim_id = o.claim_id THEN o.due_ms
        WHEN h.claim_id < o.claim_id THEN
            (SELECT due_ms FROM reward_outbox first WHERE first.claim_id = h.claim_id AND first.player_id = h.player_id) END
    ) IS true
FROM reward_outbox o LEFT JOIN reward_outbox_head h ON h.player_id = o.player_id
UNION ALL
SELECT id, coalesce(c.player_id, 0), coalesce(c.reward_event_id, ''), id, NULL, true
FROM reward_outbox_pruned CROSS JOIN generate_series(first_id, last_id) id LEFT JOIN reward_claim c ON c.claim_id = id
WHERE NOT EXISTS (SELECT FROM reward_outbox resent WHERE resent.claim_id = id)
ORDER BY 1
