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
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player bigint, event text, item text, amount bigint, attempt uuid, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player text, event text, item text, amount bigint, attempt text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player text, event text, item text, amount bigint, attempt uuid, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player uuid, event text, item text, amount bigint, attempt text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim(resource text, token bigint, player uuid, event text, item text, amount bigint, attempt uuid, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT receipt bytea, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim_items(resource text, token bigint, player bigint, event text, items jsonb, credited boolean DEFAULT false, attempt text DEFAULT NULL::text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_items(resource, token, player::text, event, items, attempt,
        source_key, source_once, allow_random_look, credited);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim_items(resource text, token bigint, player text, event text, items jsonb, credited boolean DEFAULT false, attempt text DEFAULT NULL::text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_items(resource, token, player::text, event, items, attempt,
        source_key, source_once, allow_random_look, credited);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_claim_items(resource text, token bigint, player uuid, event text, items jsonb, credited boolean DEFAULT false, attempt text DEFAULT NULL::text, source_key text DEFAULT NULL::text, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false, OUT outcome text, OUT claim_id public.ledger_number, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    claim  record := reward_claim_items(resource, token, player::text, event, items, attempt,
        source_key, source_once, allow_random_look, credited);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    reversed := claim.reversed;
END
$$;
CREATE FUNCTION public.ledger_fence(resource text, token bigint, OUT highest public.ledger_number) RETURNS public.ledger_number
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(highest), 0)).schema || ', pg_temp', true);
BEGIN
    highest := reward_fence_enter(resource, token);
    unused := reward_check_token(resource, token, highest);
END
$$;
CREATE FUNCTION public.ledger_mark_credited(ids bigint[], OUT marked public.ledger_number) RETURNS public.ledger_number
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(marked), 0)).schema || ', pg_temp', true);
BEGIN
    marked := reward_outbox_mark_credited(ids);
END
$$;
CREATE FUNCTION public.ledger_payment_report(resource text, token bigint, attempt text, result text, note text DEFAULT ''::text, OUT outcome text, OUT status text, OUT changed boolean, OUT contradicted boolean, OUT started_at_ms public.ledger_number) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT s.outcome, lower((p).status COLLATE "C"), s.changed, reward_payment_is_contradicted(p), (p).started_at_ms
    INTO outcome, status, changed, contradicted, started_at_ms
    FROM reward_payment_report(resource, token, attempt::text, result, note) s;
END
$$;
CREATE FUNCTION public.ledger_payment_report(resource text, token bigint, attempt uuid, result text, note text DEFAULT ''::text, OUT outcome text, OUT status text, OUT changed boolean, OUT contradicted boolean, OUT started_at_ms public.ledger_number) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT s.outcome, lower((p).status COLLATE "C"), s.changed, reward_payment_is_contradicted(p), (p).started_at_ms
    INTO outcome, status, changed, contradicted, started_at_ms
    FROM reward_payment_report(resource, token, attempt::text, result, note) s;
END
$$;
CREATE FUNCTION public.ledger_payment_start(resource text, token bigint, order_id bigint, currency text, amount bigint, attempt text DEFAULT NULL::text, OUT outcome text, OUT attempt_id text, OUT status text, OUT note text, OUT contradicted boolean, OUT stale_approval text, OUT started_at_ms public.ledger_number) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT s.outcome, (p).attempt_id, lower((p).status COLLATE "C"), (p).note, reward_payment_is_contradicted(p),
        CASE WHEN (p).status IN ('READY', 'unknown') THEN (p).contradiction_note END, (p).started_at_ms
    INTO outcome, attempt_id, status, note, contradicted, stale_approval, started_at_ms
    FROM reward_payment_start(resource, token, order_id::text, currency, amount, attempt) s;
END
$$;
CREATE FUNCTION public.ledger_payment_start(resource text, token bigint, order_id text, currency text, amount bigint, attempt text DEFAULT NULL::text, OUT outcome text, OUT attempt_id text, OUT status text, OUT note text, OUT contradicted boolean, OUT stale_approval text, OUT started_at_ms public.ledger_number) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT s.outcome, (p).attempt_id, lower((p).status COLLATE "C"), (p).note, reward_payment_is_contradicted(p),
        CASE WHEN (p).status IN ('READY', 'unknown') THEN (p).contradiction_note END, (p).started_at_ms
    INTO outcome, attempt_id, status, note, contradicted, stale_approval, started_at_ms
    FROM reward_payment_start(resource, token, order_id::text, currency, amount, attempt) s;
END
$$;
CREATE FUNCTION public.ledger_payment_start(resource text, token bigint, order_id uuid, currency text, amount bigint, attempt text DEFAULT NULL::text, OUT outcome text, OUT attempt_id text, OUT status text, OUT note text, OUT contradicted boolean, OUT stale_approval text, OUT started_at_ms public.ledger_number) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT s.outcome, (p).attempt_id, lower((p).status COLLATE "C"), (p).note, reward_payment_is_contradicted(p),
        CASE WHEN (p).status IN ('READY', 'unknown') THEN (p).contradiction_note END, (p).started_at_ms
    INTO outcome, attempt_id, status, note, contradicted, stale_approval, started_at_ms
    FROM reward_payment_start(resource, token, order_id::text, currency, amount, attempt) s;
END
$$;
CREATE FUNCTION public.ledger_take_deliveries(max_rows integer DEFAULT 100) RETURNS TABLE(id public.ledger_number, player_id text, event_id text, item text, amount bigint)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    ids    bigint[] := ARRAY(SELECT reward_outbox_take(max_rows));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;
CREATE FUNCTION public.ledger_take_over(resource text, token bigint, wait interval DEFAULT '00:00:05'::interval, allow_stale boolean DEFAULT false, OUT highest public.ledger_number) RETURNS public.ledger_number
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '500ms'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(highest), 0)).schema || ', pg_temp', true);
    began  timestamptz := clock_timestamp();
    -- Players may choose a part of a resource's name, so the hash is a cryptographic one.
    hash   bigint := ('x' || encode(sha256(int8send(reward_ledger_lock()) || convert_to(resource, 'UTF8')), 'hex'))::bit(64)::bigint;
    waited boolean := false;
BEGIN
    unused := pg_advisory_xact_lock_shared((hash >> 32)::integer, (token >> 32)::integer);
    unused := pg_advisory_xact_lock_shared(hash::bit(32)::integer, token::bit(32)::integer);
    LOOP
        BEGIN
            IF waited THEN
                PERFORM reward_end_earlier_holders(resource, token, hash);
            END IF;
            highest := ledger_fence(resource, token);
            RETURN;
        EXCEPTION
            WHEN SQLSTATE 'FN001' THEN
                IF allow_stale THEN
                    RETURN;
                END IF;
                RAISE;
            WHEN lock_not_available THEN
                EXIT WHEN waited AND (clock_timestamp() < began + wait) IS NOT true;
                waited := true;
        END;
    END LOOP;
    RAISE 'the fence of % is still locked: by a transaction with the same token, one that did not call ledger_take_over, '
        'or a migration; retry, or end that transaction', resource USING ERRCODE = 'FN007';
END
$$;
CREATE FUNCTION public.ledger_unresolved_payments(older_than interval DEFAULT '00:05:00'::interval) RETURNS TABLE(attempt_id text, order_id text, resource text, currency text, amount bigint, status text, started_at_ms public.ledger_number)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
    before bigint := reward_now_ms() - 1000 * date_part('epoch', older_than);
BEGIN
    IF older_than IS NULL THEN
        RAISE 'older_than must not be null' USING ERRCODE = '23514';
    END IF;
    FOR attempt_id, order_id, resource, currency, amount, status, started_at_ms IN
        SELECT p.attempt_id, p.order_id, p.resource, p.currency, p.amount, lower(p.status COLLATE "C"), p.started_at_ms
        FROM payment_attempt p WHERE p.status IN ('READY', 'unknown') AND p.started_at_ms <= before
        ORDER BY p.started_at_ms, p.attempt_id
    LOOP
        BEGIN
            resource := convert_from(resource::bytea, 'UTF8');
        EXCEPTION WHEN data_exception THEN
            -- The library accepts lease names that are not text.
            resource := NULL;
        END;
        RETURN NEXT;
    END LOOP;
