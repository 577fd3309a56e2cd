CREATE TABLE IF NOT EXISTS fence (
    resource text   PRIMARY KEY CHECK (octet_length(resource) BETWEEN 1 AND 1024),
    token    bigint NOT NULL CHECK (token > 0)
);
CREATE OR REPLACE FUNCTION fence_advance(wanted_resource text, shown bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    highest bigint;
BEGIN
    IF shown IS NULL OR shown < 1 THEN
        RAISE EXCEPTION 'a fencing token is 1 or more, not %', shown USING ERRCODE = 'FN002';
    END IF;
    INSERT INTO fence AS f (resource, token) VALUES (wanted_resource, shown)
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token <= excluded.token
        RETURNING token INTO highest;
    IF highest IS NULL THEN
        SELECT token INTO highest FROM fence WHERE resource = wanted_resource;
        RAISE EXCEPTION 'stale fencing token % for %: % was seen', shown, wanted_resource, highest
            USING ERRCODE = 'FN001', HINT = 'Somebody else holds the lease, or did since. Stop, and do not retry.';
    END IF;
END
$$;
CREATE OR REPLACE FUNCTION fence_next(wanted_resource text) RETURNS bigint
LANGUAGE sql AS $$
    INSERT INTO fence AS f (resource, token) VALUES (wanted_resource, 1)
        ON CONFLICT (resource) DO UPDATE SET token = f.token + 1
        RETURNING token
$$;
CREATE OR REPLACE FUNCTION event_id_looks_random(event_id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT event_id ~ '[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}'
        OR EXISTS (SELECT FROM regexp_matches(event_id, '[0-9A-Fa-f]{16,}', 'g') AS run (text)
                   WHERE run.text[1] ~ '[0-9]' AND run.text[1] ~ '[A-Fa-f]')
        OR EXISTS (SELECT FROM regexp_matches(event_id, '[0-9A-Za-z]{20,}', 'g') AS run (text)
                   WHERE run.text[1] ~ '[0-9]' AND run.text[1] ~ '[A-Za-z]')
$$;
CREATE OR REPLACE FUNCTION event_id_player(event_id text) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    player numeric := substring(event_id FROM '^[^:]*:player-([+-]?[0-9]+)(?::|$)')::numeric;
BEGIN
    RETURN CASE WHEN player BETWEEN -9223372036854775808 AND 9223372036854775807 THEN player END;
END
$$;
CREATE OR REPLACE FUNCTION event_id_is_valid(event_id text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
DECLARE
    player bigint := event_id_player(event_id);
    issue  text   := substring(event_id FROM '^(?:[^:]*:){3,}v([0-9]+)$');
BEGIN
    IF event_id !~ '^[!-~]+$' OR octet_length(event_id) > 256 OR event_id_looks_random(event_id) THEN
        RETURN false;
    END IF;
    RETURN player IS NULL
        OR (split_part(event_id, ':', 2) = 'player-' || player
            AND (issue IS NULL OR (issue !~ '^0' AND issue::numeric BETWEEN 2 AND 4294967295)));
END
$$;
CREATE OR REPLACE FUNCTION event_id_is_of(event_id text, claimant bigint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
BEGIN
    RETURN event_id !~ '^[a-z0-9_.-]+:player-[^:]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$'
        OR coalesce(event_id_player(event_id) = claimant, true);
END
$$;
CREATE TABLE IF NOT EXISTS reward_grant (
    player_id       bigint      NOT NULL,
    reward_event_id text        NOT NULL CHECK (event_id_is_valid(reward_event_id)),
    amount          bigint      NOT NULL CHECK (amount > 0),
    fence_token     bigint      NOT NULL,
    granted_at      timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (player_id, reward_event_id),
    CHECK (event_id_is_of(reward_event_id, player_id))
);
CREATE TABLE IF NOT EXISTS reward_grant_outbox (
    id              bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    player_id       bigint NOT NULL,
    reward_event_id text   NOT NULL,
    state           text   NOT NULL DEFAULT 'pending',
    UNIQUE (player_id, reward_event_id)
);
CREATE OR REPLACE FUNCTION reward_grant_once(
    lease text, shown bigint, player bigint, event text, wanted_amount bigint,
    OUT outcome text, OUT amount bigint, OUT fence_token bigint)
LANGUAGE plpgsql AS $$
#variable_conflict use_column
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
    SELECT 'replayed', g.amount, g.fence_token INTO outcome, amount, fence_token
        FROM reward_grant AS g WHERE g.player_id = player AND g.reward_event_id = event;
    IF amount <> wanted_amount THEN
        RAISE EXCEPTION 'event % was granted with amount %, not %', event, amount, wanted_amount USING ERRCODE = 'FN003';
    END IF;
END
$$;
CREATE TABLE IF NOT EXISTS order_payment (
    attempt_id    text        PRIMARY KEY,
    order_id      text        NOT NULL,
    amount        bigint      NOT NULL CHECK (amount > 0),
    status        text        NOT NULL DEFAULT 'READY' CHECK (status IN ('READY', 'unknown', 'approved', 'failed')),
    fencing_token bigint      NOT NULL,
    active_key    text        DEFAULT 'active' CHECK (active_key = 'active'),
    started_at    timestamptz NOT NULL DEFAULT now(),
    UNIQUE (order_id, active_key),
    CHECK ((status = 'failed') = (active_key IS NULL))
);
DROP FUNCTION IF EXISTS order_payment_start(text, bigint, text, text, bigint);
CREATE FUNCTION order_payment_start(
    lease text, shown bigint, "order" text, attempt text, wanted_amount bigint,
    OUT outcome text, OUT status text, OUT amount bigint)
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    same   order_payment;
    active text;
    made   bigint;
BEGIN
    PERFORM fence_advance(lease, shown);
    INSERT INTO order_payment (attempt_id, order_id, amount, fencing_token) VALUES (attempt, "order", wanted_amount, shown)
        ON CONFLICT DO NOTHING;
    GET DIAGNOSTICS made = ROW_COUNT;
    SELECT p.* INTO same FROM order_payment AS p WHERE p.attempt_id = attempt FOR UPDATE;
    IF NOT FOUND THEN
        SELECT p.attempt_id INTO active FROM order_payment AS p WHERE p.order_id = "order" AND p.active_key = 'active';
        RAISE EXCEPTION 'order % has another active payment attempt: %', "order", active USING ERRCODE = 'FN004';
    END IF;
    IF same.order_id <> "order" OR same.amount <> wanted_amount THEN
        RAISE EXCEPTION 'payment attempt % is of order % and amount %, not of order % and amount %',
            attempt, same.order_id, same.amount, "order", wanted_amount USING ERRCODE = 'FN003';
    END IF;
    IF same.fencing_token < shown THEN
        UPDATE order_payment AS p SET fencing_token = shown WHERE p.attempt_id = attempt;
    END IF;
    outcome := CASE made WHEN 1 THEN 'started' ELSE 'existing' END;
    status := same.status;
    amount := same.amount;
END
$$;
CREATE OR REPLACE FUNCTION order_payment_report(lease text, shown bigint, attempt text, finding text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    changed bigint;
BEGIN
    PERFORM fence_advance(lease, shown);
    UPDATE order_payment SET status = finding, active_key = CASE finding WHEN 'failed' THEN NULL ELSE 'active' END
        WHERE attempt_id = attempt AND status IN ('READY', 'unknown');
    GET DIAGNOSTICS changed = ROW_COUNT;
    RETURN changed = 1;
END
$$;
