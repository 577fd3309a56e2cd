-- Records pruned outbox rows as runs of consecutive ids.
INSERT INTO reward_outbox_pruned (first_id, last_id, delivered_by_ms)
SELECT min(id), max(id), by_ms FROM (
    SELECT id, by_ms, id - row_number() OVER (PARTITION BY by_ms ORDER BY id) AS run
    FROM unnest($1::bigint[], $2::bigint[]) AS n (id, by_ms)
) numbered GROUP BY by_ms, run