END
$$;
CREATE FUNCTION public.ledger_void(player bigint, event text, reason text, credited boolean DEFAULT false) RETURNS TABLE(id public.ledger_number, player_id text, event_id text, item text, amount bigint)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    ids    bigint[] := ARRAY(SELECT reward_void_event(player::text, event, reason, credited));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;
CREATE FUNCTION public.ledger_void(player text, event text, reason text, credited boolean DEFAULT false) RETURNS TABLE(id public.ledger_number, player_id text, event_id text, item text, amount bigint)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    ids    bigint[] := ARRAY(SELECT reward_void_event(player::text, event, reason, credited));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;
CREATE FUNCTION public.ledger_void(player uuid, event text, reason text, credited boolean DEFAULT false) RETURNS TABLE(id public.ledger_number, player_id text, event_id text, item text, amount bigint)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    ids    bigint[] := ARRAY(SELECT reward_void_event(player::text, event, reason, credited));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;
CREATE FUNCTION public.ledger_void_source(source_key text, reason text, credited boolean DEFAULT false) RETURNS TABLE(id public.ledger_number, player_id text, event_id text, item text, amount bigint)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    ids    bigint[] := ARRAY(SELECT reward_void_source(source_key, reason, credited));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;
CREATE FUNCTION public.reward_answer(d public.reward_decision) RETURNS TABLE(outcome text, seen bigint, receipt_shown boolean, fields smallint)
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE WHEN d.outcome IN ('applied', 'replayed') THEN 'accepted' ELSE d.outcome END, d.seen,
        CASE d.outcome WHEN 'stale' THEN d.receipt IS NOT NULL END, CASE d.outcome WHEN 'conflict' THEN d.fields END
    WHERE d.answers
$$;
CREATE FUNCTION public.reward_answer_is_valid(outcome text, seen bigint, receipt_shown boolean, fields smallint) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    AS $$
BEGIN
    RETURN outcome IN ('accepted', 'stale', 'conflict') AND (outcome = 'conflict') = (fields IS NOT NULL)
        AND (outcome = 'stale') = (seen IS NOT NULL AND receipt_shown IS NOT NULL);
END
$$;
CREATE FUNCTION public.reward_begin(allow_fsync_off boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    unused pg_catalog.text;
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
    unused := pg_advisory_xact_lock_shared(reward_ledger_lock());
    unused := set_config('reward.checks_voids', 'on', true);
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
CREATE FUNCTION public.reward_check_numbering() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM (SELECT reward_check_import() FROM reward_import WHERE one AND NOT is_finished),
        reward_check_sequence((SELECT id FROM reward_ledger ORDER BY id DESC LIMIT 1));
END
$$;
CREATE FUNCTION public.reward_check_order_keys() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF EXISTS (SELECT FROM payment_attempt WHERE order_key IS NULL) THEN
        RAISE 'some payment attempts were written by version 0.1.0; stop its services, and run reward-ledger migrate'
            USING ERRCODE = '55000', CONSTRAINT = 'order_key';
    END IF;
END
$$;
CREATE FUNCTION public.reward_check_sequence(highest bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF highest > coalesce(pg_sequence_last_value('reward_claim_number'), 0) THEN
        -- That function returns null after setval(.., false).
        IF highest > (SELECT last_value - (NOT is_called)::int FROM reward_claim_number) THEN
            RAISE 'the claim sequence is behind the highest claim id %; as its owner, run: SELECT setval(%, %);',
                highest, quote_literal((pg_identify_object('pg_class'::regclass, 'reward_claim_number'::regclass, 0)).identity), highest
                USING ERRCODE = '55000', CONSTRAINT = 'sequence';
        END IF;
    END IF;
END
$$;
CREATE FUNCTION public.reward_check_source_key(source_key text) RETURNS void
    LANGUAGE plpgsql
    AS $_$
BEGIN
    IF (octet_length(source_key) <= 512 AND source_key ~ '^[!-~]+$') IS NOT true THEN
        RAISE 'the source key must be 1 to 512 visible ASCII characters' USING ERRCODE = '23514';
    END IF;
END
$_$;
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
    PERFORM reward_lock_subject((reward_receipt_extras(NEW.receipt)).source_key), reward_lock_subject(NEW.player_id::text);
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
    redeemed_source text COLLATE pg_catalog."C"
);
CREATE FUNCTION public.reward_claim_first(player bigint, canonical text) RETURNS SETOF public.reward_claim
    LANGUAGE sql STABLE
    AS $$
    SELECT * FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate LIMIT 1
$$;
CREATE FUNCTION public.reward_claim_grant_new(r public.reward_request) RETURNS bigint
    LANGUAGE sql
    AS $$ SELECT NULL::bigint $$;
CREATE FUNCTION public.reward_claim_is_new(player bigint, event text, canonical text, attempt text) RETURNS SETOF boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT true WHERE coalesce(
        (SELECT true FROM claim_attempt WHERE attempt_id = attempt),
        (SELECT true FROM reward_claim_of(player, event)),
        (SELECT true FROM reward_claim_first(player, canonical)),
        (SELECT true FROM reward_void WHERE player_id = player AND event_key = canonical)) IS NULL
$$;
CREATE FUNCTION public.reward_claim_is_valid(claim_id bigint, player_id bigint, amount bigint, resource bytea, fence_token bigint, status text, receipt bytea) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    AS $$
BEGIN
    RETURN amount > 0 AND status = 'applied' AND (resource IS NULL) = (fence_token IS NULL)
        AND substr(receipt, 2, 8) = int8send(claim_id)
        AND substr(receipt, 18, 24) = int8send(player_id) || int8send(amount) || int8send(coalesce(fence_token, 0));
END
$$;
CREATE FUNCTION public.reward_claim_item(resource text, token bigint, player text, event text, item text, amount bigint, attempt text, source_key text, source_once boolean, allow_random_look boolean, bundle integer, credited boolean, OUT outcome text, OUT claim_id bigint, OUT receipt bytea, OUT reversed boolean, OUT r public.reward_request, OUT d public.reward_decision) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
    unused pg_catalog.text := reward_check_token(resource, token, NULL);
    parsed pg_catalog.record := reward_player(player);
    result pg_catalog.record;
BEGIN
    IF amount IS NULL OR amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', amount USING ERRCODE = '23514';
    ELSIF source_key IS NOT NULL THEN
        unused := reward_check_source_key(source_key);
    ELSIF source_once THEN
        RAISE 'source_once requires a source key' USING ERRCODE = '23514';
    END IF;
    r := ROW(convert_to(resource, 'UTF8'), token, parsed.key, nullif(player, parsed.key::text), NULL,
        event, reward_event_key(event, parsed.canonical, allow_random_look), item, amount, attempt,
        source_key, source_once IS true, bundle, reward_now_ms(), NULL)::reward_request;
    r.receipt := reward_receipt(r, resource);
    unused := reward_begin(true);
    unused := reward_check_numbering();
    result := reward_claim_record(r, credited);
    d := result.d;
    outcome := d.outcome;
    reversed := d.reversal_id IS NOT NULL;
    IF outcome = 'applied' THEN
        claim_id := result.id;
        receipt := overlay(r.receipt PLACING int8send(claim_id) FROM 2);
    ELSIF outcome = 'replayed' THEN
        receipt := d.receipt;
        claim_id := ('x' || encode(substr(receipt, 2, 8), 'hex'))::bit(64)::bigint;
        unused := reward_warn_of_second_evaluation(claim_id);
    ELSE
        PERFORM reward_claim_refuse(resource, token, event, attempt, d);
    END IF;
END
$$;
CREATE FUNCTION public.reward_claim_items(resource text, token bigint, player text, event text, items jsonb, attempt text, source_key text, source_once boolean, allow_random_look boolean, credited boolean, OUT outcome text, OUT claim_id bigint, OUT reversed boolean) RETURNS record
    LANGUAGE plpgsql
    AS $_$
DECLARE
    names  pg_catalog.jsonb;
    item   pg_catalog.text;
    size   integer;
    amount bigint;
    suffix pg_catalog.text := '';
    claim  pg_catalog.record;
BEGIN
    names := jsonb_path_query_array(items, 'strict $.keyvalue().key', silent => true);
    size := jsonb_array_length(names);
    IF size IS NULL OR size NOT BETWEEN 1 AND 32 THEN
        RAISE 'items must be a JSON object with 1 to 32 entries, such as {"gold": 500}' USING ERRCODE = '23514';
    ELSIF size > 1 THEN
        SELECT jsonb_agg(name ORDER BY convert_to(name, 'UTF8')) INTO names FROM jsonb_object_keys(items) name;
    END IF;
    -- Generated ids rise, so that they are added at the end of their indexes.
    attempt := coalesce(attempt, concat('sql-', encode(timestamptz_send(clock_timestamp()), 'hex'), '-', pg_backend_pid()));
    FOR place IN 1 .. size LOOP
        item := names ->> (place - 1);
        amount := reward_bigint(items ->> item);
        IF amount IS NULL THEN
            RAISE 'the amount of % must be a 64-bit integer', quote_literal(left(item, 128)) USING ERRCODE = '23514';
        ELSIF place > 1 THEN
            suffix := '#' || place::text;
        END IF;
        claim := reward_claim_item(resource, token, player, event || suffix, item, amount, attempt || suffix,
            source_key, source_once, allow_random_look, CASE WHEN size > 1 THEN 256 * place + size END, credited);
        outcome := coalesce(outcome, claim.outcome);
        claim_id := coalesce(claim_id, claim.claim_id);
        reversed := reversed IS true OR claim.reversed;
    END LOOP;
END
$_$;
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
    PERFORM reward_begin(allow_fsync_off), reward_check_numbering();
    PERFORM reward_forget_refusals(forget_before_ms) FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < forget_before_ms LIMIT 1;
    IF cardinality(requests) = 1 THEN
        RETURN QUERY SELECT * FROM reward_claim_record(requests[1], false);
        RETURN;
    END IF;
    -- Locks the fences in order. A new one gets the token of the first round at once, which saves its update.
    WITH inserted AS (
        INSERT INTO resource_fence (resource, token)
        SELECT r.resource, max(CASE WHEN r.ordinality <= round_ends[1] THEN r.token ELSE 0 END)
        FROM unnest(requests) WITH ORDINALITY r WHERE r.resource IS NOT NULL GROUP BY r.resource ORDER BY r.resource
        ON CONFLICT (resource) DO UPDATE SET token = 0 WHERE false
        RETURNING resource
    )
    SELECT array_agg(resource) INTO created FROM inserted;
    -- As reward_lock_subject, in order. Any row lock also makes the commit wait for a synchronous standby, which a replay must do.
    INSERT INTO reward_subject_lock
    SELECT reward_subject_hash(subject) FROM unnest(requests) r,
        LATERAL (VALUES (1, r.source_key), (2, r.player_id::text)) AS s (turn, subject)
    WHERE subject IS NOT NULL GROUP BY 1 ORDER BY min(turn), 1
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
    -- A known attempt is locked so that it is not forgotten meanwhile.
    PERFORM (SELECT true FROM claim_attempt a WHERE a.attempt_id = r.attempt FOR KEY SHARE) FROM unnest(requests) r;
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
            INSERT INTO claim_answer (attempt_id, fence_token, at_ms, outcome, seen, receipt_shown, fields)
            SELECT attempt, token, at_ms, a.* FROM numbered, reward_answer(d) a
        ), attempts AS (
            INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
            SELECT attempt, resource, player_id, event, item, amount FROM numbered WHERE (d).answers AND (d).binds
        ), claims AS (
            INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
                recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
            SELECT id, player_id, event, resource, nullif(token, 0), item, amount, attempt, at_ms,
                timestamptz 'epoch' + at_ms * interval '1 millisecond', overlay(receipt PLACING int8send(id) FROM 2),
                event_key, player_text, CASE WHEN (d).redeems THEN source_key END
            FROM numbered WHERE id IS NOT NULL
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
    AS $$
BEGIN
    SELECT c.outcome, c.claim_id, c.receipt, c.reversed INTO outcome, claim_id, receipt, reversed
    FROM reward_claim_item(resource, token, player, event, item, amount, attempt, source_key, source_once, allow_random_look, NULL, false) c;
END
$$;
CREATE FUNCTION public.reward_claim_record(r public.reward_request, credited boolean, OUT id bigint, OUT d public.reward_decision) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
    unused  pg_catalog.text;
    highest bigint;
    granted boolean;
    at      pg_catalog.timestamptz;
BEGIN
    SELECT (SELECT token FROM resource_fence WHERE resource = r.resource FOR NO KEY UPDATE),
        (SELECT true FROM reward_claim_of(r.player_id, r.event)) INTO highest, granted;
    IF highest IS NULL AND r.resource IS NOT NULL THEN
        highest := reward_fence_raise(r.resource, 0);
    END IF;
    -- A replay does not wait for the player's other claims.
    IF granted IS NULL THEN
        unused := reward_lock_subject(r.source_key);
        unused := reward_lock_subject(r.player_id::text);
    END IF;
    IF r.source_key IS NULL AND r.token >= highest THEN
        SELECT 'applied', true, true, true INTO d.outcome, d.raises, d.answers, d.binds
        FROM reward_claim_is_new(r.player_id, r.event, r.event_key, r.attempt);
    END IF;
    LOOP
        IF d.outcome IS NULL THEN
            -- A known attempt is locked so that it is not forgotten meanwhile.
            PERFORM FROM claim_attempt WHERE attempt_id = r.attempt FOR KEY SHARE;
            d := reward_claim_decide(r);
        END IF;
        EXIT WHEN (d.answers AND d.binds) IS NOT true;
        INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
        VALUES (r.attempt, r.resource, r.player_id, r.event, r.item, r.amount) ON CONFLICT (attempt_id) DO NOTHING;
        EXIT WHEN FOUND;
        -- A claim for another player has taken the attempt id meanwhile.
        d.outcome := NULL;
    END LOOP;
    IF d.raises AND r.token > highest THEN
        UPDATE resource_fence SET token = r.token WHERE resource = r.resource;
    END IF;
    IF d.outcome <> 'applied' THEN
        INSERT INTO claim_answer (attempt_id, fence_token, at_ms, outcome, seen, receipt_shown, fields)
        SELECT r.attempt, r.token, r.at_ms, a.* FROM reward_answer(d) a;
        RETURN;
    END IF;
    id := nextval('reward_claim_number');
    at := timestamptz 'epoch' + r.at_ms * interval '1 millisecond';
    INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms) VALUES (r.attempt, r.token, 'accepted', r.at_ms);
    INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
        recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
    VALUES (id, r.player_id, r.event, r.resource, nullif(r.token, 0), r.item, r.amount, r.attempt, r.at_ms, at,
        overlay(r.receipt PLACING int8send(id) FROM 2), r.event_key, r.player_text, CASE WHEN d.redeems THEN r.source_key END);
    INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
    VALUES (id, r.player_id, r.event, r.item, r.amount, at);
    unused := reward_outbox_add(id, id, r.player_id, r.event, r.at_ms, credited);
