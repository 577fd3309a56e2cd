-- The head of each player's queue: its first open outbox row. Publishers find their work here, so a lease costs the same
-- however many rows wait behind the heads, are not due, or were delivered before them.
--
-- Triggers keep it, so that it also follows a process of an older version, and a repair by hand. Whoever changes a player's
-- rows holds that player's head until the commit: a claim that comes while the last row is being delivered is either seen by
-- the publisher, or finds the head gone and makes a new one. After a TRUNCATE, or a change of a player_id, make the heads anew in
-- one transaction: LOCK reward_outbox, delete all heads, and run the last statement of this file.
CREATE TABLE reward_outbox_head (
    player_id bigint   PRIMARY KEY,
    part      smallint NOT NULL,
    claim_id  bigint   NOT NULL,
    due_ms    bigint   NOT NULL
) WITH (
    -- Each move of a head leaves a dead entry at the front of the index. They are cleared by their number, not by their share
    -- of the table, and without the lock that shortening the table would take.
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 1000,
    vacuum_index_cleanup = on,
    vacuum_truncate = off
);
CREATE INDEX reward_outbox_head_due ON reward_outbox_head (part, due_ms, player_id);

-- Whoever writes the outbox writes its heads from now on, also a process that runs already under a role of its own.
DO $$
DECLARE
    writer text;
BEGIN
    FOR writer IN
        SELECT DISTINCT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) acl
        WHERE oid = 'reward_outbox'::regclass AND acl.privilege_type IN ('INSERT', 'UPDATE', 'DELETE')
    LOOP
        EXECUTE 'GRANT SELECT, INSERT, UPDATE, DELETE ON reward_outbox_head TO ' || writer;
    END LOOP;
END
$$;

CREATE FUNCTION reward_outbox_move_heads() RETURNS trigger
LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    -- An older snapshot would miss a new claim, and take away the head that it needs.
    IF TG_OP <> 'INSERT' AND current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'change reward_outbox at the isolation level READ COMMITTED';
    END IF;

    -- Moves each head back to the first changed row, if that lies before it, and locks it either way; in the order of players.
    INSERT INTO reward_outbox_head AS head (player_id, part, claim_id, due_ms)
    SELECT DISTINCT ON (player_id) player_id, part, claim_id, coalesce(due_ms, 0) FROM changed
    WHERE due_ms IS NOT NULL OR TG_OP <> 'INSERT'
    ORDER BY player_id, claim_id
    ON CONFLICT (player_id) DO UPDATE SET part = excluded.part, claim_id = excluded.claim_id, due_ms = excluded.due_ms
    WHERE excluded.claim_id < head.claim_id OR (excluded.claim_id = head.claim_id AND excluded.part <> head.part);
    IF TG_OP = 'INSERT' THEN
        RETURN NULL;
    END IF;

    -- Moves it on to the first open row. A statement of its own, so that it sees what was committed while it waited for the
    -- locks. Whole keys are compared, so that no other index than reward_outbox_open gives the order.
    WITH moved AS (
        SELECT head.player_id, head.part, first.claim_id, first.due_ms
        FROM reward_outbox_head head LEFT JOIN LATERAL (
            SELECT o.claim_id, o.due_ms FROM reward_outbox o
            WHERE o.part = head.part AND o.due_ms IS NOT NULL
                AND (o.player_id, o.claim_id) >= (head.player_id, head.claim_id) AND o.player_id <= head.player_id
            ORDER BY o.player_id, o.claim_id LIMIT 1
        ) first ON true
        WHERE head.player_id = ANY (ARRAY(SELECT player_id FROM changed))
    ), emptied AS (
        DELETE FROM reward_outbox_head WHERE player_id = ANY (ARRAY(SELECT player_id FROM moved WHERE claim_id IS NULL))
    )
    INSERT INTO reward_outbox_head (player_id, part, claim_id, due_ms)
    SELECT * FROM moved WHERE claim_id IS NOT NULL
    ON CONFLICT (player_id) DO UPDATE SET claim_id = excluded.claim_id, due_ms = excluded.due_ms;
    RETURN NULL;
END
$$;

-- From here to the commit nobody else writes to the outbox.
CREATE TRIGGER reward_outbox_inserted AFTER INSERT ON reward_outbox
    REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_updated AFTER UPDATE ON reward_outbox
    REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_deleted AFTER DELETE ON reward_outbox
    REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION reward_outbox_move_heads();

INSERT INTO reward_outbox_head (player_id, part, claim_id, due_ms)
SELECT DISTINCT ON (player_id) player_id, part, claim_id, due_ms FROM reward_outbox
WHERE due_ms IS NOT NULL ORDER BY player_id, claim_id;
