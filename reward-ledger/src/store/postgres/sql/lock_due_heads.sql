-- Locks the heads that have been due at $2 for longest, and returns how many rows of each player to lease: at most $3 for a
-- player, $4 for each of the partitions $1, and $5 in all. Heads that are locked, and the players $6, are skipped.
SELECT player_id, count(*) FROM (
    SELECT share.player_id FROM unnest($1::smallint[]) AS p (part), LATERAL (
        SELECT h.player_id FROM (
            SELECT * FROM reward_outbox_head WHERE part = p.part AND due_ms <= $2 AND player_id <> ALL ($6::bigint[])
            ORDER BY due_ms, player_id FOR UPDATE SKIP LOCKED
        ) h, LATERAL (
            SELECT due_ms FROM reward_outbox o
            WHERE o.part = h.part AND o.due_ms IS NOT NULL
                AND (o.player_id, o.claim_id) >= (h.player_id, h.claim_id) AND o.player_id <= h.player_id
            ORDER BY o.player_id, o.claim_id LIMIT $3
        ) o
        WHERE o.due_ms <= $2 LIMIT $4
    ) share LIMIT $5
) due GROUP BY player_id
