-- The higher token wins.
INSERT INTO resource_fence AS f (resource, token, reset_from, reset_at_ms, reset_reason)
SELECT * FROM unnest($1::bytea[], $2::bigint[], $3::bigint[], $4::bigint[], $5::text[])
ON CONFLICT (resource) DO UPDATE SET token = excluded.token, reset_from = excluded.reset_from,
    reset_at_ms = excluded.reset_at_ms, reset_reason = excluded.reset_reason
WHERE f.token < excluded.token OR (f.token = 0 AND f.reset_from IS NULL)
