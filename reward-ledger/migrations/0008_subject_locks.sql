-- Tables for the functions of migration 9. No existing row is rewritten.

-- One row for each player and source key, which exists only to be locked; see reward_lock_subject.
CREATE TABLE reward_subject_lock (
    hash bigint PRIMARY KEY
);

-- Whoever may read or insert claims may read or take these locks.
DO $$
DECLARE
    privileges text;
    grantee    text;
BEGIN
    FOR privileges, grantee IN
        SELECT CASE acl.privilege_type WHEN 'SELECT' THEN 'SELECT' ELSE 'SELECT, INSERT, UPDATE' END,
            CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) acl
        WHERE oid = 'reward_claim'::regclass AND acl.privilege_type IN ('SELECT', 'INSERT')
    LOOP
        EXECUTE format('GRANT %s ON reward_subject_lock TO %s', privileges, grantee);
    END LOOP;
END
$$;
