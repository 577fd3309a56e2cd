-- Player ids as text, source keys, voids, and an index of unresolved payments. No existing row is rewritten.

-- Every writer takes this lock before any table, so that none can deadlock with the statements below.
SELECT pg_advisory_xact_lock(x'7265776172640001'::bigint);

ALTER TABLE reward_claim
    -- The player id as it was sent, unless that is player_id in decimal. For an id that is not a number, player_id holds
    -- the first 8 bytes of the SHA-256 of its canonical form, in every table.
    ADD COLUMN player_text     text COLLATE "C",
    -- The source key, in the first claim that has it. Later claims have it only in their receipts.
    ADD COLUMN redeemed_source text COLLATE "C";
CREATE UNIQUE INDEX reward_claim_source ON reward_claim (redeemed_source) WHERE redeemed_source IS NOT NULL;

CREATE INDEX payment_attempt_unresolved ON payment_attempt (attempt_id) WHERE status IN ('READY', 'unknown');

-- Events that were cancelled before they were granted.
CREATE TABLE reward_void (
    player_id       bigint NOT NULL,
    -- The canonical event id.
    event_key       text   COLLATE "C" NOT NULL,
    -- Both ids as they were sent.
    player_text     text   NOT NULL,
    reward_event_id text   NOT NULL,
    at_ms           bigint NOT NULL,
    reason          text   NOT NULL,
    PRIMARY KEY (player_id, event_key)
);

-- Whoever may read or insert claims may do the same with voids.
DO $$
DECLARE
    privilege text;
    grantee text;
BEGIN
    FOR privilege, grantee IN
        SELECT acl.privilege_type, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) acl
        WHERE oid = 'reward_claim'::regclass AND acl.privilege_type IN ('SELECT', 'INSERT')
    LOOP
        EXECUTE format('GRANT %s ON reward_void TO %s', privilege, grantee);
    END LOOP;
END
$$;
