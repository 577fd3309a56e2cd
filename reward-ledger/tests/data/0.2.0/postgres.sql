SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE DOMAIN public.ledger_number AS bigint;
CREATE TYPE public.reward_decision AS (
	outcome text,
	fields smallint,
	seen bigint,
	receipt bytea,
	earlier text,
	bound_event text,
	void_player text,
	void_event text,
	reversal_id bigint,
	at_ms bigint,
	reason text,
	raises boolean,
	answers boolean,
	binds boolean,
	redeems boolean
);
CREATE TYPE public.reward_request AS (
	resource bytea,
	token bigint,
	player_id bigint,
	player_text text,
	part smallint,
	event text COLLATE pg_catalog."C",
	event_key text COLLATE pg_catalog."C",
	item text,
	amount bigint,
	attempt text COLLATE pg_catalog."C",
	source_key text COLLATE pg_catalog."C",
	source_once boolean,
	bundle integer,
	at_ms bigint,
	receipt bytea
);
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player bigint, event text, item text, amount bigint, attempt text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player bigint, event text, item text, amount bigint, attempt uuid, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player text, event text, item text, amount bigint, attempt text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player text, event text, item text, amount bigint, attempt uuid, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player uuid, event text, item text, amount bigint, attempt text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player uuid, event text, item text, amount bigint, attempt uuid, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed FROM reward_claim_one(
        resource, token, player::text, event, item, amount, attempt::text, source_key, source_once, allow_random_look) c;
END
$$;
CREATE FUNCTION public.ledger_fence(resource text, token bigint, OUT highest public.ledger_number) RETURNS public.ledger_number
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
#variable_conflict use_column
BEGIN
    PERFORM set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(highest), 0)).schema || ', pg_temp', true);
    PERFORM reward_check_token($1, $2, NULL), reward_receipt_text('resource', $1, 1, 1024), reward_begin(true);
    PERFORM reward_check_import();
    INSERT INTO resource_fence AS f (resource, token) VALUES (convert_to($1, 'UTF8'), $2)
    ON CONFLICT (resource) DO UPDATE SET token = greatest(f.token, excluded.token) RETURNING f.token INTO highest;
    PERFORM reward_check_token($1, $2, highest);
