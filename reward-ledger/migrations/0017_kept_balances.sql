-- The balances of a ledger that keeps them.

-- `player` is in canonical form. The free space lets a new balance add no index entry.
CREATE TABLE reward_kept_balance (
    player    text     COLLATE "C",
    item      text     COLLATE "C",
    balance   bigint   NOT NULL,
    -- No entry is added twice: those up to closed_id are refused, and added_ids has the later ones that were added.
    closed_id bigint   NOT NULL DEFAULT 0,
    added_ids bigint[] NOT NULL DEFAULT '{}',
    -- The highest entry id that was known at the last change.
    newest_id bigint   NOT NULL DEFAULT 0,
    PRIMARY KEY (player, item)
) WITH (fillfactor = 90);

-- Whoever may read all claims may read the balances, and whoever may insert claims may change them.
DO $$
DECLARE
    grantee    text;
    privileges text;
BEGIN
    FOR grantee, privileges IN
        SELECT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END,
            CASE acl.privilege_type WHEN 'SELECT' THEN 'SELECT' ELSE 'SELECT, INSERT, UPDATE' END
        FROM pg_class, aclexplode(relacl) acl
        WHERE oid = 'reward_claim'::regclass AND NOT relrowsecurity AND acl.grantee <> relowner
            AND acl.privilege_type IN ('SELECT', 'INSERT')
    LOOP
        EXECUTE format('GRANT %s ON reward_kept_balance TO %s', privileges, grantee);
    END LOOP;
END
$$;
