-- Events and orders are found by their canonical ids, and contradicting payment reports are recorded.

-- Every writer takes this lock before any table, so that none can deadlock with the statements below.
SELECT pg_advisory_xact_lock(x'7265776172640001'::bigint);

ALTER TABLE reward_claim
    -- The canonical event id. Null in rows written by 0.1.0, whose ids are all ASCII.
    ADD COLUMN event_key    text COLLATE "C",
    -- The event had already been granted under another spelling, which 0.1.0 allowed.
    ADD COLUMN is_duplicate boolean NOT NULL DEFAULT false;

-- Player and canonical event id as one key. It is computed where event_key is null, so that existing rows need no update
-- and claims of 0.1.0 processes that are still running are covered too.
CREATE FUNCTION reward_claim_key(player bigint, event text, event_key text) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE AS $$
DECLARE
    id text;
BEGIN
    IF event_key IS NOT NULL THEN
        RETURN player::text || ' ' || event_key;
    END IF;
    id := btrim(regexp_replace(lower(event COLLATE "C"), '::+', ':', 'g'), ':');
    IF id !~ '^[a-z0-9_.-]+:player-[+-]?[0-9]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$' THEN
        RETURN player::text || ' ' || event;
    END IF;
    IF id ~ ':player-[+0-]|:v[01]' THEN
        id := regexp_replace(id, '^([^:]+:player-)(?:[+]|-(?=0+:))', E'\\1');
        id := regexp_replace(id, '^([^:]+:player--?)0+(?=[0-9])', E'\\1');
        id := regexp_replace(id, '^((?:[^:]+:){3,4}v)0+(?=[0-9]+$)', E'\\1');
        id := regexp_replace(id, '^((?:[^:]+:){2,3}[^:]+):v[01]$', E'\\1');
    END IF;
    RETURN player::text || ' ' || id;
END
$$;
GRANT EXECUTE ON FUNCTION reward_claim_key TO PUBLIC;

UPDATE reward_claim SET is_duplicate = true WHERE claim_id IN (
    SELECT claim_id FROM (
        SELECT claim_id,
            row_number() OVER (PARTITION BY reward_claim_key(player_id, reward_event_id, NULL) ORDER BY claim_id) AS place
        FROM reward_claim
    ) AS numbered WHERE place > 1);
CREATE UNIQUE INDEX reward_claim_spelled_once ON reward_claim (reward_claim_key(player_id, reward_event_id, event_key))
    WHERE NOT is_duplicate;

ALTER TABLE payment_attempt
    -- The canonical order id. Null in rows written by 0.1.0: every lookup reads those, until an opening process fills it in.
    ADD COLUMN order_key              text COLLATE "C",
    -- The report that disagrees with the final status: from a worker, by its token, or an operator, with a reason.
    ADD COLUMN contradicted_at_ms     bigint,
    ADD COLUMN contradicted_by_token  bigint,
    ADD COLUMN contradicted_by_reason text,
    ADD COLUMN contradiction_note     text,
    ADD COLUMN settled_at_ms          bigint,
    ADD COLUMN settled_reason         text,
    ADD CONSTRAINT payment_attempt_contradiction CHECK (
        (contradicted_at_ms IS NULL) = (contradiction_note IS NULL)
        AND num_nonnulls(contradicted_by_token, contradicted_by_reason) = num_nonnulls(contradicted_at_ms)
        AND (settled_at_ms IS NULL) = (settled_reason IS NULL)
        AND (settled_at_ms IS NULL OR contradicted_at_ms IS NOT NULL));
CREATE INDEX payment_attempt_order_key ON payment_attempt (order_key);
CREATE INDEX payment_attempt_contradicted ON payment_attempt (attempt_id)
    WHERE contradicted_at_ms IS NOT NULL AND settled_at_ms IS NULL;
