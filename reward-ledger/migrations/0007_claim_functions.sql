-- Claims are decided in the database: by reward_claim_many for the service, and by ledger_claim in an application's own
-- transaction. No table changes, so processes of an older version keep working.
--
-- The ledger_* functions are the public interface. They run with their owner's privileges, and need a grant.
-- The reward_* functions are internal, and run with the caller's privileges and search path. Their variables have qualified
-- types: PL/pgSQL resolves those once per session, so a caller could otherwise plant its own before the owner runs them.

-- Every writer takes this lock before any table, so that none can deadlock with the statements below.
SELECT pg_advisory_xact_lock(x'7265776172640001'::bigint);

-- A valid claim.
CREATE TYPE reward_request AS (
    -- Null, with token 0, for an unfenced claim.
    resource    bytea,
    token       bigint,
    player_id   bigint,
    player_text text,
    part        smallint,
    event       text COLLATE "C",
    event_key   text COLLATE "C",
    item        text,
    amount      bigint,
    attempt     text COLLATE "C",
    source_key  text COLLATE "C",
    source_once boolean,
    -- The position in its bundle times 256, plus the bundle's size.
    bundle      integer,
    at_ms       bigint,
    -- With any claim id.
    receipt     bytea
);

CREATE TYPE reward_decision AS (
    -- applied, replayed, stale, conflict (of the event), attempt, source, spelling or voided.
    outcome     text,
    -- The fields that differ: resource 1, player 2, event 4, item 8, amount 16, source key 32, bundle 64.
    fields      smallint,
    seen        bigint,
    -- Of the earlier grant.
    receipt     bytea,
    -- The spelling under which the event was granted, and the event that the attempt id is bound to for this player.
    earlier     text,
    bound_event text,
    -- The void, or the reversal of a replayed grant.
    void_player text,
    void_event  text,
    reversal_id bigint,
    at_ms       bigint,
    reason      text,
    -- What to write: the token, the answer to the attempt, the attempt itself, and the source key as redeemed.
    raises      boolean,
    answers     boolean,
    binds       boolean,
    redeems     boolean
);

-- As in migration 3, but for the type of its variable.
CREATE OR REPLACE FUNCTION reward_claim_key(player bigint, event text, event_key text) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE AS $$
DECLARE
    id pg_catalog.text;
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

