-- Every ledger row with the claim of its player and event, by player. A row is listed once even if its claim was duplicated.
SELECT DISTINCT ON (l.player_id, l.id) l.player_id, l.id, l.reward_event_id, l.item, l.amount, c.receipt, v.reversal_id
FROM reward_ledger l
LEFT JOIN reward_claim c ON c.player_id = l.player_id AND c.reward_event_id = l.reward_event_id
LEFT JOIN reward_reversal v ON v.claim_id = c.claim_id
ORDER BY l.player_id, l.id, c.claim_id
