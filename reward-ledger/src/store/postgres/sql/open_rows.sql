-- The first $2 open rows of each of the players $1, after id $3. The scan starts at the player's head, so it never walks
-- through delivered rows that are not vacuumed yet. Whole keys are compared, so that only reward_outbox_open gives the order.
SELECT o.claim_id, wanted.player_id FROM unnest($1::bigint[], $2::bigint[]) AS wanted (player_id, rows_max),
LATERAL (SELECT * FROM reward_outbox_head WHERE player_id = wanted.player_id LIMIT 1) h,
LATERAL (
    SELECT claim_id FROM reward_outbox o
    WHERE o.part = h.part AND o.due_ms IS NOT NULL
        AND (o.player_id, o.claim_id) > (h.player_id, greatest(h.claim_id - 1, $3::bigint)) AND o.player_id <= h.player_id
    ORDER BY o.player_id, o.claim_id LIMIT wanted.rows_max
) o