-- No unique key spans claims and voids. A claim shares this advisory lock for its player and for its source key, and a void
-- takes it exclusively.
CREATE FUNCTION reward_void_lock(subject text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT x'7265776172650000'::bigint + (hashtext(subject COLLATE "C") & 255) $$;

CREATE FUNCTION reward_check_import() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF EXISTS (SELECT FROM reward_import WHERE one AND NOT is_finished) THEN
        RAISE 'an import into this ledger was not finished' USING ERRCODE = '55000', CONSTRAINT = 'import';
    END IF;
END
$$;

-- Starts a transaction that writes. Settings can change under a connection, so they are checked each time.
CREATE FUNCTION reward_begin(allow_fsync_off boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    unsafe pg_catalog.text := CASE
        WHEN current_setting('fsync') = 'off' AND NOT allow_fsync_off THEN 'fsync'
        WHEN current_setting('synchronous_commit') = 'off' THEN 'synchronous_commit' END;
BEGIN
    IF unsafe IS NOT NULL THEN
        RAISE '% is off, so a crash could lose this transaction; turn it on', unsafe
            USING ERRCODE = '55000', CONSTRAINT = unsafe;
    END IF;
    -- An older snapshot would miss a void that was committed while its lock was awaited.
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'the ledger requires the isolation level READ COMMITTED' USING ERRCODE = '25000';
    END IF;
    PERFORM pg_advisory_xact_lock_shared(x'7265776172640001'::bigint), set_config('reward.checks_voids', 'on', true);
END
$$;

-- The form in which a player id is compared, as PlayerId::canonical.
CREATE FUNCTION reward_player_canonical(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
    bare pg_catalog.text;
BEGIN
    IF id ~ '^[0-9]+$' THEN
        id := CASE length(id) WHEN 32 THEN id ELSE coalesce(nullif(ltrim(id, '0'), ''), '0') END;
        IF length(id) <> 32 THEN
            RETURN id;
        END IF;
    END IF;
    bare := regexp_replace(lower(id COLLATE "C"), '^(?:[{](.*)[}]|urn:uuid:(.*))$', E'\\1\\2');
    RETURN CASE
        WHEN bare ~ '^([0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$' THEN bare::uuid::text
        WHEN id ~ '^[0-9A-Fa-f]{12,}$' THEN lpad(bare, greatest(16, length(bare)), '0')
        ELSE id END;
END
$$;

-- The optional fields of a receipt that decisions depend on.
CREATE FUNCTION reward_receipt_extras(receipt bytea, OUT source_key text, OUT source_once boolean, OUT bundle integer)
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    place integer := 41;
    -- The four texts before the first tag count as the values of tag 0.
    tag   integer := 0;
    value pg_catalog.bytea;
BEGIN
    source_once := false;
    WHILE substr(receipt, 1, 1) = decode('02', 'hex') LOOP
        FOR unused IN 1 .. CASE tag WHEN 0 THEN 4 WHEN 4 THEN 2 WHEN 5 THEN 0 ELSE 1 END LOOP
            EXIT WHEN place + 2 > length(receipt);
            value := substr(receipt, place + 3, get_byte(receipt, place) * 256 + get_byte(receipt, place + 1));
            place := place + 2 + length(value);
        END LOOP;
        IF tag = 2 THEN
            source_key := replace(encode(value, 'escape'), E'\\\\', E'\\');
        ELSIF tag = 3 AND length(value) = 2 THEN
            bundle := get_byte(value, 0) * 256 + get_byte(value, 1);
        ELSIF tag = 5 THEN
            source_once := true;
        END IF;
        EXIT WHEN place >= length(receipt);
        tag := get_byte(receipt, place);
        place := place + 1;
    END LOOP;
END
$$;

-- The claim with exactly this spelling. Whole keys are compared, so that only reward_claim_once gives the order: with an
-- equality, the planner may pick the index of events and walk through every player of an event.
CREATE FUNCTION reward_claim_of(player bigint, event text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM (
        SELECT * FROM reward_claim WHERE (player_id, reward_event_id) >= (player, event) AND player_id <= player
        ORDER BY player_id, reward_event_id LIMIT 1) c
    WHERE reward_event_id = event
$$;

-- The claim under which an event was first granted, in any spelling.
CREATE FUNCTION reward_claim_first(player bigint, canonical text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate LIMIT 1
$$;

-- Returns a row if nothing is known of a claim's attempt and event. Only its token and its source key can then refuse it.
CREATE FUNCTION reward_claim_is_new(player bigint, event text, canonical text, attempt text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true WHERE coalesce(
        (SELECT true FROM claim_attempt WHERE attempt_id = attempt),
        (SELECT true FROM reward_claim_of(player, event)),
        (SELECT true FROM reward_claim_first(player, canonical)),
        (SELECT true FROM reward_void WHERE player_id = player AND event_key = canonical)) IS NULL
$$;

-- Decides one claim and writes nothing. The checks and their order are those of core::decide.
CREATE FUNCTION reward_claim_decide(r reward_request, OUT d reward_decision)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    player   pg_catalog.text := coalesce(r.player_text, r.player_id::text);
    granted  pg_catalog.record;
    redeemed pg_catalog.record;
    extras   pg_catalog.record;
    bound    pg_catalog.record;
    answer   pg_catalog.record;
    holder   pg_catalog.text;
    -- The fields in which the claim contradicts the extras of the grant.
    contradicted smallint := 0;
BEGIN
    SELECT c.claim_id, coalesce(c.player_text, c.player_id::text) AS player, c.item, c.amount, c.receipt INTO granted
    FROM reward_claim_of(r.player_id, r.event) c;
    IF FOUND THEN
        d.receipt := granted.receipt;
        extras := reward_receipt_extras(granted.receipt);
        contradicted := 32 * (r.source_key IS NOT NULL AND r.source_key IS DISTINCT FROM extras.source_key)::int
            + 64 * (r.bundle IS DISTINCT FROM extras.bundle)::int;
        SELECT v.reversal_id, v.at_ms, v.reason INTO d.reversal_id, d.at_ms, d.reason
        FROM reward_reversal v WHERE v.claim_id = granted.claim_id;
    ELSE
        SELECT c.reward_event_id INTO d.earlier FROM reward_claim_first(r.player_id, r.event_key) c;
        -- A void of pack#2 concerns another purchase, not the second item of the bundle pack.
        SELECT v.player_text, v.reward_event_id, v.at_ms, v.reason INTO d.void_player, d.void_event, d.at_ms, d.reason
        FROM reward_void v WHERE v.player_id = r.player_id AND v.event_key = r.event_key AND coalesce(r.bundle, 0) < 512;
        IF NOT FOUND AND r.source_key IS NOT NULL THEN
            SELECT player, r.event, v.at_ms, v.reason INTO d.void_player, d.void_event, d.at_ms, d.reason
            FROM reward_void v WHERE v.player_id = 0 AND v.event_key = 'source_key ' || r.source_key;
        END IF;
    END IF;

    -- Two players whose ids have the same hash cannot both use one event id.
    holder := coalesce(granted.player, d.void_player, player);
    IF holder <> player AND reward_player_canonical(holder) <> reward_player_canonical(player) THEN
        d.outcome := 'conflict';
        d.fields := 2;
        RETURN;
    END IF;

    SELECT * INTO bound FROM claim_attempt a WHERE a.attempt_id = r.attempt;
    d.binds := NOT FOUND;
    IF FOUND THEN
        SELECT * INTO answer FROM claim_answer w WHERE w.attempt_id = r.attempt AND w.fence_token = r.token
            AND bound.player_id = r.player_id AND bound.reward_event_id = r.event;
        IF (answer.outcome = 'accepted' OR answer.receipt_shown) AND d.receipt IS NULL THEN
            RAISE 'attempt % refers to a missing claim', r.attempt USING ERRCODE = 'XX001';
        END IF;
        d.fields := (bound.resource IS DISTINCT FROM r.resource)::int + 2 * (bound.player_id <> r.player_id)::int
            + 4 * (bound.reward_event_id <> r.event)::int + 8 * (bound.item <> r.item)::int
            + 16 * (bound.amount <> r.amount)::int + CASE answer.outcome WHEN 'accepted' THEN contradicted ELSE 0 END;
        IF d.fields <> 0 THEN
            d.outcome := 'attempt';
            d.bound_event := CASE bound.player_id WHEN r.player_id THEN bound.reward_event_id END;
            RETURN;
        ELSIF answer.outcome IS NOT NULL THEN
            d.outcome := replace(answer.outcome, 'accepted', 'replayed');
            d.fields := answer.fields;
            d.seen := answer.seen;
            d.receipt := CASE WHEN answer.receipt_shown IS NOT false THEN d.receipt END;
            RETURN;
        END IF;
    END IF;

    SELECT f.token INTO d.seen FROM resource_fence f WHERE f.resource = r.resource AND f.token > r.token;
    IF d.seen IS NOT NULL THEN
        d.outcome := 'stale';
        d.answers := true;
        RETURN;
    END IF;

    d.raises := true;
    IF granted.claim_id IS NOT NULL THEN
        d.fields := nullif(8 * (granted.item <> r.item)::int + 16 * (granted.amount <> r.amount)::int + contradicted, 0);
        d.outcome := CASE WHEN d.fields IS NULL THEN 'replayed' ELSE 'conflict' END;
        d.answers := true;
        RETURN;
    ELSIF d.earlier IS NOT NULL THEN
        d.outcome := 'spelling';
        RETURN;
    ELSIF d.void_event IS NOT NULL THEN
        d.outcome := 'voided';
        RETURN;
    END IF;

    -- A source key pays one player. If this claim or the first grant has source_once, it also pays one event or bundle.
    IF r.source_key IS NOT NULL THEN
        SELECT coalesce(c.player_text, c.player_id::text) AS player, c.reward_event_id, c.receipt INTO redeemed
        FROM reward_claim c WHERE c.redeemed_source = r.source_key;
        d.redeems := NOT FOUND;
        d.fields := CASE
            WHEN d.redeems THEN NULL
            WHEN reward_player_canonical(redeemed.player) <> reward_player_canonical(player) THEN 2
            WHEN (r.source_once OR (reward_receipt_extras(redeemed.receipt)).source_once) AND redeemed.reward_event_id
                <> CASE WHEN r.bundle >= 512 THEN regexp_replace(r.event, '#[^#]*$', '') ELSE r.event END THEN 4 END;
        IF d.fields IS NOT NULL THEN
            d.outcome := 'source';
            RETURN;
        END IF;
    END IF;
    d.outcome := 'applied';
    d.answers := true;
END
$$;

-- Deletes refusals from before a time, a bounded number in each call.
CREATE FUNCTION reward_forget_refusals(before_ms bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    attempts pg_catalog.text[] := ARRAY(SELECT attempt_id FROM claim_attempt WHERE attempt_id = ANY (ARRAY(
        SELECT attempt_id FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < before_ms ORDER BY at_ms LIMIT 1024))
        FOR UPDATE SKIP LOCKED);
BEGIN
    DELETE FROM claim_answer WHERE attempt_id = ANY (attempts) AND outcome <> 'accepted' AND at_ms < before_ms;
    DELETE FROM claim_attempt a WHERE attempt_id = ANY (attempts)
        AND (SELECT true FROM claim_answer w WHERE w.attempt_id = a.attempt_id LIMIT 1) IS NULL;
END
$$;

-- Records a single claim if it is new and its token is current, and returns its id. Otherwise returns null and changes
-- nothing. This is the usual case under low load, where setting up the statements of reward_claim_many would cost most.
CREATE FUNCTION reward_claim_grant_new(r reward_request) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    id bigint;
    at pg_catalog.timestamptz := timestamptz 'epoch' + r.at_ms * interval '1 millisecond';
BEGIN
    IF r.source_key IS NOT NULL OR r.resource IS NULL THEN
        RETURN NULL;
    END IF;
    PERFORM pg_advisory_xact_lock_shared(reward_void_lock(r.player_id::text));
    INSERT INTO resource_fence AS f (resource, token)
    SELECT r.resource, r.token FROM reward_claim_is_new(r.player_id, r.event, r.event_key, r.attempt)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token <= excluded.token;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    id := nextval('reward_claim_number');
    INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
        recorded_at_ms, updated_at, receipt, event_key, player_text)
    VALUES (id, r.player_id, r.event, r.resource, r.token, r.item, r.amount, r.attempt,
        r.at_ms, at, overlay(r.receipt PLACING int8send(id) FROM 2), r.event_key, r.player_text);
    INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
    VALUES (r.attempt, r.resource, r.player_id, r.event, r.item, r.amount);
    INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms) VALUES (r.attempt, r.token, 'accepted', r.at_ms);
    INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
    VALUES (id, r.player_id, r.event, r.item, r.amount, at);
    INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
    VALUES (id, r.player_id, r.event, id, r.part, 'pending', r.at_ms, 0, 0, false, '');
    RETURN id;
END
$$;

-- Decides and records claims, and returns a row for each, in order. claim_id is set for a new grant.
--
-- The claims of one round are decided together, so they must not share an attempt id, an event or a source key, nor have
-- different tokens for one resource. round_ends has the position of each round's last claim.
-- Another transaction that writes the same keys meanwhile causes a unique violation, after which the caller tries again.
--
-- Plans are kept, and may have been made while the tables were empty, so every lookup is forced to use its index.
CREATE FUNCTION reward_claim_many(requests reward_request[], round_ends integer[], forget_before_ms bigint, allow_fsync_off boolean)
RETURNS TABLE (claim_id bigint, decision reward_decision)
LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
#variable_conflict use_column
DECLARE
    round_start integer := 1;
    round_end   integer;
    created     pg_catalog.bytea[];
BEGIN
    PERFORM reward_begin(allow_fsync_off);
    PERFORM (SELECT reward_check_import() FROM reward_import WHERE one AND NOT is_finished),
        (SELECT reward_forget_refusals(forget_before_ms) FROM claim_answer
         WHERE outcome <> 'accepted' AND at_ms < forget_before_ms LIMIT 1);

    claim_id := CASE cardinality(requests) WHEN 1 THEN reward_claim_grant_new(requests[1]) END;
    IF claim_id IS NOT NULL THEN
        decision.outcome := 'applied';
        RETURN NEXT;
        RETURN;
    END IF;

    -- A known attempt is locked so that it is not forgotten meanwhile. Any row lock also makes the commit wait for a
    -- synchronous standby, which a replay must do.
    PERFORM pg_advisory_xact_lock_shared(reward_void_lock(r.player_id::text)),
        pg_advisory_xact_lock_shared(reward_void_lock(r.source_key)),
        (SELECT true FROM claim_attempt a WHERE a.attempt_id = r.attempt FOR KEY SHARE)
    FROM unnest(requests) r;

    -- Locks the fences in order. A new one gets the token of the first round at once, which saves its update.
    WITH inserted AS (
        INSERT INTO resource_fence (resource, token)
        SELECT r.resource, max(CASE WHEN r.ordinality <= round_ends[1] THEN r.token ELSE 0 END)
        FROM unnest(requests) WITH ORDINALITY r WHERE r.resource IS NOT NULL GROUP BY r.resource ORDER BY r.resource
        ON CONFLICT (resource) DO UPDATE SET token = 0 WHERE false
        RETURNING resource
    )
    SELECT array_agg(resource) INTO created FROM inserted;

    FOREACH round_end IN ARRAY round_ends LOOP
        -- A statement of its own, so that it sees what was committed while the locks were awaited.
        RETURN QUERY
        WITH decided AS MATERIALIZED (
            SELECT r.*, f.token AS highest, CASE
                WHEN r.source_key IS NULL AND r.token >= coalesce(f.token, 0)
                    AND (SELECT true FROM reward_claim_is_new(r.player_id, r.event, r.event_key, r.attempt))
                THEN ('applied', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true, true, true, NULL)::reward_decision
                ELSE reward_claim_decide(r) END AS d
            FROM unnest(requests[round_start:round_end]) r
            LEFT JOIN LATERAL (SELECT token FROM resource_fence f WHERE f.resource = r.resource LIMIT 1) f ON true
        ), numbered AS MATERIALIZED (
            SELECT *, CASE (d).outcome WHEN 'applied' THEN nextval('reward_claim_number') END AS id FROM decided
        ), fences AS (
            -- Raises fences, and clears a new one that no claim was entitled to raise.
            INSERT INTO resource_fence (resource, token)
            SELECT resource, CASE WHEN bool_or((d).raises) THEN token ELSE 0 END FROM numbered
            WHERE resource IS NOT NULL GROUP BY resource, token, highest
            HAVING CASE WHEN bool_or((d).raises) THEN token > highest ELSE round_start = 1 AND resource = ANY (created) END
            ON CONFLICT (resource) DO UPDATE SET token = excluded.token
        ), outbox AS (
            INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
            SELECT id, player_id, event, id, part, 'pending', at_ms, 0, 0, false, '' FROM numbered WHERE id IS NOT NULL
        ), ledger AS (
            INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
            SELECT id, player_id, event, item, amount, timestamptz 'epoch' + at_ms * interval '1 millisecond'
            FROM numbered WHERE id IS NOT NULL
        ), answers AS (
            INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms, seen, receipt_shown, fields)
            SELECT attempt, token, CASE WHEN (d).outcome IN ('applied', 'replayed') THEN 'accepted' ELSE (d).outcome END, at_ms,
                (d).seen, CASE (d).outcome WHEN 'stale' THEN (d).receipt IS NOT NULL END,
                CASE (d).outcome WHEN 'conflict' THEN (d).fields END
            FROM numbered WHERE (d).answers
        ), attempts AS (
            INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
            SELECT attempt, resource, player_id, event, item, amount FROM numbered WHERE (d).answers AND (d).binds
        ), claims AS (
            -- In order of their keys, so that transactions that race for the same events do not deadlock.
            INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
                recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
            SELECT id, player_id, event, resource, nullif(token, 0), item, amount, attempt, at_ms,
                timestamptz 'epoch' + at_ms * interval '1 millisecond', overlay(receipt PLACING int8send(id) FROM 2),
                event_key, player_text, CASE WHEN (d).redeems THEN source_key END
            FROM numbered WHERE id IS NOT NULL ORDER BY player_id, event_key
        )
        SELECT id, d FROM numbered;
        round_start := round_end + 1;
    END LOOP;
END
$$;

-- Older processes do not take the void locks. This takes them on their behalf, and makes them decide again after a void.
CREATE FUNCTION reward_claim_check_voids() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    PERFORM pg_advisory_xact_lock_shared(reward_void_lock(NEW.player_id::text)),
        pg_advisory_xact_lock_shared(reward_void_lock(extras.source_key))
    FROM reward_receipt_extras(NEW.receipt) extras;
    PERFORM FROM reward_receipt_extras(NEW.receipt) extras, LATERAL (
        SELECT FROM reward_void v WHERE v.player_id = NEW.player_id AND coalesce(extras.bundle, 0) < 512
            AND v.event_key = split_part(reward_claim_key(NEW.player_id, NEW.reward_event_id, NEW.event_key), ' ', 2)
        UNION ALL
        SELECT FROM reward_void v WHERE v.player_id = 0 AND v.event_key = 'source_key ' || extras.source_key LIMIT 1) voided;
    IF FOUND THEN
        RAISE 'event % of player % was voided', NEW.reward_event_id, NEW.player_id USING ERRCODE = '40001';
    END IF;
    RETURN NEW;
END
$$;
CREATE TRIGGER reward_claim_of_older_process BEFORE INSERT ON reward_claim FOR EACH ROW
    WHEN (current_setting('reward.checks_voids', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION reward_claim_check_voids();

-- 0.1.0 calls this. It must no longer use setval, which could undo a nextval that does not take its lock.
CREATE OR REPLACE FUNCTION reward_claim_draw(lock_key bigint, count bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    first bigint;
    last  bigint;
BEGIN
    SELECT min(n), max(n) INTO first, last FROM (SELECT nextval('reward_claim_number') FROM generate_series(1, $2)) drawn (n);
    IF last - first + 1 <> count THEN
        RAISE 'another session drew claim ids meanwhile' USING ERRCODE = '40001';
    END IF;
    RETURN first;
END
$$;

-- The canonical form of a valid player id, or null. The rules are those of PlayerId::parse.
CREATE FUNCTION reward_player_parse(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
    IF id ~ '^(0|-?[1-9][0-9]{0,18})$' THEN
        IF id::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN
            RETURN id;
        END IF;
    END IF;
    IF octet_length(id) > 64 OR id !~ '[A-Za-z0-9]' OR lower(id COLLATE "C") IN ('null', 'nil', 'none', 'undefined', 'nan')
        OR (id !~ '^[A-Za-z0-9_.:@|+=-]+$' AND (id !~ '^[{]' OR reward_player_canonical(id) = id))
        OR (id ~ '^[+-]?[0-9]+$' AND id !~ '^[0-9]{16,}$')
        OR (id ~ '[.+]' AND lower(id COLLATE "C") ~ '^[+-]?(([0-9]+[.]?[0-9]*|[.][0-9]+)(e[+-]?[0-9]+)?|inf|infinity|nan)$') THEN
        RETURN NULL;
    END IF;
    RETURN reward_player_canonical(id);
END
$$;

-- The number that a text spells, if it fits a bigint.
CREATE FUNCTION reward_bigint(digits text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN digits !~ '^[+-]?[0-9]+$' THEN NULL
        WHEN digits::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN digits::bigint END
$$;

-- The canonical form of a structured ASCII event id of a numeric player, or null for a free-form id. reward_claim_key
-- leaves only a free-form id in upper case.
CREATE FUNCTION reward_event_structured(event text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT nullif(substr(reward_claim_key(0, upper(event COLLATE "C"), NULL), 3), upper(event COLLATE "C"))
$$;

-- An ASCII event id with every spelling of a canonical UUID or hexadecimal player id replaced by that id.
CREATE FUNCTION reward_event_respelled(event text, player text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    unpadded pg_catalog.text := CASE WHEN length(ltrim(player, '0')) BETWEEN 8 AND length(player) - 1 THEN ltrim(player, '0') END;
    form     pg_catalog.text;
    done     pg_catalog.text;
    place    integer;
BEGIN
    FOREACH form IN ARRAY CASE
        WHEN player ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'
            THEN ARRAY[replace(player, '-', ''), '{' || player || '}', 'urn:uuid:' || player, player]
        WHEN player ~ '^[0-9a-f]{16,}$' THEN array_remove(ARRAY[player, unpadded], NULL)
        ELSE '{}' END
    LOOP
        done := '';
        LOOP
            place := strpos(reverse(lower(event COLLATE "C")), reverse(form));
            EXIT WHEN place = 0;
            done := right(event, place - 1) || done;
            place := length(event) - place - length(form) + 1;
            -- After a letter or a digit, an unpadded id cannot be told from the end of a longer one.
            done := CASE WHEN form = unpadded AND left(event, place) ~ '[A-Za-z0-9]$'
                THEN substr(event, place + 1, length(form)) ELSE player END || done;
            event := left(event, place);
        END LOOP;
        event := event || done;
    END LOOP;
    RETURN event;
END
$$;

-- Validates an ASCII event id of a canonical player as the library does, and returns its canonical form.
CREATE FUNCTION reward_event_parse(event text, player text, allow_random_look boolean) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    is_text   boolean := reward_bigint(player) IS NULL;
    digits    pg_catalog.text := CASE WHEN split_part(event, ':', 2) LIKE 'player-%' THEN substr(split_part(event, ':', 2), 8) END;
    respelled pg_catalog.text;
    head      pg_catalog.text;
    own       pg_catalog.text;
    canonical pg_catalog.text;
    named     pg_catalog.text;
    masked    pg_catalog.text;
    problem   pg_catalog.text;
BEGIN
    IF event IS NULL OR octet_length(event) > 256 OR event !~ '^[!-~]+$' THEN
        RAISE 'the event id must be 1 to 256 visible ASCII characters' USING ERRCODE = '23514',
            HINT = 'Claim an event whose id is in another script with POST /v1/claims.';
    END IF;
    respelled := CASE WHEN is_text THEN reward_event_respelled(event, player) ELSE event END;
    IF is_text THEN
        head := substring(respelled FROM '^:*[^:]+:+[^:].{6}');
        IF starts_with(respelled, head || player || ':') THEN
            own := reward_event_structured(head || '0' || substr(respelled, length(head || player) + 1));
        END IF;
    END IF;
    IF own IS NOT NULL THEN
        canonical := overlay(own PLACING player FROM strpos(own, ':') + 8 FOR 1);
    ELSE
        canonical := reward_event_structured(respelled);
        named := reward_bigint(substr(split_part(canonical, ':', 2), 8))::text;
        canonical := coalesce(canonical, respelled);
        IF named IS NULL AND is_text THEN
            named := substring(canonical FROM '^[^:]*:player-([0-9A-Fa-f-]+)(?::|$)');
            named := CASE WHEN length(replace(named, '-', '')) >= 16 THEN reward_player_parse(named) END;
        END IF;
    END IF;
    masked := CASE WHEN length(player) < 8 THEN event ELSE replace(respelled, player, ':') END;

    IF named <> player THEN
        problem := format('names player %s, but the claim is for player %s', named, player);
    ELSIF reward_bigint(digits)::text <> digits AND digits !~ '^[0-9]{16,}$' THEN
        problem := 'must name its player without a plus sign or leading zeros';
    ELSIF reward_bigint(digits) IS NOT NULL AND event ~ '^([^:]*:){3,}v[0-9]+$'
        AND (event ~ ':v(0[0-9]*|1)$' OR substring(event FROM '[0-9]+$')::numeric > 4294967295) THEN
        problem := 'must omit version 1, and write any other from v2 to v4294967295 without leading zeros';
    ELSIF length(canonical) > 256 THEN
        problem := 'is longer than 256 bytes with the player id in its usual spelling';
    ELSIF allow_random_look IS NOT true AND masked ~ '[0-9A-Za-z]{12}' THEN
        SELECT 'looks random, and a retry with a new id would be paid again; build it from what the reward is, '
            'or pass allow_random_look => true' INTO problem
        WHERE masked ~ '[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}' OR EXISTS (
            SELECT FROM unnest(ARRAY['[0-9A-Fa-f]{16,}', '[0-9A-Za-z]{20,}']) pattern, regexp_matches(masked, pattern, 'g') run
            WHERE run[1] ~ '[0-9]' AND run[1] ~ '[A-Za-z]');
    END IF;
    IF problem IS NOT NULL THEN
        RAISE 'the event id % %', event, problem USING ERRCODE = '23514';
    END IF;
    RETURN canonical;
END
$$;

-- A text as a receipt holds it: its length in two bytes, then UTF-8 without control characters.
CREATE FUNCTION reward_receipt_text(what text, value text, min_bytes integer, max_bytes integer) RETURNS bytea
LANGUAGE plpgsql STABLE AS $$
DECLARE
    bytes pg_catalog.bytea := convert_to(value, 'UTF8');
BEGIN
    IF bytes IS NULL OR length(bytes) NOT BETWEEN min_bytes AND max_bytes THEN
        RAISE 'the % must be % to % bytes long', what, min_bytes, max_bytes USING ERRCODE = '23514';
    END IF;
    IF what <> 'resource' AND value !~ '^[ -~]*$' AND encode(bytes, 'hex') ~ '^(..)*([01].|7f|c2[89].)' THEN
        RAISE 'the % must not contain control characters', what USING ERRCODE = '23514';
    END IF;
    RETURN int2send(length(bytes)::smallint) || bytes;
END
$$;

CREATE FUNCTION reward_check_token(resource text, token bigint, seen bigint) RETURNS void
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

-- The body of ledger_claim. r and d are parameters only so that their types are fixed here.
CREATE FUNCTION reward_claim_one(resource text, token bigint, player text, event text, item text, amount bigint, attempt text,
    source_key text, source_once boolean, allow_random_look boolean,
    OUT outcome text, OUT claim_id bigint, OUT receipt bytea, OUT reversed boolean, OUT r reward_request, OUT d reward_decision)
LANGUAGE plpgsql AS $$
DECLARE
    canonical pg_catalog.text := reward_player_parse(player);
    result    pg_catalog.record;
    tagged    pg_catalog.bytea;
    differing pg_catalog.text;
BEGIN
    PERFORM reward_check_token(resource, token, NULL);
    IF canonical IS NULL THEN
        RAISE 'invalid player id %', quote_nullable(left(player, 80)) USING ERRCODE = '23514',
            HINT = 'Send an integer without leading zeros, a UUID, or 1 to 64 ASCII letters, digits and - _ . : @ | + =';
    ELSIF amount IS NULL OR amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', amount USING ERRCODE = '23514';
    ELSIF source_key !~ '^[!-~]+$' THEN
        RAISE 'the source key must be 1 to 512 visible ASCII characters' USING ERRCODE = '23514';
    ELSIF source_once AND source_key IS NULL THEN
        RAISE 'source_once requires a source key' USING ERRCODE = '23514';
    END IF;
    r.resource := convert_to(resource, 'UTF8');
    r.token := token;
    r.player_id := coalesce(reward_bigint(canonical),
        ('x' || left(encode(sha256(convert_to(canonical, 'UTF8')), 'hex'), 16))::bit(64)::bigint);
    r.player_text := nullif(player, r.player_id::text);
    -- Partition::of: bits 48 to 51 of the product.
    r.part := div(mod((r.player_id & x'000fffffffffffff'::bigint) * 11400714819323198485, 4503599627370496), 281474976710656);
    r.event := event;
    r.event_key := reward_event_parse(event, canonical, allow_random_look);
    r.item := item;
    r.amount := amount;
    r.attempt := attempt;
    r.source_key := source_key;
    r.source_once := source_once IS true;
    r.at_ms := floor(extract(epoch FROM clock_timestamp()) * 1000);
    tagged := CASE WHEN r.player_text IS NULL THEN '' ELSE decode('01', 'hex') || reward_receipt_text('player id', player, 1, 64) END
        || CASE WHEN source_key IS NULL THEN '' ELSE decode('02', 'hex') || reward_receipt_text('source key', source_key, 1, 512) END
        || CASE WHEN source_once THEN decode('05', 'hex') ELSE '' END;
    r.receipt := decode(CASE tagged WHEN '' THEN '01' ELSE '02' END, 'hex')
        || int8send(0) || int8send(r.at_ms) || int8send(r.player_id) || int8send(amount) || int8send(token)
        || reward_receipt_text('resource', resource, 1, 1024) || reward_receipt_text('event id', event, 1, 256)
        || reward_receipt_text('item', item, 0, 128) || reward_receipt_text('attempt id', attempt, 1, 128) || tagged;

    -- Each violation means that a rival has committed the event, the attempt id or the source key, so a few tries suffice.
    FOR try IN 1 .. 5 LOOP
        BEGIN
            SELECT * INTO result FROM reward_claim_many(ARRAY[r], '{1}', NULL, true);
            EXIT;
        EXCEPTION WHEN unique_violation THEN
            IF try = 5 THEN
                RAISE;
            END IF;
        END;
    END LOOP;

    d := result.decision;
    IF d.outcome IN ('applied', 'replayed') THEN
        outcome := d.outcome;
        receipt := coalesce(overlay(r.receipt PLACING int8send(result.claim_id) FROM 2), d.receipt);
        claim_id := ('x' || encode(substr(receipt, 2, 8), 'hex'))::bit(64)::bigint;
        reversed := d.outcome = 'replayed' AND d.reversal_id IS NOT NULL;
        RETURN;
    END IF;
    PERFORM reward_check_token(resource, token, d.seen);
    SELECT string_agg(name, ', ' ORDER BY place) INTO differing
    FROM unnest('{resource,player_id,reward_event_id,item,amount,source_key,items}'::text[]) WITH ORDINALITY AS f (name, place)
    WHERE d.fields & (1 << (place::int - 1)) <> 0;
    RAISE USING ERRCODE = 'FN003',
        CONSTRAINT = CASE d.outcome
            WHEN 'attempt' THEN 'attempt_id' WHEN 'source' THEN 'source_key' WHEN 'voided' THEN 'void' ELSE 'reward_event_id' END,
        MESSAGE = CASE d.outcome
            WHEN 'attempt' THEN format('the attempt id %s was already used with a different %s', attempt, differing)
            WHEN 'source' THEN format('the source key was already redeemed with a different %s', differing)
            WHEN 'voided' THEN format('the event %s was voided: %s', event, d.reason)
            WHEN 'spelling' THEN format('%s is another spelling of %s, which was already granted; use that id', event, d.earlier)
            ELSE format('the event id %s was already used with a different %s', event, differing) END;
END
$$;

-- A fixed search path would name another schema after a rename. So each public function finds its schema through the type
-- of its result, which follows the schema.
CREATE DOMAIN ledger_number AS bigint;

-- Raises FN001 if the resource has seen a higher token. Otherwise stores the token, and locks the fence until the commit.
CREATE FUNCTION ledger_fence(resource text, token bigint, OUT highest ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(highest), 0)).schema || ', pg_temp', true);
    PERFORM reward_check_token($1, $2, NULL), reward_receipt_text('resource', $1, 1, 1024), reward_begin(true);
    PERFORM reward_check_import();
    INSERT INTO resource_fence AS f (resource, token) VALUES (convert_to($1, 'UTF8'), $2)
    ON CONFLICT (resource) DO UPDATE SET token = greatest(f.token, excluded.token) RETURNING f.token INTO highest;
    PERFORM reward_check_token($1, $2, highest);
END
$$;

DO $do$
DECLARE
    player  text;
    attempt text;
    routine regprocedure;
    grantee text;
BEGIN
    -- Drivers that send typed parameters find their overload. Untyped parameters resolve to text.
    FOREACH player IN ARRAY '{text,bigint,uuid}'::text[] LOOP
        FOREACH attempt IN ARRAY '{text,uuid}'::text[] LOOP
            EXECUTE format($create$
CREATE FUNCTION ledger_claim(resource text, token bigint, player %s, event text, item text, amount bigint, attempt %s,
    source_key text DEFAULT NULL, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT receipt bytea, OUT reversed boolean)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$
            $create$, player, attempt);
        END LOOP;
    END LOOP;

    -- Default privileges must neither hide the internal functions nor expose the public ones.
    FOR routine, grantee IN
        SELECT DISTINCT p.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace, aclexplode(coalesce(proacl, acldefault('f', proowner))) acl
        WHERE nspname = current_schema() AND proname IN ('ledger_claim', 'ledger_fence') AND acl.grantee <> proowner
    LOOP
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', routine, grantee);
    END LOOP;
END
$do$;
GRANT EXECUTE ON FUNCTION reward_void_lock, reward_check_import, reward_begin, reward_player_canonical, reward_receipt_extras,
    reward_claim_of, reward_claim_first, reward_claim_is_new, reward_claim_decide, reward_forget_refusals, reward_claim_grant_new,
    reward_claim_many, reward_player_parse, reward_bigint, reward_event_structured,
    reward_event_respelled, reward_event_parse, reward_receipt_text, reward_check_token, reward_claim_one TO PUBLIC;
GRANT USAGE ON TYPE reward_request, reward_decision, ledger_number TO PUBLIC;
