-- The sums of the claims under a player's key, and the negative sums of their reversals. Each comes with the ids of its dead
-- letters that can be owed: the parts of partial refunds, and the reversals of other claims.
--
-- spend_part is the number of a cost's SpendPart.
WITH claim AS NOT MATERIALIZED (
    SELECT claim_id, player_id, player_text, item, amount,
        CASE WHEN starts_with(item, E'cost\t') THEN CASE reward_receipt_kind(receipt) WHEN 'partial_refund' THEN 3 ELSE 1 END END AS spend_part
    FROM reward_claim
)
SELECT c.player_text, replace(c.item, E'cost\t', '') AS item, c.spend_part::smallint, sum(c.amount)::text,
    array_agg(c.claim_id) FILTER (
        WHERE c.spend_part IS NOT DISTINCT FROM 3 AND (SELECT o.state FROM reward_outbox o WHERE o.claim_id = c.claim_id) = 'dead')
FROM claim c
WHERE c.player_id = $1
GROUP BY c.player_text, c.item, c.spend_part
UNION ALL
SELECT c.player_text, replace(c.item, E'cost\t', ''), c.spend_part::smallint, (-sum(c.amount))::text,
    array_agg(l.id) FILTER (
        WHERE c.spend_part IS DISTINCT FROM 3 AND (SELECT o.state FROM reward_outbox o WHERE o.claim_id = l.id) = 'dead')
FROM reward_ledger l
-- LIMIT makes this a lookup by key, also in a plan that was made for empty tables.
CROSS JOIN LATERAL (
    SELECT * FROM claim WHERE claim_id = (SELECT v.claim_id FROM reward_reversal v WHERE v.reversal_id = l.id) LIMIT 1
) c
WHERE l.player_id = $1 AND l.amount < 0
GROUP BY c.player_text, c.item, c.spend_part
