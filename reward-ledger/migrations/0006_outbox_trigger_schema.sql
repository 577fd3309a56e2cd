-- The outbox trigger writes the heads in the schema of the table that fired it. It used the search path of the session that
-- ran migration 2, which can name another schema under another role or after a rename.
CREATE OR REPLACE FUNCTION reward_outbox_move_heads() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Because of the SET clause above, this lasts only until the function returns.
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);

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

-- Rebuilds the heads, because the old trigger may have written some into another ledger. Writers wait until the commit.
SELECT pg_advisory_xact_lock(x'7265776172640001'::bigint);
LOCK reward_outbox IN SHARE MODE;
DELETE FROM reward_outbox_head;
INSERT INTO reward_outbox_head (player_id, part, claim_id, due_ms)
SELECT DISTINCT ON (player_id) player_id, part, claim_id, due_ms FROM reward_outbox
WHERE due_ms IS NOT NULL ORDER BY player_id, claim_id;