END
$_$;
CREATE FUNCTION public.reward_begin(allow_fsync_off boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.reward_bigint(digits text) RETURNS bigint
    LANGUAGE sql IMMUTABLE
    AS $_$
    SELECT CASE WHEN digits !~ '^[+-]?[0-9]+$' THEN NULL
        WHEN digits::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN digits::bigint END
$_$;
CREATE FUNCTION public.reward_check_import() RETURNS void
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF EXISTS (SELECT FROM reward_import WHERE one AND NOT is_finished) THEN
        RAISE 'an import into this ledger was not finished' USING ERRCODE = '55000', CONSTRAINT = 'import';
    END IF;
END
$$;
CREATE FUNCTION public.reward_check_token(resource text, token bigint, seen bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF token IS NULL OR token < 1 THEN
        RAISE 'fencing token must be 1 or more, not %', token USING ERRCODE = 'FN002';
    ELSIF seen > token THEN
        RAISE 'stale fencing token % for %: % was seen', token, resource, seen
            USING ERRCODE = 'FN001', HINT = 'The lease has had a newer holder. Roll back, and do not retry under this lease.';
    END IF;
END
$$;
CREATE FUNCTION public.reward_claim_check_voids() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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
CREATE FUNCTION public.reward_claim_decide(r public.reward_request, OUT d public.reward_decision) RETURNS public.reward_decision
    LANGUAGE plpgsql STABLE
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_claim_draw(lock_key bigint, count bigint) RETURNS bigint
    LANGUAGE plpgsql
    AS $_$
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
$_$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.reward_claim (
    claim_id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL COLLATE pg_catalog."C",
    resource bytea,
    fence_token bigint,
    item text NOT NULL,
    amount bigint NOT NULL,
    attempt_id text NOT NULL,
    status text DEFAULT 'applied'::text NOT NULL,
    recorded_at_ms bigint NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    receipt bytea NOT NULL,
    event_key text COLLATE pg_catalog."C",
    is_duplicate boolean DEFAULT false NOT NULL,
    player_text text COLLATE pg_catalog."C",
    redeemed_source text COLLATE pg_catalog."C",
    CONSTRAINT reward_claim_agrees CHECK (((SUBSTRING(receipt FROM 2 FOR 8) = int8send(claim_id)) AND (SUBSTRING(receipt FROM 18 FOR 8) = int8send(player_id)) AND (SUBSTRING(receipt FROM 26 FOR 8) = int8send(amount)) AND (SUBSTRING(receipt FROM 34 FOR 8) = int8send(COALESCE(fence_token, (0)::bigint))))),
    CONSTRAINT reward_claim_amount_check CHECK ((amount > 0)),
    CONSTRAINT reward_claim_check CHECK (((resource IS NULL) = (fence_token IS NULL))),
    CONSTRAINT reward_claim_status_check CHECK ((status = 'applied'::text))
);
CREATE FUNCTION public.reward_claim_first(player bigint, canonical text) RETURNS SETOF public.reward_claim
    LANGUAGE sql STABLE
    AS $$
    SELECT * FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate LIMIT 1
$$;
CREATE FUNCTION public.reward_claim_grant_new(r public.reward_request) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.reward_claim_is_new(player bigint, event text, canonical text, attempt text) RETURNS SETOF boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT true WHERE coalesce(
        (SELECT true FROM claim_attempt WHERE attempt_id = attempt),
        (SELECT true FROM reward_claim_of(player, event)),
        (SELECT true FROM reward_claim_first(player, canonical)),
        (SELECT true FROM reward_void WHERE player_id = player AND event_key = canonical)) IS NULL
$$;
CREATE FUNCTION public.reward_claim_key(player bigint, event text, event_key text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_claim_many(requests public.reward_request[], round_ends integer[], forget_before_ms bigint, allow_fsync_off boolean) RETURNS TABLE(claim_id bigint, decision public.reward_decision)
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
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
CREATE FUNCTION public.reward_claim_of(player bigint, event text) RETURNS SETOF public.reward_claim
    LANGUAGE sql STABLE
    AS $$
    SELECT * FROM (
        SELECT * FROM reward_claim WHERE (player_id, reward_event_id) >= (player, event) AND player_id <= player
        ORDER BY player_id, reward_event_id LIMIT 1) c
    WHERE reward_event_id = event
$$;
CREATE FUNCTION public.reward_claim_one(resource text, token bigint, player text, event text, item text, amount bigint, attempt text, source_key text, source_once boolean, allow_random_look boolean, OUT outcome text, OUT claim_id bigint, OUT receipt bytea, OUT reversed boolean, OUT r public.reward_request, OUT d public.reward_decision) RETURNS record
    LANGUAGE plpgsql
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_event_parse(event text, player text, allow_random_look boolean) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_event_respelled(event text, player text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_event_structured(event text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT nullif(substr(reward_claim_key(0, upper(event COLLATE "C"), NULL), 3), upper(event COLLATE "C"))
$$;
CREATE FUNCTION public.reward_forget_refusals(before_ms bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.reward_outbox_move_heads() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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
CREATE FUNCTION public.reward_player_canonical(id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_player_parse(id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_receipt_extras(receipt bytea, OUT source_key text, OUT source_once boolean, OUT bundle integer) RETURNS record
    LANGUAGE plpgsql IMMUTABLE
    AS $$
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
CREATE FUNCTION public.reward_receipt_text(what text, value text, min_bytes integer, max_bytes integer) RETURNS bytea
    LANGUAGE plpgsql STABLE
    AS $_$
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
$_$;
CREATE FUNCTION public.reward_void_lock(subject text) RETURNS bigint
    LANGUAGE sql IMMUTABLE
    AS $$ SELECT x'7265776172650000'::bigint + (hashtext(subject COLLATE "C") & 255) $$;
CREATE TABLE public.claim_answer (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    fence_token bigint NOT NULL,
    outcome text NOT NULL,
    at_ms bigint NOT NULL,
    seen bigint,
    receipt_shown boolean,
    fields smallint,
    CONSTRAINT claim_answer_check CHECK (((outcome = 'stale'::text) = ((seen IS NOT NULL) AND (receipt_shown IS NOT NULL)))),
    CONSTRAINT claim_answer_check1 CHECK (((outcome = 'conflict'::text) = (fields IS NOT NULL))),
    CONSTRAINT claim_answer_outcome_check CHECK ((outcome = ANY (ARRAY['accepted'::text, 'stale'::text, 'conflict'::text])))
);
CREATE TABLE public.claim_attempt (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    resource bytea,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    item text NOT NULL,
    amount bigint NOT NULL
);
CREATE TABLE public.payment_attempt (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    order_id text NOT NULL COLLATE pg_catalog."C",
    status text NOT NULL,
    resource bytea NOT NULL,
    fencing_token bigint NOT NULL,
    currency text NOT NULL,
    amount bigint NOT NULL,
    started_at_ms bigint NOT NULL,
    active_key text,
    found_at_ms bigint,
    found_by_token bigint,
    found_by_reason text,
    note text,
    order_key text COLLATE pg_catalog."C",
    contradicted_at_ms bigint,
    contradicted_by_token bigint,
    contradicted_by_reason text,
    contradiction_note text,
    settled_at_ms bigint,
    settled_reason text,
    CONSTRAINT payment_attempt_active_key_check CHECK ((active_key = 'active'::text)),
    CONSTRAINT payment_attempt_amount_check CHECK ((amount > 0)),
    CONSTRAINT payment_attempt_check CHECK (((status = 'READY'::text) = (found_at_ms IS NULL))),
    CONSTRAINT payment_attempt_check1 CHECK (((found_at_ms IS NULL) = (note IS NULL))),
    CONSTRAINT payment_attempt_check2 CHECK ((num_nonnulls(found_by_token, found_by_reason) = num_nonnulls(found_at_ms))),
    CONSTRAINT payment_attempt_contradiction CHECK ((((contradicted_at_ms IS NULL) = (contradiction_note IS NULL)) AND (num_nonnulls(contradicted_by_token, contradicted_by_reason) = num_nonnulls(contradicted_at_ms)) AND ((settled_at_ms IS NULL) = (settled_reason IS NULL)) AND ((settled_at_ms IS NULL) OR (contradicted_at_ms IS NOT NULL)))),
    CONSTRAINT payment_attempt_status_check CHECK ((status = ANY (ARRAY['READY'::text, 'unknown'::text, 'approved'::text, 'failed'::text])))
);
CREATE TABLE public.resource_fence (
    resource bytea NOT NULL,
    token bigint NOT NULL,
    reset_from bigint,
    reset_at_ms bigint,
    reset_reason text,
    CONSTRAINT resource_fence_check CHECK ((num_nulls(reset_from, reset_at_ms, reset_reason) = ANY (ARRAY[0, 3]))),
    CONSTRAINT resource_fence_token_check CHECK ((token >= 0))
);
CREATE SEQUENCE public.reward_claim_number
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.reward_import (
    one boolean DEFAULT true NOT NULL,
    exported_ms bigint NOT NULL,
    is_finished boolean NOT NULL,
    CONSTRAINT reward_import_one_check CHECK (one)
);
CREATE TABLE public.reward_lane (
    lane uuid NOT NULL,
    committed bigint NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL
);
CREATE TABLE public.reward_ledger (
    id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL COLLATE pg_catalog."C",
    item text NOT NULL,
    amount bigint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    CONSTRAINT reward_ledger_amount_check CHECK ((amount <> 0))
);
CREATE TABLE public.reward_migration (
    version integer NOT NULL,
    name text NOT NULL,
    applied_at timestamp with time zone DEFAULT now() NOT NULL
);
CREATE TABLE public.reward_outbox (
    claim_id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL COLLATE pg_catalog."C",
    about bigint NOT NULL,
    part smallint NOT NULL,
    state text NOT NULL,
    due_ms bigint,
    owner text,
    since_ms bigint,
    ended_ms bigint,
    epoch bigint NOT NULL,
    tries bigint NOT NULL,
    first_sent_ms bigint,
    in_doubt boolean NOT NULL,
    note text NOT NULL,
    resend_reason text,
    CONSTRAINT reward_outbox_check CHECK (((state = ANY (ARRAY['pending'::text, 'leased'::text])) = (due_ms IS NOT NULL))),
    CONSTRAINT reward_outbox_check1 CHECK (((state = 'leased'::text) = ((owner IS NOT NULL) AND (since_ms IS NOT NULL)))),
    CONSTRAINT reward_outbox_check2 CHECK (((state = ANY (ARRAY['delivered'::text, 'dead'::text, 'discarded'::text])) = (ended_ms IS NOT NULL))),
    CONSTRAINT reward_outbox_state_check CHECK ((state = ANY (ARRAY['pending'::text, 'leased'::text, 'delivered'::text, 'dead'::text, 'discarded'::text])))
);
CREATE TABLE public.reward_outbox_head (
    player_id bigint NOT NULL,
    part smallint NOT NULL,
    claim_id bigint NOT NULL,
    due_ms bigint NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000', vacuum_index_cleanup='on', vacuum_truncate=off);
CREATE TABLE public.reward_outbox_pruned (
    first_id bigint NOT NULL,
    last_id bigint NOT NULL,
    delivered_by_ms bigint NOT NULL,
    CONSTRAINT reward_outbox_pruned_check CHECK ((first_id <= last_id))
);
CREATE TABLE public.reward_reversal (
    claim_id bigint NOT NULL,
    reversal_id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    at_ms bigint NOT NULL,
    reason text NOT NULL
);
CREATE TABLE public.reward_void (
    player_id bigint NOT NULL,
    event_key text NOT NULL COLLATE pg_catalog."C",
    player_text text NOT NULL,
    reward_event_id text NOT NULL,
    at_ms bigint NOT NULL,
    reason text NOT NULL
);
INSERT INTO public.claim_answer VALUES ('42/s34:player-42:Rank-1', 7, 'accepted', 1798580251129, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('42/pack', 7, 'accepted', 1798580251186, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle', 7, 'accepted', 1798580251222, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle#2', 7, 'accepted', 1798580251222, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('late', 6, 'stale', 1798580251360, 7, false, NULL);
INSERT INTO public.claim_answer VALUES ('43/last', 7, 'accepted', 1798580251650, NULL, NULL, NULL);
INSERT INTO public.claim_attempt VALUES ('42/s34:player-42:Rank-1', '\x6c6f636b3a3432', 42, 's34:player-42:Rank-1', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('42/pack', '\x6c6f636b3a3432', 42, 'pack', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', -9045240835379117180, 'bundle', 'gems', 5);
INSERT INTO public.claim_attempt VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle#2', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', -9045240835379117180, 'bundle#2', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('late', '\x6c6f636b3a3432', 42, 'late', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('43/last', '\x6c6f636b3a3433', 43, 'last', 'gold', 500);
INSERT INTO public.payment_attempt VALUES ('pay-1', 'order-1', 'approved', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798580251400, 'active', 1798580251449, 7, NULL, 'charge-1', 'order-1', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.payment_attempt VALUES ('pay-2', 'order-2', 'READY', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798580251473, 'active', NULL, NULL, NULL, NULL, 'order-2', 1798580251498, 6, NULL, 'charge-2', NULL, NULL);
INSERT INTO public.payment_attempt VALUES ('pay-3', 'order-3', 'unknown', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798580251521, 'active', 1798580251554, 7, NULL, 'charge-3', 'order-3', 1798580251579, 6, NULL, 'charge-3', NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3432', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a7265736574', 3, 0, 1798580251378, 'the counter was lost');
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a6f72646572', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3433', 7, NULL, NULL, NULL);
INSERT INTO public.reward_claim VALUES (1, 42, 's34:player-42:Rank-1', '\x6c6f636b3a3432', 7, 'gold', 500, '42/s34:player-42:Rank-1', 'applied', 1798580251129, '2026-12-29 21:37:31.129+00', '\x020000000000000001000001a2c3bca9f9000000000000002a00000000000001f4000000000000000700076c6f636b3a343200147333343a706c617965722d34323a52616e6b2d310004676f6c64001734322f7333343a706c617965722d34323a52616e6b2d310400056d6174636800023137', 's34:player-42:rank-1', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (2, 42, 'pack', '\x6c6f636b3a3432', 7, 'gold', 500, '42/pack', 'applied', 1798580251186, '2026-12-29 21:37:31.186+00', '\x020000000000000002000001a2c3bcaa32000000000000002a00000000000001f4000000000000000700076c6f636b3a343200047061636b0004676f6c64000734322f7061636b0200047061696405', 'pack', false, NULL, 'paid');
INSERT INTO public.reward_claim VALUES (3, -9045240835379117180, 'bundle', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', 7, 'gems', 5, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle', 'applied', 1798580251222, '2026-12-29 21:37:31.222+00', '\x020000000000000003000001a2c3bcaa568278d9624b5ec3840000000000000005000000000000000700296c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131000662756e646c65000467656d73002b35463043344137452d384134342d344330452d394135332d3044384635433942324131312f62756e646c6501002435463043344137452d384134342d344330452d394135332d30443846354339423241313102000e726566756e6465642d6c61746572030002010205', 'bundle', false, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11', 'refunded-later');
INSERT INTO public.reward_claim VALUES (4, -9045240835379117180, 'bundle#2', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', 7, 'gold', 500, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle#2', 'applied', 1798580251222, '2026-12-29 21:37:31.222+00', '\x020000000000000004000001a2c3bcaa568278d9624b5ec38400000000000001f4000000000000000700296c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131000862756e646c6523320004676f6c64002d35463043344137452d384134342d344330452d394135332d3044384635433942324131312f62756e646c65233201002435463043344137452d384134342d344330452d394135332d30443846354339423241313102000e726566756e6465642d6c61746572030002020205', 'bundle#2', false, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11', NULL);
INSERT INTO public.reward_claim VALUES (7, 43, 'last', '\x6c6f636b3a3433', 7, 'gold', 500, '43/last', 'applied', 1798580251650, '2026-12-29 21:37:31.65+00', '\x020000000000000007000001a2c3bcac02000000000000002b00000000000001f4000000000000000700076c6f636b3a343300046c6173740004676f6c64000734332f6c617374020009706169642d6c61737405', 'last', false, NULL, 'paid-last');
INSERT INTO public.reward_ledger VALUES (1, 42, 's34:player-42:Rank-1', 'gold', 500, '2026-12-29 21:37:31.129+00');
INSERT INTO public.reward_ledger VALUES (2, 42, 'pack', 'gold', 500, '2026-12-29 21:37:31.186+00');
INSERT INTO public.reward_ledger VALUES (3, -9045240835379117180, 'bundle', 'gems', 5, '2026-12-29 21:37:31.222+00');
INSERT INTO public.reward_ledger VALUES (4, -9045240835379117180, 'bundle#2', 'gold', 500, '2026-12-29 21:37:31.222+00');
INSERT INTO public.reward_ledger VALUES (5, -9045240835379117180, 'bundle', 'gems', -5, '2026-12-29 21:37:31.249+00');
INSERT INTO public.reward_ledger VALUES (6, -9045240835379117180, 'bundle#2', 'gold', -500, '2026-12-29 21:37:31.249+00');
INSERT INTO public.reward_ledger VALUES (7, 43, 'last', 'gold', 500, '2026-12-29 21:37:31.65+00');
INSERT INTO public.reward_migration VALUES (1, 'claims', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_migration VALUES (2, 'outbox heads', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_migration VALUES (3, 'canonical ids', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_migration VALUES (4, 'players and purchases', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_migration VALUES (5, 'pruned outbox', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_migration VALUES (6, 'outbox trigger schema', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_migration VALUES (7, 'claim functions', '2026-12-29 21:37:30.780869+00');
INSERT INTO public.reward_outbox VALUES (1, 42, 's34:player-42:Rank-1', 1, 9, 'pending', 1798580251129, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (2, 42, 'pack', 2, 9, 'pending', 1798580251186, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (3, -9045240835379117180, 'bundle', 3, 3, 'pending', 1798580251222, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (4, -9045240835379117180, 'bundle#2', 4, 3, 'pending', 1798580251222, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (5, -9045240835379117180, 'bundle', 3, 3, 'pending', 1798580251249, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (6, -9045240835379117180, 'bundle#2', 4, 3, 'pending', 1798580251249, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (7, 43, 'last', 7, 1, 'pending', 1798580251650, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox_head VALUES (42, 9, 1, 1798580251129);
INSERT INTO public.reward_outbox_head VALUES (-9045240835379117180, 3, 3, 1798580251222);
INSERT INTO public.reward_outbox_head VALUES (43, 1, 7, 1798580251650);
INSERT INTO public.reward_reversal VALUES (3, 5, -9045240835379117180, 'bundle', 1798580251249, 'refund');
INSERT INTO public.reward_reversal VALUES (4, 6, -9045240835379117180, 'bundle#2', 1798580251249, 'refund');
INSERT INTO public.reward_void VALUES (0, 'source_key refunded-later', '', '', 1798580251249, 'refund');
INSERT INTO public.reward_void VALUES (0, 'source_key refunded-first', '', '', 1798580251309, 'refund');
INSERT INTO public.reward_void VALUES (42, 'voided', '42', 'voided', 1798580251331, 'refund');
SELECT pg_catalog.setval('public.reward_claim_number', 7, true);
ALTER TABLE ONLY public.claim_answer
    ADD CONSTRAINT claim_answer_pkey PRIMARY KEY (attempt_id, fence_token);
ALTER TABLE ONLY public.claim_attempt
    ADD CONSTRAINT claim_attempt_pkey PRIMARY KEY (attempt_id);
ALTER TABLE ONLY public.payment_attempt
    ADD CONSTRAINT payment_attempt_one_active UNIQUE (order_id, active_key) DEFERRABLE;
ALTER TABLE ONLY public.payment_attempt
    ADD CONSTRAINT payment_attempt_pkey PRIMARY KEY (attempt_id);
ALTER TABLE ONLY public.resource_fence
    ADD CONSTRAINT resource_fence_pkey PRIMARY KEY (resource);
ALTER TABLE ONLY public.reward_claim
    ADD CONSTRAINT reward_claim_once UNIQUE (player_id, reward_event_id);
ALTER TABLE ONLY public.reward_claim
    ADD CONSTRAINT reward_claim_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_import
    ADD CONSTRAINT reward_import_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.reward_lane
    ADD CONSTRAINT reward_lane_pkey PRIMARY KEY (lane);
ALTER TABLE ONLY public.reward_ledger
    ADD CONSTRAINT reward_ledger_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.reward_migration
    ADD CONSTRAINT reward_migration_pkey PRIMARY KEY (version);
ALTER TABLE ONLY public.reward_outbox_head
    ADD CONSTRAINT reward_outbox_head_pkey PRIMARY KEY (player_id);
ALTER TABLE ONLY public.reward_outbox
    ADD CONSTRAINT reward_outbox_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_outbox_pruned
    ADD CONSTRAINT reward_outbox_pruned_pkey PRIMARY KEY (last_id);
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_reversal_id_key UNIQUE (reversal_id);
ALTER TABLE ONLY public.reward_void
    ADD CONSTRAINT reward_void_pkey PRIMARY KEY (player_id, event_key);
CREATE INDEX claim_answer_refused ON public.claim_answer USING btree (at_ms) WHERE (outcome <> 'accepted'::text);
CREATE INDEX payment_attempt_contradicted ON public.payment_attempt USING btree (attempt_id) WHERE ((contradicted_at_ms IS NOT NULL) AND (settled_at_ms IS NULL));
CREATE INDEX payment_attempt_order ON public.payment_attempt USING btree (order_id, attempt_id);
CREATE INDEX payment_attempt_order_key ON public.payment_attempt USING btree (order_key);
CREATE INDEX payment_attempt_unresolved ON public.payment_attempt USING btree (attempt_id) WHERE (status = ANY (ARRAY['READY'::text, 'unknown'::text]));
CREATE INDEX reward_claim_event ON public.reward_claim USING btree (reward_event_id, claim_id);
CREATE UNIQUE INDEX reward_claim_source ON public.reward_claim USING btree (redeemed_source) WHERE (redeemed_source IS NOT NULL);
CREATE UNIQUE INDEX reward_claim_spelled_once ON public.reward_claim USING btree (public.reward_claim_key(player_id, reward_event_id, event_key)) WHERE (NOT is_duplicate);
CREATE INDEX reward_claim_time ON public.reward_claim USING btree (recorded_at_ms, claim_id);
CREATE INDEX reward_claim_token ON public.reward_claim USING btree (resource, fence_token, claim_id);
CREATE UNIQUE INDEX reward_ledger_once ON public.reward_ledger USING btree (player_id, reward_event_id) WHERE (amount > 0);
CREATE INDEX reward_ledger_player ON public.reward_ledger USING btree (player_id, id);
CREATE UNIQUE INDEX reward_ledger_reversed_once ON public.reward_ledger USING btree (player_id, reward_event_id) WHERE (amount < 0);
CREATE INDEX reward_outbox_dead ON public.reward_outbox USING btree (claim_id) WHERE (state = 'dead'::text);
CREATE INDEX reward_outbox_head_due ON public.reward_outbox_head USING btree (part, due_ms, player_id);
CREATE INDEX reward_outbox_open ON public.reward_outbox USING btree (part, player_id, claim_id) INCLUDE (due_ms) WHERE (due_ms IS NOT NULL);
CREATE TRIGGER reward_claim_of_older_process BEFORE INSERT ON public.reward_claim FOR EACH ROW WHEN ((current_setting('reward.checks_voids'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION public.reward_claim_check_voids();
CREATE TRIGGER reward_outbox_deleted AFTER DELETE ON public.reward_outbox REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_inserted AFTER INSERT ON public.reward_outbox REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_updated AFTER UPDATE ON public.reward_outbox REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.reward_outbox_move_heads();
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_claim_id_fkey FOREIGN KEY (claim_id) REFERENCES public.reward_claim(claim_id);
