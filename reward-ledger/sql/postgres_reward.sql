-- A reward, guarded by postgres.sql: once a player and event, and never by a stale holder.

CREATE TABLE IF NOT EXISTS reward_grant (
    player_id       bigint      NOT NULL,
    reward_event_id text        NOT NULL CHECK (event_id_is_valid(reward_event_id)),
    amount          bigint      NOT NULL CHECK (amount > 0),
    fence_token     bigint      NOT NULL,
    granted_at      timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (player_id, reward_event_id),
    CHECK (event_id_is_of(reward_event_id, player_id))
);

-- One grant for all spellings of an event. Rows from before this index may repeat an event, which marks the later ones as
-- duplicates, or name another player, which is why the check is added back as NOT VALID.
DO $$
BEGIN
    IF to_regclass('reward_grant_spelled_once') IS NOT NULL THEN
        RETURN;
    END IF;
    ALTER TABLE reward_grant ADD COLUMN IF NOT EXISTS is_duplicate boolean NOT NULL DEFAULT false,
        DROP CONSTRAINT IF EXISTS reward_grant_check;
    UPDATE reward_grant SET is_duplicate = true WHERE (player_id, reward_event_id) IN (
        SELECT player_id, reward_event_id FROM (
            SELECT player_id, reward_event_id,
                row_number() OVER (PARTITION BY player_id, event_id_canonical(reward_event_id) ORDER BY granted_at) AS place
            FROM reward_grant
        ) AS numbered WHERE place > 1);
    ALTER TABLE reward_grant ADD CONSTRAINT reward_grant_check CHECK (event_id_is_of(reward_event_id, player_id)) NOT VALID;
    CREATE UNIQUE INDEX reward_grant_spelled_once ON reward_grant (player_id, event_id_canonical(reward_event_id))
        WHERE NOT is_duplicate;
END
$$;

CREATE TABLE IF NOT EXISTS reward_grant_outbox (
    id              bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    player_id       bigint NOT NULL,
    reward_event_id text   NOT NULL,
    state           text   NOT NULL DEFAULT 'pending',
    UNIQUE (player_id, reward_event_id)
);

-- 'granted', or 'replayed' with what was granted first; raises FN001 for a stale token, and FN003 where the event was
-- granted with another amount or spelling. Fence, grant and outbox row are written in the caller's transaction.
CREATE OR REPLACE FUNCTION reward_grant_once(
    lease text, shown bigint, player bigint, event text, wanted_amount bigint,
    OUT outcome text, OUT amount bigint, OUT fence_token bigint)
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    earlier text;
BEGIN
    PERFORM fence_advance(lease, shown);
    INSERT INTO reward_grant AS g (player_id, reward_event_id, amount, fence_token)
        VALUES (player, event, wanted_amount, shown)
        ON CONFLICT DO NOTHING
        RETURNING 'granted', g.amount, g.fence_token INTO outcome, amount, fence_token;
    IF outcome IS NOT NULL THEN
        INSERT INTO reward_grant_outbox (player_id, reward_event_id) VALUES (player, event);
        RETURN;
    END IF;
    -- A second statement: it sees the row that the first one has waited for.
    SELECT 'replayed', g.amount, g.fence_token INTO outcome, amount, fence_token
        FROM reward_grant AS g WHERE g.player_id = player AND g.reward_event_id = event;
    IF NOT FOUND THEN
        SELECT g.reward_event_id INTO earlier FROM reward_grant AS g
            WHERE g.player_id = player AND event_id_canonical(g.reward_event_id) = event_id_canonical(event)
                AND NOT g.is_duplicate;
        RAISE EXCEPTION 'event % is another spelling of %, which was already granted', event, earlier USING ERRCODE = 'FN003';
    END IF;
    IF amount <> wanted_amount THEN
        RAISE EXCEPTION 'event % was granted with amount %, not %', event, amount, wanted_amount USING ERRCODE = 'FN003';
    END IF;
END
$$;

COMMENT ON FUNCTION reward_grant_once(text, bigint, bigint, text, bigint) IS 'Deprecated: use ledger_grant for new events.';