END
$$;
CREATE FUNCTION public.reward_claim_refuse(resource text, token bigint, event text, attempt text, d public.reward_decision) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    differing pg_catalog.text;
BEGIN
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
CREATE FUNCTION public.reward_claims_of_source(source_key text) RETURNS SETOF bigint
    LANGUAGE sql STABLE
    AS $$
    SELECT c.claim_id FROM (
        SELECT claim_id, receipt FROM reward_claim
        WHERE player_id = (SELECT player_id FROM reward_claim WHERE redeemed_source = source_key)
            AND position(convert_to(source_key, 'UTF8') IN receipt) > 0 OFFSET 0
    ) c WHERE (reward_receipt_extras(c.receipt)).source_key = source_key ORDER BY 1
$$;
CREATE FUNCTION public.reward_end_earlier_holders(resource text, token bigint, hash bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    other pg_catalog.record;
BEGIN
    FOR other IN SELECT * FROM reward_marked_transactions(hash) ORDER BY lowest DESC LOOP
        PERFORM reward_check_token(resource, token, other.lowest);
        CONTINUE WHEN other.highest >= token;
        BEGIN
            -- Ending one session can let the next one finish, so its mark is read again.
            PERFORM pg_terminate_backend(pid) FROM reward_marked_transactions(hash) WHERE pid = other.pid AND highest < token;
        EXCEPTION WHEN insufficient_privilege THEN
            RAISE 'process % holds the fence of % under the stale token %, and role % may not end it; '
                'run all workers as one role that is not a superuser, or run: GRANT pg_signal_backend TO %;',
                other.pid, resource, other.highest, current_user, quote_ident(current_user)
                USING ERRCODE = 'FN007', DETAIL = SQLERRM;
        END;
        RAISE LOG 'token % took over % from token % in process %', token, quote_literal(resource), other.highest, other.pid;
    END LOOP;
END
$$;
CREATE FUNCTION public.reward_entries(ids bigint[]) RETURNS TABLE(id public.ledger_number, player_id text, event_id text, item text, amount bigint)
    LANGUAGE sql STABLE
    AS $$
    SELECT l.id::ledger_number, coalesce(c.player_text, c.player_id::text), l.reward_event_id, l.item, l.amount
    FROM reward_ledger l, reward_claim_of(l.player_id, l.reward_event_id) c WHERE l.id = ANY (ids) ORDER BY l.id
$$;
CREATE FUNCTION public.reward_event_key(event text, player text, allow_random_look boolean) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    AS $_$
DECLARE
    rest pg_catalog.text := replace(event, ':player-' || player || ':', ':');
BEGIN
    IF octet_length(event) <= 256 AND rest ~ '^[a-z0-9_.-]+(?::[a-z0-9_.-]+)*$' AND rest !~ 'player-|:v[0-9]|[a-z0-9]{12}'
        AND player !~ '^0[0-9a-f]*$|:' THEN
        RETURN event;
    END IF;
    RETURN reward_event_parse(event, player, allow_random_look);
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
CREATE FUNCTION public.reward_fence_enter(resource text, token bigint) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    unused pg_catalog.text := reward_check_token(resource, token, NULL);
    name   pg_catalog.bytea := substr(reward_receipt_text('resource', resource, 1, 1024), 3);
BEGIN
    unused := reward_begin(true);
    unused := reward_check_import();
    RETURN reward_fence_raise(name, token);
END
$$;
CREATE FUNCTION public.reward_fence_raise(resource bytea, token bigint) RETURNS bigint
    LANGUAGE plpgsql
    AS $_$
#variable_conflict use_column
BEGIN
    INSERT INTO resource_fence AS f (resource, token) VALUES ($1, $2)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    IF FOUND THEN
        RETURN $2;
    END IF;
    RETURN (SELECT f.token FROM resource_fence f WHERE f.resource = $1);
END
$_$;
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
CREATE FUNCTION public.reward_identity(OUT identity jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
BEGIN
    SELECT jsonb_build_object('database', oid, 'table', 'reward_outbox'::regclass::oid) INTO identity
    FROM pg_database WHERE datname = current_database();
    identity := identity || jsonb_build_object('system', (pg_control_system()).system_identifier);
    -- The control file shows a new timeline only after the next checkpoint.
    identity := identity || jsonb_build_object('timeline', left(pg_walfile_name(pg_current_wal_lsn()), 8));
EXCEPTION WHEN insufficient_privilege OR feature_not_supported OR object_not_in_prerequisite_state THEN
    RETURN;
END
$$;
CREATE FUNCTION public.reward_ledger_lock() RETURNS bigint
    LANGUAGE sql STABLE
    AS $$ SELECT x'7265776c00000000'::bigint + 'reward_migration'::regclass::oid::bigint $$;
CREATE FUNCTION public.reward_lock_order(key text) RETURNS void
    LANGUAGE sql
    AS $$ SELECT pg_advisory_xact_lock(x'72657764'::int, hashtext(key COLLATE "C")) $$;
CREATE FUNCTION public.reward_lock_subject(subject text) RETURNS void
    LANGUAGE plpgsql STRICT
    AS $$
BEGIN
    INSERT INTO reward_subject_lock VALUES (reward_subject_hash(subject)) ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
END
$$;
CREATE FUNCTION public.reward_marked_transactions(hash bigint) RETURNS TABLE(pid integer, lowest bigint, highest bigint)
    LANGUAGE sql
    AS $$
    WITH half AS MATERIALIZED (
        SELECT l.pid, l.virtualtransaction, l.classid::bigint AS hash_half, l.objid::bigint AS token_half FROM pg_locks l
        WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.mode = 'ShareLock' AND l.pid <> pg_backend_pid()
            AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    )
    SELECT pid, min(high.token_half << 32 | low.token_half), max(high.token_half << 32 | low.token_half)
    FROM half high JOIN half low USING (pid, virtualtransaction)
    WHERE high.hash_half = (hash >> 32) & 4294967295 AND low.hash_half = hash & 4294967295
    GROUP BY pid
$$;
CREATE FUNCTION public.reward_next_attempt_id(key text) RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT encode(substr(sha256(timestamptz_send(installed) || int8send(attempts) || convert_to(key, 'UTF8')), 1, 16), 'hex')::uuid::text
    FROM (SELECT min(applied_at) FROM reward_migration) AS ledger (installed),
        (SELECT count(*) FROM payment_attempt WHERE order_key = key) AS earlier (attempts)
$$;
CREATE FUNCTION public.reward_note(note text) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
    -- Works on bytes, so that the result is the same in a SQL_ASCII database.
    hex  pg_catalog.text := regexp_replace(encode(convert_to(coalesce(note, ''), 'UTF8'), 'hex')::varchar(1040), '(..)', E' \\1', 'g');
    kept pg_catalog.bytea := decode(regexp_replace(hex, ' ([01].|7f|c2 [89].)', ' 20', 'g') || '00', 'hex');
    size integer := least(256, length(kept) - 1);
BEGIN
    WHILE get_byte(kept, size) BETWEEN 128 AND 191 LOOP
        size := size - 1;
    END LOOP;
    RETURN convert_from(substr(kept, 1, size), 'UTF8');
END
$$;
CREATE FUNCTION public.reward_now_ms() RETURNS bigint
    LANGUAGE sql
    AS $$ SELECT floor(date_part('epoch', clock_timestamp()) * 1000)::bigint $$;
CREATE FUNCTION public.reward_order_key(id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    AS $_$
DECLARE
    word pg_catalog.text;
BEGIN
    id := btrim(regexp_replace(id, ' +', ' ', 'g'));
    IF right(id, 36) ~ '^[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' THEN
        id := left(id, -36) || lower(right(id, 36) COLLATE "C");
    END IF;
    word := coalesce(substring(id FROM '^[A-Za-z]+[^A-Za-z0-9]'), '');
    RETURN lower(word COLLATE "C") || substr(id, length(word) + 1);
END
$_$;
CREATE FUNCTION public.reward_outbox_add(id bigint, about bigint, player bigint, event text, at_ms bigint, credited boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF credited THEN
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, ended_ms, epoch, tries, in_doubt, note)
        VALUES (id, player, event, about, reward_partition(player), 'delivered', at_ms, 0, 0, false, 'credited');
    ELSE
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
        VALUES (id, player, event, about, reward_partition(player), 'pending', at_ms, 0, 0, false, '');
    END IF;
END
$$;
CREATE FUNCTION public.reward_outbox_is_valid(state text, due_ms bigint, owner text, since_ms bigint, ended_ms bigint) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    AS $$
BEGIN
    IF state IN ('pending', 'leased') THEN
        RETURN due_ms IS NOT NULL AND ended_ms IS NULL AND (state = 'leased') = (owner IS NOT NULL AND since_ms IS NOT NULL);
    END IF;
    RETURN state IN ('delivered', 'dead', 'discarded') AND due_ms IS NULL AND ended_ms IS NOT NULL
        AND (owner IS NULL OR since_ms IS NULL);
END
$$;
CREATE FUNCTION public.reward_outbox_mark_credited(ids bigint[], OUT marked bigint) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM reward_begin(true), reward_check_import();
    PERFORM FROM reward_outbox_head WHERE player_id = ANY (ARRAY(SELECT player_id FROM reward_outbox WHERE claim_id = ANY (ids)))
    ORDER BY player_id FOR UPDATE;
    UPDATE reward_outbox SET state = 'delivered', note = 'credited', in_doubt = false, ended_ms = reward_now_ms(), due_ms = NULL
    WHERE claim_id = ANY (ids) AND state IN ('pending', 'dead');
    GET DIAGNOSTICS marked = ROW_COUNT;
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
CREATE FUNCTION public.reward_outbox_state(id bigint) RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT coalesce(
        (SELECT state FROM reward_outbox WHERE claim_id = id),
        (SELECT CASE WHEN first_id <= id THEN 'delivered' END FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1),
        'discarded')
$$;
CREATE FUNCTION public.reward_outbox_take(max_rows integer) RETURNS SETOF bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    now_ms      bigint := reward_now_ms();
    turn        integer := 0;
    busy        bigint[] := '{}';
    next        pg_catalog.record;
    grant_state pg_catalog.text;
    problem     pg_catalog.text;
BEGIN
    IF max_rows IS NULL OR max_rows NOT BETWEEN 1 AND 1000 THEN
        RAISE 'max_rows must be 1 to 1000, not %', max_rows USING ERRCODE = '23514';
    END IF;
    -- The caller is about to lock the wallets of many players, and must not keep them while it waits for a paused worker.
    IF current_setting('lock_timeout') = '0' THEN
        SET LOCAL lock_timeout = '250ms';
    END IF;
    PERFORM reward_begin(true), reward_check_import();
    WHILE turn < max_rows LOOP
        -- Each turn starts at another partition.
        SELECT h.* INTO next FROM generate_series(now_ms + turn, now_ms + turn + 15) p, LATERAL (
            SELECT claim_id, player_id FROM reward_outbox_head
            WHERE part = (p % 16)::smallint AND due_ms <= now_ms AND player_id <> ALL (busy)
            ORDER BY due_ms LIMIT 1 FOR UPDATE SKIP LOCKED) h LIMIT 1;
        EXIT WHEN NOT FOUND;
        IF NOT reward_try_lock_subject(next.player_id::text) THEN
            busy := busy || next.player_id;
            CONTINUE;
        END IF;
        turn := turn + 1;
        SELECT * INTO STRICT next FROM reward_outbox WHERE claim_id = next.claim_id AND due_ms IS NOT NULL;
        grant_state := CASE WHEN next.about <> next.claim_id THEN reward_outbox_state(next.about) END;
        problem := CASE
            -- A retry with a reason clears first_sent_ms.
            WHEN next.state = 'leased' OR (next.in_doubt AND next.first_sent_ms IS NOT NULL)
                THEN 'held: it may have been applied already; retry it with a reason, or discard it'
            WHEN grant_state <> 'delivered' AND (grant_state <> 'discarded' OR next.resend_reason IS NULL)
                THEN 'held: the grant was not delivered; resolve the grant, then retry or discard this reversal' END;
        UPDATE reward_outbox
        SET state = CASE WHEN problem IS NULL THEN 'delivered' ELSE 'dead' END, note = coalesce(problem, 'credited'),
            in_doubt = problem IS NOT NULL AND (in_doubt OR state = 'leased'), first_sent_ms = coalesce(first_sent_ms, since_ms),
            ended_ms = now_ms, due_ms = NULL, owner = NULL, since_ms = NULL
        WHERE claim_id = next.claim_id;
        IF problem IS NULL THEN
            RETURN NEXT next.claim_id;
        END IF;
    END LOOP;
END
$$;
CREATE FUNCTION public.reward_partition(player bigint) RETURNS smallint
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT (mod((player & x'000fffffffffffff'::bigint) * 11400714819323198485, 4503599627370496)::bigint >> 48)::smallint
$$;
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
CREATE FUNCTION public.reward_payment_is_contradicted(p public.payment_attempt) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT p.status IN ('approved', 'failed') AND p.contradicted_at_ms IS NOT NULL AND p.settled_at_ms IS NULL
$$;
CREATE FUNCTION public.reward_payment_report(name text, token bigint, attempt text, result text, message text, OUT outcome text, OUT changed boolean, OUT p public.payment_attempt) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
    seen bigint;
BEGIN
    IF result IS NULL OR result NOT IN ('approved', 'failed', 'unknown') THEN
        RAISE 'the result must be approved, failed or unknown, not %', quote_nullable(left(result, 80)) USING ERRCODE = '23514';
    END IF;
    PERFORM reward_check_token(name, token, NULL), reward_begin(true), reward_check_import(), reward_check_order_keys();
    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt AND resource = convert_to(name, 'UTF8');
    IF NOT FOUND THEN
        RAISE 'no payment attempt % was started under %', left(attempt, 128), left(name, 1024)
            USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
    seen := reward_fence_raise(p.resource, 0);
    PERFORM reward_lock_order(p.order_key);
    IF token > seen THEN
        PERFORM reward_fence_raise(p.resource, token);
        UPDATE payment_attempt SET fencing_token = token WHERE attempt_id = attempt AND fencing_token < token;
    END IF;
    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt;
    message := reward_note(message);
    changed := false;
    IF token >= seen AND p.status IN ('READY', 'unknown') THEN
        changed := p.status <> result;
        -- An approval confirms that of a stale worker.
        UPDATE payment_attempt SET contradicted_at_ms = NULL, contradicted_by_token = NULL, contradicted_by_reason = NULL,
            contradiction_note = NULL, settled_at_ms = NULL, settled_reason = NULL
        WHERE attempt_id = attempt AND result = 'approved' AND contradicted_at_ms IS NOT NULL;
        UPDATE payment_attempt SET status = result, active_key = CASE WHEN result <> 'failed' THEN 'active' END,
            found_at_ms = reward_now_ms(), found_by_token = token, found_by_reason = NULL, note = message
        WHERE attempt_id = attempt RETURNING * INTO p;
    -- An approval is evidence of a charge, even from a stale worker. A retry does not reopen a settled contradiction.
    ELSIF result <> p.status AND (result = 'approved' OR (result = 'failed' AND token >= seen))
        AND (p.contradicted_by_token, p.contradiction_note) IS DISTINCT FROM (token, message) THEN
        UPDATE payment_attempt SET contradicted_at_ms = reward_now_ms(), contradicted_by_token = token, contradicted_by_reason = NULL,
            contradiction_note = message, settled_at_ms = NULL, settled_reason = NULL
        WHERE attempt_id = attempt RETURNING * INTO p;
    END IF;
    outcome := CASE WHEN token < seen THEN 'stale' WHEN p.status = result THEN 'recorded' ELSE 'final' END;
END
$$;
CREATE FUNCTION public.reward_payment_start(name text, token bigint, order_text text, currency text, amount bigint, attempt text, OUT outcome text, OUT p public.payment_attempt) RETURNS record
    LANGUAGE plpgsql
    AS $_$
DECLARE
    key       pg_catalog.text;
    seen      bigint;
    differing pg_catalog.text;
BEGIN
    IF (octet_length(order_text) <= 128 AND order_text ~ '^[ -~]+$') IS NOT true THEN
        RAISE 'the order id must be 1 to 128 printable ASCII characters' USING ERRCODE = '23514',
            HINT = 'Pay an order whose id is in another script with POST /v1/payments.';
    ELSIF amount IS NULL OR amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', amount USING ERRCODE = '23514';
    END IF;
    key := reward_order_key(order_text);
    seen := reward_fence_enter(name, token);
    PERFORM reward_lock_order(key), reward_check_order_keys();
    -- A contradicted attempt may have been charged, so no other is adopted in its place.
    IF attempt IS NULL AND NOT EXISTS (SELECT FROM payment_attempt a WHERE order_key = key AND reward_payment_is_contradicted(a)) THEN
        SELECT attempt_id INTO attempt FROM payment_attempt WHERE order_key = key AND status <> 'failed' ORDER BY started_at_ms, attempt_id;
    END IF;
    attempt := coalesce(attempt, reward_next_attempt_id(key));
    PERFORM reward_receipt_text('currency', currency, 0, 128), reward_receipt_text('attempt id', attempt, 1, 128);
    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt;
    differing := concat_ws(', ',
        CASE WHEN p.order_key <> key THEN 'order_id' END, CASE WHEN p.resource <> convert_to(name, 'UTF8') THEN 'resource' END,
        CASE WHEN p.currency <> currency THEN 'currency' END, CASE WHEN p.amount <> amount THEN 'amount' END);
    IF differing <> '' THEN
        RAISE 'the payment attempt % was started with a different %', attempt, differing USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
    PERFORM reward_check_token(name, token, seen);
    IF p.attempt_id IS NOT NULL THEN
        UPDATE payment_attempt SET fencing_token = token WHERE attempt_id = attempt AND fencing_token < token;
        outcome := 'existing';
        RETURN;
    END IF;
    SELECT * INTO p FROM payment_attempt a WHERE order_key = key AND (status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY reward_payment_is_contradicted(a) DESC, started_at_ms, attempt_id LIMIT 1;
    IF FOUND THEN
        outcome := CASE WHEN reward_payment_is_contradicted(p) THEN 'contradicted' ELSE 'blocked' END;
    ELSIF (SELECT count(*) FROM payment_attempt WHERE order_key = key) >= 100 THEN
        outcome := 'too_many';
    ELSE
        INSERT INTO payment_attempt (attempt_id, order_id, order_key, resource, fencing_token, currency, amount, started_at_ms, status, active_key)
        VALUES (attempt, order_text, key, convert_to(name, 'UTF8'), token, currency, amount, reward_now_ms(), 'READY', 'active')
        ON CONFLICT (attempt_id) DO NOTHING RETURNING * INTO p;
        IF NOT FOUND THEN
            RAISE 'the payment attempt % was started with a different order_id', attempt USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
        END IF;
        outcome := 'started';
    END IF;
END
$_$;
CREATE FUNCTION public.reward_player(id text, OUT canonical text, OUT key bigint) RETURNS record
    LANGUAGE plpgsql STABLE
    AS $_$
BEGIN
    -- The usual spellings are canonical already.
    IF id ~ '^[1-9][0-9]*$' AND octet_length(id) < 19 THEN
        canonical := id;
        key := id::bigint;
        RETURN;
    ELSIF id LIKE '________-____-____-____-____________' AND id ~ '^[0-9a-f]+(?:-[0-9a-f]+){4}$' THEN
        canonical := id;
    ELSE
        canonical := reward_player_parse(id);
        key := reward_bigint(canonical);
    END IF;
    IF canonical IS NULL THEN
        RAISE 'invalid player id %', quote_nullable(left(id, 80)) USING ERRCODE = '23514',
            HINT = 'Send an integer without leading zeros, a UUID, or 1 to 64 ASCII letters, digits and - _ . : @ | + =';
    END IF;
    key := coalesce(key, ('x' || left(encode(sha256(convert_to(canonical, 'UTF8')), 'hex'), 16))::bit(64)::bigint);
END
$_$;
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
CREATE FUNCTION public.reward_public_functions() RETURNS SETOF regprocedure
    LANGUAGE sql STABLE
    AS $$
    SELECT p.oid::regprocedure FROM pg_proc p JOIN pg_type t ON t.oid = ANY (p.proallargtypes) AND t.typnamespace = p.pronamespace
    WHERE t.oid = 'ledger_number'::regtype AND p.prosecdef AND starts_with(p.proname, 'ledger_')
$$;
CREATE FUNCTION public.reward_receipt(r public.reward_request, resource text) RETURNS bytea
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
    tagged pg_catalog.bytea := '';
BEGIN
    IF r.player_text IS NOT NULL THEN
        tagged := decode('01', 'hex') || reward_receipt_text('player id', r.player_text, 1, 64);
    END IF;
    IF r.source_key IS NOT NULL THEN
        tagged := tagged || decode('02', 'hex') || reward_receipt_text('source key', r.source_key, 1, 512);
    END IF;
    IF r.bundle IS NOT NULL THEN
        tagged := tagged || decode('030002', 'hex') || int2send(r.bundle::smallint);
    END IF;
    IF r.source_once THEN
        tagged := tagged || decode('05', 'hex');
    END IF;
    RETURN decode(CASE tagged WHEN '' THEN '01' ELSE '02' END, 'hex')
        || int8send(0) || int8send(r.at_ms) || int8send(r.player_id) || int8send(r.amount) || int8send(r.token)
        || reward_receipt_text('resource', resource, 1, 1024) || reward_receipt_text('event id', r.event COLLATE "default", 1, 256)
        || reward_receipt_text('item', r.item, 0, 128) || reward_receipt_text('attempt id', r.attempt COLLATE "default", 1, 128)
        || tagged;
END
$$;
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
CREATE FUNCTION public.reward_reverse(claim_ids bigint[], reason text, at_ms bigint, credited boolean) RETURNS SETOF bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    claim      pg_catalog.record;
    new_id     bigint;
    is_debited boolean;
BEGIN
    FOR claim IN
        SELECT * FROM reward_claim c
        WHERE c.claim_id = ANY (claim_ids) AND (SELECT true FROM reward_reversal v WHERE v.claim_id = c.claim_id) IS NULL
        ORDER BY array_position(claim_ids, c.claim_id)
    LOOP
        new_id := nextval('reward_claim_number');
        INSERT INTO reward_reversal (claim_id, reversal_id, player_id, reward_event_id, at_ms, reason)
        VALUES (claim.claim_id, new_id, claim.player_id, claim.reward_event_id, at_ms, reason);
        INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
        VALUES (new_id, claim.player_id, claim.reward_event_id, claim.item, -claim.amount,
            timestamptz 'epoch' + at_ms * interval '1 millisecond');
        is_debited := credited AND reward_outbox_state(claim.claim_id) = 'delivered';
        PERFORM reward_outbox_add(new_id, claim.claim_id, claim.player_id, claim.reward_event_id, at_ms, is_debited);
        IF is_debited OR credited IS NOT true THEN
            RETURN NEXT new_id;
        END IF;
    END LOOP;
END
$$;
CREATE FUNCTION public.reward_subject_hash(subject text) RETURNS bigint
    LANGUAGE sql IMMUTABLE
    AS $$ SELECT hashtextextended(subject COLLATE "C", 0) $$;
CREATE FUNCTION public.reward_try_lock_subject(subject text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM reward_subject_lock WHERE hash = reward_subject_hash(subject)) THEN
        PERFORM reward_lock_subject(subject);
    END IF;
    RETURN EXISTS (SELECT FROM reward_subject_lock WHERE hash = reward_subject_hash(subject) FOR UPDATE SKIP LOCKED);
END
$$;
CREATE FUNCTION public.reward_void_event(player text, event text, reason text, credited boolean) RETURNS SETOF bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    parsed    pg_catalog.record := reward_player(player);
    canonical pg_catalog.text := reward_event_key(event, parsed.canonical, true);
    granted   pg_catalog.record;
    holder    pg_catalog.text;
BEGIN
    PERFORM reward_receipt_text('reason', reason, 1, 256), reward_begin(true), reward_check_numbering();
    PERFORM reward_lock_subject(parsed.key::text);
    SELECT c.*, (reward_receipt_extras(c.receipt)).bundle INTO granted
    FROM (SELECT * FROM reward_claim_of(parsed.key, event) UNION ALL SELECT * FROM reward_claim_first(parsed.key, canonical)) c
    ORDER BY c.reward_event_id <> event LIMIT 1;
    holder := coalesce(granted.player_text, granted.player_id::text,
        (SELECT player_text FROM reward_void WHERE player_id = parsed.key AND event_key = canonical));
    IF reward_player_canonical(holder) <> parsed.canonical THEN
        RAISE 'the event id % was already used with a different player_id', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSIF granted.bundle >= 512 THEN
        RAISE 'the event id % belongs to one item of a bundle; void the bundle', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSIF granted.claim_id IS NOT NULL THEN
        RETURN QUERY SELECT reward_reverse(granted.claim_id || ARRAY(
            SELECT c.claim_id FROM generate_series(2, granted.bundle % 256) place,
                reward_claim_of(parsed.key, granted.reward_event_id || '#' || place::text) c
            WHERE (reward_receipt_extras(c.receipt)).bundle = 256 * place + granted.bundle % 256 ORDER BY place
        ), reason, reward_now_ms(), credited);
    ELSIF holder IS NULL THEN
        INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason)
        VALUES (parsed.key, canonical, player, event, reward_now_ms(), reason);
    END IF;
END
$$;
CREATE FUNCTION public.reward_void_lock(subject text) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM reward_lock_subject(subject);
    RETURN x'7265776172650000'::bigint + (hashtext(subject COLLATE "C") & 255);
END
$$;
CREATE FUNCTION public.reward_void_source(source_key text, reason text, credited boolean) RETURNS SETOF bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    now_ms bigint;
BEGIN
    PERFORM reward_check_source_key(source_key), reward_receipt_text('reason', reason, 1, 256);
    PERFORM reward_begin(true), reward_check_numbering(), reward_lock_subject(source_key);
    PERFORM reward_lock_subject(player_id::text) FROM reward_claim WHERE redeemed_source = source_key;
    now_ms := reward_now_ms();
    INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason)
    VALUES (0, 'source_key ' || source_key, '', '', now_ms, reason) ON CONFLICT DO NOTHING;
    RETURN QUERY SELECT reward_reverse(ARRAY(SELECT reward_claims_of_source(source_key)), reason, now_ms, credited);
END
$$;
CREATE FUNCTION public.reward_warn_of_second_evaluation(id bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    -- The full id of the transaction or savepoint that wrote the claim, if that happened during this statement.
    writer bigint := (
        SELECT txid_current() + (xmin::text::bigint - txid_current())::bit(32)::integer FROM reward_claim
        WHERE claim_id = id AND updated_at >= date_trunc('milliseconds', statement_timestamp()));
BEGIN
    -- Only this transaction's own rows are visible before their commit.
    IF txid_status(writer) = 'in progress' AND current_query() ~* 'update|delete|merge' THEN
        RAISE WARNING 'this statement applied claim % and then replayed it, so a write that depends on the outcome may be skipped', id
            USING HINT = 'Make the claim in a statement of its own.';
    END IF;
END
$$;
CREATE TABLE public.claim_answer (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    fence_token bigint NOT NULL,
    outcome text NOT NULL,
    at_ms bigint NOT NULL,
    seen bigint,
    receipt_shown boolean,
    fields smallint
);
CREATE TABLE public.claim_attempt (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    resource bytea,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    item text NOT NULL,
    amount bigint NOT NULL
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
CREATE TABLE public.reward_origin (
    one boolean DEFAULT true NOT NULL,
    identity jsonb NOT NULL,
    written_by bigint DEFAULT (txid_current() % '4294967296'::bigint) NOT NULL,
    confirmed_ms bigint DEFAULT 0 NOT NULL,
    doubt_upto bigint,
    CONSTRAINT reward_origin_one_check CHECK (one)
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
    resend_reason text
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
    credited boolean DEFAULT false NOT NULL,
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
CREATE TABLE public.reward_subject_lock (
    hash bigint NOT NULL
);
CREATE TABLE public.reward_void (
    player_id bigint NOT NULL,
    event_key text NOT NULL COLLATE pg_catalog."C",
    player_text text NOT NULL,
    reward_event_id text NOT NULL,
    at_ms bigint NOT NULL,
    reason text NOT NULL
);
INSERT INTO public.claim_answer VALUES ('42/s34:player-42:Rank-1', 7, 'accepted', 1798677648978, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('42/pack', 7, 'accepted', 1798677649046, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle', 7, 'accepted', 1798677649070, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle#2', 7, 'accepted', 1798677649070, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('late', 6, 'stale', 1798677649196, 7, false, NULL);
INSERT INTO public.claim_answer VALUES ('43/last', 7, 'accepted', 1798677649601, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('sql-000306e20b287d09-20038', 7, 'accepted', 1798677649712, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('sql-000306e20b287d09-20038#2', 7, 'accepted', 1798677649724, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('sql-000306e20b28d623-20038', 7, 'accepted', 1798677649733, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('44/marked', 7, 'accepted', 1798677649758, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('sql-000306e20b2971dd-20038', 7, 'accepted', 1798677649773, NULL, NULL, NULL);
INSERT INTO public.claim_attempt VALUES ('42/s34:player-42:Rank-1', '\x6c6f636b3a3432', 42, 's34:player-42:Rank-1', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('42/pack', '\x6c6f636b3a3432', 42, 'pack', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', -9045240835379117180, 'bundle', 'gems', 5);
INSERT INTO public.claim_attempt VALUES ('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle#2', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', -9045240835379117180, 'bundle#2', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('late', '\x6c6f636b3a3432', 42, 'late', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('43/last', '\x6c6f636b3a3433', 43, 'last', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('sql-000306e20b287d09-20038', '\x6c6f636b3a3434', 44, 'credited', 'gems', 5);
INSERT INTO public.claim_attempt VALUES ('sql-000306e20b287d09-20038#2', '\x6c6f636b3a3434', 44, 'credited#2', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('sql-000306e20b28d623-20038', '\x6c6f636b3a3434', 44, 'refunded', 'gold', 30);
INSERT INTO public.claim_attempt VALUES ('44/marked', '\x6c6f636b3a3434', 44, 'marked', 'gold', 7);
INSERT INTO public.claim_attempt VALUES ('sql-000306e20b2971dd-20038', '\x6c6f636b3a3434', 44, 'pending', 'gold', 9);
INSERT INTO public.payment_attempt VALUES ('pay-1', 'order-1', 'approved', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798677649257, 'active', 1798677649305, 7, NULL, 'charge-1', 'order-1', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.payment_attempt VALUES ('pay-2', 'order-2', 'READY', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798677649333, 'active', NULL, NULL, NULL, NULL, 'order-2', 1798677649370, 6, NULL, 'charge-2', NULL, NULL);
INSERT INTO public.payment_attempt VALUES ('pay-3', 'order-3', 'unknown', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798677649405, 'active', 1798677649449, 7, NULL, 'charge-3', 'order-3', 1798677649493, 6, NULL, 'charge-3', NULL, NULL);
INSERT INTO public.payment_attempt VALUES ('7270db4f-c823-4124-ef7d-de463edf0199', 'order-4', 'approved', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798677649781, 'active', 1798677649794, 7, NULL, 'charge-4', 'order-4', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.payment_attempt VALUES ('565b734f-7895-97d8-3a1a-2ce32cb1d1ad', 'order-5', 'READY', '\x6c6f636b3a6f72646572', 7, 'EUR-cent', 1999, 1798677649797, 'active', NULL, NULL, NULL, NULL, 'order-5', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3432', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a7265736574', 3, 0, 1798677649224, 'the counter was lost');
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a6f72646572', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3433', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3434', 7, NULL, NULL, NULL);
INSERT INTO public.reward_claim VALUES (1, 42, 's34:player-42:Rank-1', '\x6c6f636b3a3432', 7, 'gold', 500, '42/s34:player-42:Rank-1', 'applied', 1798677648978, '2026-12-31 00:40:48.978+00', '\x020000000000000001000001a2c98ad652000000000000002a00000000000001f4000000000000000700076c6f636b3a343200147333343a706c617965722d34323a52616e6b2d310004676f6c64001734322f7333343a706c617965722d34323a52616e6b2d310400056d6174636800023137', 's34:player-42:rank-1', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (2, 42, 'pack', '\x6c6f636b3a3432', 7, 'gold', 500, '42/pack', 'applied', 1798677649046, '2026-12-31 00:40:49.046+00', '\x020000000000000002000001a2c98ad696000000000000002a00000000000001f4000000000000000700076c6f636b3a343200047061636b0004676f6c64000734322f7061636b0200047061696405', 'pack', false, NULL, 'paid');
INSERT INTO public.reward_claim VALUES (3, -9045240835379117180, 'bundle', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', 7, 'gems', 5, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle', 'applied', 1798677649070, '2026-12-31 00:40:49.07+00', '\x020000000000000003000001a2c98ad6ae8278d9624b5ec3840000000000000005000000000000000700296c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131000662756e646c65000467656d73002b35463043344137452d384134342d344330452d394135332d3044384635433942324131312f62756e646c6501002435463043344137452d384134342d344330452d394135332d30443846354339423241313102000e726566756e6465642d6c61746572030002010205', 'bundle', false, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11', 'refunded-later');
INSERT INTO public.reward_claim VALUES (4, -9045240835379117180, 'bundle#2', '\x6c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131', 7, 'gold', 500, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11/bundle#2', 'applied', 1798677649070, '2026-12-31 00:40:49.07+00', '\x020000000000000004000001a2c98ad6ae8278d9624b5ec38400000000000001f4000000000000000700296c6f636b3a35463043344137452d384134342d344330452d394135332d304438463543394232413131000862756e646c6523320004676f6c64002d35463043344137452d384134342d344330452d394135332d3044384635433942324131312f62756e646c65233201002435463043344137452d384134342d344330452d394135332d30443846354339423241313102000e726566756e6465642d6c61746572030002020205', 'bundle#2', false, '5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11', NULL);
INSERT INTO public.reward_claim VALUES (7, 43, 'last', '\x6c6f636b3a3433', 7, 'gold', 500, '43/last', 'applied', 1798677649601, '2026-12-31 00:40:49.601+00', '\x020000000000000007000001a2c98ad8c1000000000000002b00000000000001f4000000000000000700076c6f636b3a343300046c6173740004676f6c64000734332f6c617374020009706169642d6c61737405', 'last', false, NULL, 'paid-last');
INSERT INTO public.reward_claim VALUES (8, 44, 'credited', '\x6c6f636b3a3434', 7, 'gems', 5, 'sql-000306e20b287d09-20038', 'applied', 1798677649712, '2026-12-31 00:40:49.712+00', '\x020000000000000008000001a2c98ad930000000000000002c0000000000000005000000000000000700076c6f636b3a343400086372656469746564000467656d73001a73716c2d303030333036653230623238376430392d32303033380300020102', 'credited', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (9, 44, 'credited#2', '\x6c6f636b3a3434', 7, 'gold', 500, 'sql-000306e20b287d09-20038#2', 'applied', 1798677649724, '2026-12-31 00:40:49.724+00', '\x020000000000000009000001a2c98ad93c000000000000002c00000000000001f4000000000000000700076c6f636b3a3434000a637265646974656423320004676f6c64001c73716c2d303030333036653230623238376430392d323030333823320300020202', 'credited#2', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (10, 44, 'refunded', '\x6c6f636b3a3434', 7, 'gold', 30, 'sql-000306e20b28d623-20038', 'applied', 1798677649733, '2026-12-31 00:40:49.733+00', '\x02000000000000000a000001a2c98ad945000000000000002c000000000000001e000000000000000700076c6f636b3a34340008726566756e6465640004676f6c64001a73716c2d303030333036653230623238643632332d32303033380200077265636569707405', 'refunded', false, NULL, 'receipt');
INSERT INTO public.reward_claim VALUES (12, 44, 'marked', '\x6c6f636b3a3434', 7, 'gold', 7, '44/marked', 'applied', 1798677649758, '2026-12-31 00:40:49.758+00', '\x01000000000000000c000001a2c98ad95e000000000000002c0000000000000007000000000000000700076c6f636b3a343400066d61726b65640004676f6c64000934342f6d61726b6564', 'marked', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (13, 44, 'pending', '\x6c6f636b3a3434', 7, 'gold', 9, 'sql-000306e20b2971dd-20038', 'applied', 1798677649773, '2026-12-31 00:40:49.773+00', '\x01000000000000000d000001a2c98ad96d000000000000002c0000000000000009000000000000000700076c6f636b3a3434000770656e64696e670004676f6c64001a73716c2d303030333036653230623239373164642d3230303338', 'pending', false, NULL, NULL);
INSERT INTO public.reward_ledger VALUES (1, 42, 's34:player-42:Rank-1', 'gold', 500, '2026-12-31 00:40:48.978+00');
INSERT INTO public.reward_ledger VALUES (2, 42, 'pack', 'gold', 500, '2026-12-31 00:40:49.046+00');
INSERT INTO public.reward_ledger VALUES (3, -9045240835379117180, 'bundle', 'gems', 5, '2026-12-31 00:40:49.07+00');
INSERT INTO public.reward_ledger VALUES (4, -9045240835379117180, 'bundle#2', 'gold', 500, '2026-12-31 00:40:49.07+00');
INSERT INTO public.reward_ledger VALUES (5, -9045240835379117180, 'bundle', 'gems', -5, '2026-12-31 00:40:49.103+00');
INSERT INTO public.reward_ledger VALUES (6, -9045240835379117180, 'bundle#2', 'gold', -500, '2026-12-31 00:40:49.103+00');
INSERT INTO public.reward_ledger VALUES (7, 43, 'last', 'gold', 500, '2026-12-31 00:40:49.601+00');
INSERT INTO public.reward_ledger VALUES (8, 44, 'credited', 'gems', 5, '2026-12-31 00:40:49.712+00');
INSERT INTO public.reward_ledger VALUES (9, 44, 'credited#2', 'gold', 500, '2026-12-31 00:40:49.724+00');
INSERT INTO public.reward_ledger VALUES (10, 44, 'refunded', 'gold', 30, '2026-12-31 00:40:49.733+00');
INSERT INTO public.reward_ledger VALUES (11, 44, 'refunded', 'gold', -30, '2026-12-31 00:40:49.742+00');
INSERT INTO public.reward_ledger VALUES (12, 44, 'marked', 'gold', 7, '2026-12-31 00:40:49.758+00');
INSERT INTO public.reward_ledger VALUES (13, 44, 'pending', 'gold', 9, '2026-12-31 00:40:49.773+00');
INSERT INTO public.reward_migration VALUES (1, 'claims', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (2, 'outbox heads', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (3, 'canonical ids', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (4, 'players and purchases', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (5, 'pruned outbox', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (6, 'outbox trigger schema', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (7, 'claim functions', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (8, 'subject locks', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_migration VALUES (9, 'functions', '2026-12-31 00:40:48.62702+00');
INSERT INTO public.reward_origin VALUES (true, '{"table": "16758", "system": 7725261166738063381, "database": "16696", "timeline": "00000001"}', 746, 0, NULL);
INSERT INTO public.reward_outbox VALUES (2, 42, 'pack', 2, 9, 'pending', 1798677649046, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (3, -9045240835379117180, 'bundle', 3, 3, 'pending', 1798677649070, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (4, -9045240835379117180, 'bundle#2', 4, 3, 'pending', 1798677649070, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (5, -9045240835379117180, 'bundle', 3, 3, 'pending', 1798677649103, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (6, -9045240835379117180, 'bundle#2', 4, 3, 'pending', 1798677649103, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (7, 43, 'last', 7, 1, 'pending', 1798677649601, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (8, 44, 'credited', 8, 8, 'delivered', NULL, NULL, NULL, 1798677649712, 0, 0, NULL, false, 'credited', NULL);
INSERT INTO public.reward_outbox VALUES (9, 44, 'credited#2', 9, 8, 'delivered', NULL, NULL, NULL, 1798677649724, 0, 0, NULL, false, 'credited', NULL);
INSERT INTO public.reward_outbox VALUES (10, 44, 'refunded', 10, 8, 'delivered', NULL, NULL, NULL, 1798677649733, 0, 0, NULL, false, 'credited', NULL);
INSERT INTO public.reward_outbox VALUES (11, 44, 'refunded', 10, 8, 'delivered', NULL, NULL, NULL, 1798677649742, 0, 0, NULL, false, 'credited', NULL);
INSERT INTO public.reward_outbox VALUES (12, 44, 'marked', 12, 8, 'delivered', NULL, NULL, NULL, 1798677649760, 0, 0, NULL, false, 'credited', NULL);
INSERT INTO public.reward_outbox VALUES (1, 42, 's34:player-42:Rank-1', 1, 9, 'delivered', NULL, NULL, NULL, 1798677649768, 0, 0, NULL, false, 'credited', NULL);
INSERT INTO public.reward_outbox VALUES (13, 44, 'pending', 13, 8, 'pending', 1798677649773, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox_head VALUES (-9045240835379117180, 3, 3, 1798677649070);
INSERT INTO public.reward_outbox_head VALUES (43, 1, 7, 1798677649601);
INSERT INTO public.reward_outbox_head VALUES (42, 9, 2, 1798677649046);
INSERT INTO public.reward_outbox_head VALUES (44, 8, 13, 1798677649773);
INSERT INTO public.reward_reversal VALUES (3, 5, -9045240835379117180, 'bundle', 1798677649103, 'refund');
INSERT INTO public.reward_reversal VALUES (4, 6, -9045240835379117180, 'bundle#2', 1798677649103, 'refund');
INSERT INTO public.reward_reversal VALUES (10, 11, 44, 'refunded', 1798677649742, 'refund');
INSERT INTO public.reward_subject_lock VALUES (-2402356501652256834);
INSERT INTO public.reward_subject_lock VALUES (-4898639472993650722);
INSERT INTO public.reward_subject_lock VALUES (-4779379104012452689);
INSERT INTO public.reward_subject_lock VALUES (3863777081610858338);
INSERT INTO public.reward_subject_lock VALUES (-884718024558544165);
INSERT INTO public.reward_subject_lock VALUES (-39252260823207997);
INSERT INTO public.reward_subject_lock VALUES (5027555580666054678);
INSERT INTO public.reward_subject_lock VALUES (1653106188964775925);
INSERT INTO public.reward_subject_lock VALUES (2337521782322361365);
INSERT INTO public.reward_void VALUES (0, 'source_key refunded-later', '', '', 1798677649103, 'refund');
INSERT INTO public.reward_void VALUES (0, 'source_key refunded-first', '', '', 1798677649144, 'refund');
INSERT INTO public.reward_void VALUES (42, 'voided', '42', 'voided', 1798677649167, 'refund');
INSERT INTO public.reward_void VALUES (0, 'source_key receipt', '', '', 1798677649742, 'refund');
INSERT INTO public.reward_void VALUES (44, 'voided', '44', 'voided', 1798677649754, 'refund');
SELECT pg_catalog.setval('public.reward_claim_number', 13, true);
ALTER TABLE ONLY public.claim_answer
    ADD CONSTRAINT claim_answer_pkey PRIMARY KEY (attempt_id, fence_token);
ALTER TABLE public.claim_answer
    ADD CONSTRAINT claim_answer_valid CHECK (public.reward_answer_is_valid(outcome, seen, receipt_shown, fields)) NOT VALID;
ALTER TABLE ONLY public.claim_attempt
    ADD CONSTRAINT claim_attempt_pkey PRIMARY KEY (attempt_id);
ALTER TABLE ONLY public.payment_attempt
    ADD CONSTRAINT payment_attempt_one_active UNIQUE (order_id, active_key) DEFERRABLE;
ALTER TABLE ONLY public.payment_attempt
    ADD CONSTRAINT payment_attempt_pkey PRIMARY KEY (attempt_id);
ALTER TABLE ONLY public.resource_fence
    ADD CONSTRAINT resource_fence_pkey PRIMARY KEY (resource);
ALTER TABLE public.reward_claim
    ADD CONSTRAINT reward_claim_agrees CHECK (public.reward_claim_is_valid(claim_id, player_id, amount, resource, fence_token, status, receipt)) NOT VALID;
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
ALTER TABLE ONLY public.reward_origin
    ADD CONSTRAINT reward_origin_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.reward_outbox_head
    ADD CONSTRAINT reward_outbox_head_pkey PRIMARY KEY (player_id);
ALTER TABLE ONLY public.reward_outbox
    ADD CONSTRAINT reward_outbox_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_outbox_pruned
    ADD CONSTRAINT reward_outbox_pruned_pkey PRIMARY KEY (last_id);
ALTER TABLE public.reward_outbox
    ADD CONSTRAINT reward_outbox_valid CHECK (public.reward_outbox_is_valid(state, due_ms, owner, since_ms, ended_ms)) NOT VALID;
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_reversal_id_key UNIQUE (reversal_id);
ALTER TABLE ONLY public.reward_subject_lock
    ADD CONSTRAINT reward_subject_lock_pkey PRIMARY KEY (hash);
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
