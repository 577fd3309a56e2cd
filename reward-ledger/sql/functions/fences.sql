-- Fences.

CREATE OR REPLACE FUNCTION reward_check_token(resource text, token bigint, seen bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF token IS NULL OR token < 1 THEN
        RAISE 'fencing token must be 1 or more, not %', token USING ERRCODE = 'FN002';
    ELSIF seen > token THEN
        RAISE 'stale fencing token % for %: % was seen', token, resource, seen
            USING ERRCODE = 'FN001', HINT = 'The lease has had a newer holder. Roll back, and do not retry under this lease.';
    END IF;
END
$$;

-- Locks a fence until the commit, raises it to at least `token`, and returns its token. An unchanged row is not rewritten,
-- because each later statement of the transaction would have to walk through its versions.
CREATE OR REPLACE FUNCTION reward_fence_raise(resource bytea, token bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
    INSERT INTO resource_fence AS f (resource, token) VALUES ($1, $2)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    IF FOUND THEN
        RETURN $2;
    END IF;
    RETURN (SELECT f.token FROM resource_fence f WHERE f.resource = $1);
END
$$;

-- Starts an application's write under a lease. Returns the fence's token, which is higher than `token` if that is stale.
CREATE OR REPLACE FUNCTION reward_fence_enter(resource text, token bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text := reward_check_token(resource, token, NULL);
    name   pg_catalog.bytea := substr(reward_receipt_text('resource', resource, 1, 1024), 3);
BEGIN
    unused := reward_begin(true);
    unused := reward_check_import();
    RETURN reward_fence_raise(name, token);
END
$$;
