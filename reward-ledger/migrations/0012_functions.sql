-- Generated from sql/functions by scripts/ledger-sql. Do not edit.

DO $$
BEGIN
    -- Existing functions keep their privileges.
    PERFORM set_config('reward.existing_functions', ARRAY(
        SELECT oid FROM pg_proc WHERE pronamespace = quote_ident(current_schema())::regnamespace)::text, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_player_has_spellings(id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT reward_player_canonical(id) ~ '^([+-]?[0-9]+|[0-9a-f]{16,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$'
$$;

CREATE OR REPLACE FUNCTION reward_player_id_type() RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce((SELECT value FROM reward_setting WHERE name = 'player_id_type'), 'auto');
END
$$;

CREATE OR REPLACE FUNCTION reward_player_of_type(id text, id_type text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
    CASE id_type
        WHEN 'auto' THEN
            RETURN reward_player_parse(id);
        WHEN 'integer' THEN
            IF id ~ '^(0|-?[1-9][0-9]{0,19})$' THEN
                RETURN CASE WHEN id::numeric BETWEEN -9223372036854775808 AND 18446744073709551615 THEN id END;
            END IF;
        WHEN 'uuid' THEN
            IF id !~ '^[0-9]{33}' THEN
                RETURN substring(reward_player_parse(id) FROM '^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$');
            END IF;
        WHEN 'text' THEN
            IF (octet_length(id) <= 64 AND id ~ '^[+-]?[0-9]+$') OR reward_player_parse(id) IS NOT NULL THEN
                RETURN id;
            END IF;
    END CASE;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_player(id text, id_type text, OUT canonical text, OUT key bigint)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    -- The usual spellings are canonical already.
    IF id_type <> 'uuid' AND id ~ '^[1-9][0-9]*$' AND octet_length(id) < 19 THEN
        canonical := id;
        key := id::bigint;
        RETURN;
    ELSIF id_type <> 'integer' AND id LIKE '________-____-____-____-____________' AND id ~ '^[0-9a-f]+(?:-[0-9a-f]+){4}$' THEN
        canonical := id;
    ELSE
        canonical := reward_player_of_type(id, id_type);
        key := CASE WHEN reward_bigint(canonical)::text = canonical THEN reward_bigint(canonical) END;
    END IF;
    IF canonical IS NULL THEN
        RAISE 'invalid player id %', concat(quote_nullable(left(id, 80)), ': the player ids of this ledger have the type ' || nullif(id_type, 'auto'))
            USING ERRCODE = '23514', CONSTRAINT = 'player_id', HINT = CASE id_type
                WHEN 'integer' THEN 'Send a 64-bit integer without a plus sign or leading zeros.'
                WHEN 'uuid' THEN 'Send all 32 hexadecimal digits of the UUID.'
                WHEN 'text' THEN 'Send 1 to 64 ASCII letters, digits and - _ . : @ | + ='
                ELSE 'Send an integer without leading zeros, a UUID, or 1 to 64 ASCII letters, digits and - _ . : @ | + =' END;
    END IF;
    key := coalesce(key, ('x' || left(encode(sha256(convert_to(canonical, 'UTF8')), 'hex'), 16))::bit(64)::bigint);
END
$$;

CREATE OR REPLACE FUNCTION reward_player(id text, OUT canonical text, OUT key bigint)
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text := pg_advisory_xact_lock_shared(reward_ledger_lock());
    parsed pg_catalog.record := reward_player(id, reward_player_id_type());
BEGIN
    canonical := parsed.canonical;
    key := parsed.key;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_player(player_id bigint, player_text text, id_type text) RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF (reward_player(coalesce(player_text, player_id::text), id_type)).key <> player_id THEN
        RAISE 'this process did not read player id % as the type %; upgrade it, or retry if the type has just changed',
            player_text, id_type USING ERRCODE = '23514', CONSTRAINT = 'player_id';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_lock_settings() RETURNS void
LANGUAGE plpgsql SET lock_timeout = '2s' AS $$
DECLARE
    owner pg_catalog.regrole := (SELECT relowner FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass);
BEGIN
    IF NOT pg_has_role(owner, 'USAGE') THEN
        RAISE 'only the owner of the ledger, role %, can change its settings', owner
            USING ERRCODE = 'insufficient_privilege', CONSTRAINT = 'settings';
    END IF;
    PERFORM pg_advisory_xact_lock(reward_ledger_lock());
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_player_id_type(id_type text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
    player text;
BEGIN
    IF (id_type IN ('auto', 'integer', 'uuid', 'text')) IS NOT true THEN
        RAISE 'the type of player id must be auto, integer, uuid or text, not %', quote_nullable(left(id_type, 80))
            USING ERRCODE = '23514';
    END IF;
    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import();
    changed := (id_type <> reward_player_id_type())::integer;
    IF changed = 0 THEN
        RETURN;
    END IF;

    -- The other types differ only in which ids they accept.
    IF 'text' IN (id_type, reward_player_id_type()) THEN
        SELECT id INTO player FROM (
            SELECT coalesce(player_text, player_id::text) FROM reward_claim
            UNION ALL
            SELECT player_text FROM reward_void) stored (id)
        WHERE reward_player_has_spellings(id) LIMIT 1;
        IF FOUND THEN
            RAISE 'the type of player id cannot change from % to %: the events of player % could be paid again under '
                'another spelling of that id', reward_player_id_type(), id_type, player
                USING ERRCODE = '55000', CONSTRAINT = 'settings';
        END IF;
    END IF;
    -- The row stays for auto too, because a running service may still assume the previous type.
    INSERT INTO reward_setting VALUES ('player_id_type', id_type) ON CONFLICT (name) DO UPDATE SET value = excluded.value;
END
$$;

CREATE OR REPLACE FUNCTION reward_event_parse(event text, player text, allow_random_look boolean) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    is_text   boolean := reward_bigint(player)::text IS DISTINCT FROM player;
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
            named := CASE WHEN length(replace(named, '-', '')) >= 16 AND named <> player THEN reward_player_parse(named) END;
        END IF;
    END IF;
    masked := CASE WHEN length(player) < 8 THEN event ELSE replace(respelled, player, ':') END;

    IF named <> player THEN
        problem := format('names player %s, but the claim is for player %s', named, player);
    ELSIF reward_bigint(digits)::text <> digits AND digits <> player AND digits !~ '^[0-9]{16,}$' THEN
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

CREATE OR REPLACE FUNCTION reward_claim_decide(r reward_request, OUT d reward_decision)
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
        SELECT coalesce(c.player_text, c.player_id::text) AS player, c.player_id, c.reward_event_id, c.receipt INTO redeemed
        FROM reward_claim c WHERE c.redeemed_source = r.source_key;
        d.redeems := NOT FOUND;
        d.fields := CASE
            WHEN d.redeems THEN NULL
            WHEN redeemed.player_id <> r.player_id OR reward_player_canonical(redeemed.player) <> reward_player_canonical(player) THEN 2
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

CREATE OR REPLACE FUNCTION reward_claim_many(requests reward_request[], round_ends integer[], forget_before_ms bigint, allow_fsync_off boolean)
RETURNS TABLE (claim_id bigint, decision reward_decision)
LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
#variable_conflict use_column
DECLARE
    round_start integer := 1;
    round_end   integer;
    created     pg_catalog.bytea[];
BEGIN
    PERFORM reward_begin(allow_fsync_off), reward_check_numbering();
    PERFORM reward_check_player(r.player_id, r.player_text, s.value) FROM reward_setting s, unnest(requests) r WHERE s.name = 'player_id_type';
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

CREATE OR REPLACE FUNCTION reward_void_event(player text, event text, reason text, credited boolean) RETURNS SETOF bigint
LANGUAGE plpgsql AS $$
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

    IF reward_player_canonical(holder) <> reward_player_canonical(player) THEN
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

CREATE OR REPLACE FUNCTION reward_claim_check_voids() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    PERFORM reward_check_player(NEW.player_id, NEW.player_text, value) FROM reward_setting WHERE name = 'player_id_type';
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

DO $$
DECLARE
    existing   oid[] := current_setting('reward.existing_functions');
    definition text;
    routine    regprocedure;
    grantee    text;
BEGIN
    -- Drivers that send typed parameters find their overload. Untyped parameters resolve to text.
    FOR definition IN
        SELECT DISTINCT replace(replace(replace(pg_get_functiondef(f),
            'player text,', format('player %s,', id)), 'order_id text, currency', format('order_id %s, currency', id)),
            'attempt text,', format('attempt %s,', attempt))
        FROM reward_public_functions() f, unnest('{text,bigint,uuid}'::text[]) id, unnest('{text,uuid}'::text[]) attempt
        WHERE pg_get_function_arguments(f) !~ '(player|order_id|attempt) (bigint|uuid)'
    LOOP
        EXECUTE definition;
    END LOOP;

    -- Plans are kept, and may have been made while the tables were empty, so every lookup is forced to use its index.
    FOR routine IN SELECT reward_public_functions() LOOP
        EXECUTE format('ALTER FUNCTION %s SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off '
            'SET plan_cache_mode = force_generic_plan', routine);
    END LOOP;

    -- Default privileges must neither expose the public functions nor hide those that run as their caller.
    FOR routine, grantee IN
        SELECT DISTINCT p.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM reward_public_functions() f JOIN pg_proc p ON p.oid = f, aclexplode(coalesce(proacl, acldefault('f', proowner))) acl
        WHERE p.oid <> ALL (existing) AND acl.grantee <> proowner
    LOOP
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', routine, grantee);
    END LOOP;
    FOR routine IN
        SELECT oid FROM pg_proc
        WHERE pronamespace = quote_ident(current_schema())::regnamespace AND oid <> ALL (existing) AND NOT prosecdef
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', routine);
    END LOOP;
END
$$;
