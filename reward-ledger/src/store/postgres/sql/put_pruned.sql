-- Records outbox rows as runs of consecutive ids, before they are pruned.
INSERT INTO reward_outbox_pruned (first_id, last_id, delivered_by_ms, credited)
SELECT min(id), max(id), by_ms, credited FROM (
    SELECT id, by_ms, credited, id - row_number() OVER (PARTITION BY by_ms, credited ORDER BY id) AS run
    FROM unnest($1::bigint[], $2::bigint[], $3::boolean[]) AS n (id, by_ms, credited)
) numbered GROUP BY by_ms, credited, run
