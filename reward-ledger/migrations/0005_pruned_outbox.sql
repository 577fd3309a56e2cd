-- Runs of consecutive delivered grants whose rows were deleted from reward_outbox. Any other missing row is damage.
CREATE TABLE reward_outbox_pruned (
    first_id        bigint NOT NULL,
    last_id         bigint PRIMARY KEY,
    -- None of them was delivered later.
    delivered_by_ms bigint NOT NULL,
    CHECK (first_id <= last_id)
);

-- Whoever may read or insert outbox rows may do the same here.
DO $$
DECLARE
    privilege text;
    grantee text;
BEGIN
    FOR privilege, grantee IN
        SELECT acl.privilege_type, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) acl
        WHERE oid = 'reward_outbox'::regclass AND acl.privilege_type IN ('SELECT', 'INSERT')
    LOOP
        EXECUTE format('GRANT %s ON reward_outbox_pruned TO %s', privilege, grantee);
    END LOOP;
END
$$;
