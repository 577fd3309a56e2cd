-- Locks the heads of the outbox rows $1, and returns the rows whose head another transaction has locked.
SELECT claim_id FROM reward_outbox o
WHERE claim_id = ANY ($1) AND (SELECT true FROM reward_outbox_head h WHERE h.player_id = o.player_id)
    AND player_id <> ALL (ARRAY(
        SELECT player_id FROM reward_outbox_head
        WHERE player_id = ANY (ARRAY(SELECT player_id FROM reward_outbox WHERE claim_id = ANY ($1)))
        FOR UPDATE SKIP LOCKED))
