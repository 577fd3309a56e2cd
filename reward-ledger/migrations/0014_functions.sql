-- Generated from sql/functions by scripts/ledger-sql. Do not edit.

DO $$
BEGIN
    -- Existing functions keep their privileges.
    PERFORM set_config('reward.existing_functions', ARRAY(
        SELECT oid FROM pg_proc WHERE pronamespace = quote_ident(current_schema())::regnamespace)::text, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_bundle_place(place integer, size integer) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN size > 1 THEN 256 * place + size END $$;

CREATE OR REPLACE FUNCTION reward_bundle_size(bundle integer) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(bundle % 256, 1) $$;

CREATE OR REPLACE FUNCTION reward_is_later_item(bundle integer) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(bundle / 256, 1) > 1 $$;

CREATE OR REPLACE FUNCTION reward_item_event(event text, place integer) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE place WHEN 1 THEN event ELSE event || '#' || place::text END $$;

CREATE OR REPLACE FUNCTION reward_bundle_event(event text, bundle integer) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN reward_is_later_item(bundle) THEN regexp_replace(event, '#[^#]*$', '') ELSE event END
$$;

CREATE OR REPLACE FUNCTION reward_conflict_fields() RETURNS text[]
LANGUAGE sql IMMUTABLE AS $$ SELECT '{resource,player_id,reward_event_id,item,amount,source_key,items}'::text[] $$;

CREATE OR REPLACE FUNCTION reward_conflict_in(field text, differs boolean DEFAULT true) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT differs::integer << (array_position(reward_conflict_fields(), field) - 1) $$;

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
        contradicted := reward_conflict_in('source_key', r.source_key IS NOT NULL AND r.source_key IS DISTINCT FROM extras.source_key)
            | reward_conflict_in('items', r.bundle IS DISTINCT FROM extras.bundle);
        SELECT v.reversal_id, v.at_ms, v.reason INTO d.reversal_id, d.at_ms, d.reason
        FROM reward_reversal v WHERE v.claim_id = granted.claim_id;
    ELSE
        SELECT c.reward_event_id INTO d.earlier FROM reward_claim_first(r.player_id, r.event_key) c;
        -- A void of pack#2 concerns another purchase, not the second item of the bundle pack.
        SELECT v.player_text, v.reward_event_id, v.at_ms, v.reason INTO d.void_player, d.void_event, d.at_ms, d.reason
        FROM reward_void v WHERE v.player_id = r.player_id AND v.event_key = r.event_key AND NOT reward_is_later_item(r.bundle);
        IF NOT FOUND AND r.source_key IS NOT NULL THEN
            SELECT player, r.event, v.at_ms, v.reason INTO d.void_player, d.void_event, d.at_ms, d.reason
            FROM reward_void v WHERE v.player_id = 0 AND v.event_key = 'source_key ' || r.source_key;
        END IF;
    END IF;

    -- Two players whose ids have the same hash cannot both use one event id.
    holder := coalesce(granted.player, d.void_player, player);
    IF holder <> player AND reward_player_canonical(holder) <> reward_player_canonical(player) THEN
        d.outcome := 'conflict';
        d.fields := reward_conflict_in('player_id');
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
        d.fields := reward_conflict_in('resource', bound.resource IS DISTINCT FROM r.resource)
            | reward_conflict_in('player_id', bound.player_id <> r.player_id)
            | reward_conflict_in('reward_event_id', bound.reward_event_id <> r.event)
            | reward_conflict_in('item', bound.item <> r.item)
            | reward_conflict_in('amount', bound.amount <> r.amount)
            | CASE answer.outcome WHEN 'accepted' THEN contradicted ELSE 0 END;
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
        d.fields := nullif(contradicted
            | reward_conflict_in('item', granted.item <> r.item)
            | reward_conflict_in('amount', granted.amount <> r.amount), 0);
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
            WHEN redeemed.player_id <> r.player_id OR reward_player_canonical(redeemed.player) <> reward_player_canonical(player)
                THEN reward_conflict_in('player_id')
            WHEN (r.source_once OR (reward_receipt_extras(redeemed.receipt)).source_once)
                AND redeemed.reward_event_id <> reward_bundle_event(r.event, r.bundle)
                THEN reward_conflict_in('reward_event_id') END;
        IF d.fields IS NOT NULL THEN
            d.outcome := 'source';
            RETURN;
        END IF;
    END IF;
    d.outcome := 'applied';
    d.answers := true;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_refuse(resource text, token bigint, event text, attempt text, d reward_decision) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    differing pg_catalog.text;
BEGIN
    PERFORM reward_check_token(resource, token, d.seen);
    SELECT string_agg(name, ', ' ORDER BY place) INTO differing
    FROM unnest(reward_conflict_fields()) WITH ORDINALITY AS f (name, place)
    WHERE d.fields & reward_conflict_in(name) <> 0;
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

CREATE OR REPLACE FUNCTION reward_claim_items(resource text, token bigint, player text, event text, items jsonb, attempt text,
    source_key text, source_once boolean, allow_random_look boolean, credited boolean,
    OUT outcome text, OUT claim_id bigint, OUT reversed boolean)
LANGUAGE plpgsql AS $$
DECLARE
    names  pg_catalog.jsonb := reward_item_names(items);
    size   integer := jsonb_array_length(names);
    item   pg_catalog.text;
    suffix pg_catalog.text;
    claim  pg_catalog.record;
BEGIN
    -- Generated ids rise, so that they are added at the end of their indexes.
    attempt := coalesce(attempt, concat('sql-', encode(timestamptz_send(clock_timestamp()), 'hex'), '-', pg_backend_pid()));

    FOR place IN 1 .. size LOOP
        item := names ->> (place - 1);
        suffix := CASE place WHEN 1 THEN '' ELSE '#' || place::text END;
        claim := reward_claim_item(resource, token, player, event || suffix, item, reward_item_amount(items, item), attempt || suffix,
            source_key, source_once, allow_random_look, reward_bundle_place(place, size), credited);
        outcome := coalesce(outcome, claim.outcome);
        claim_id := coalesce(claim_id, claim.claim_id);
        reversed := reversed IS true OR claim.reversed;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_grant(requests jsonb, OUT size ledger_number, OUT outcomes text[], OUT claim_ids bigint[],
    OUT wallet text, OUT entries ledger_entry[], OUT owners integer[], OUT claims reward_request[])
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
    id_type text;
    -- The claims of a round, and the positions of their requests.
    round   claims%TYPE := '{}';
    places  integer[] := '{}';
    bundles integer[];
    place   integer;
    written record;
BEGIN
    unused := reward_begin(true);
    unused := reward_check_numbering();
    wallet := reward_wallet();
    id_type := reward_player_id_type();
    size := jsonb_array_length(requests);
    FOR place IN 1 .. size LOOP
        round := round || (reward_grant_claims(requests -> (place - 1), id_type))[1];
        places := places || place;
    END LOOP;
    unused := reward_claim_lock(round, 0);

    -- A bundle's first item decides whether it is voided, so its other items follow in a second round.
    WHILE cardinality(round) > 0 LOOP
        written := reward_claim_write(round, NULL, reward_delivery(wallet));
        bundles := '{}';
        FOR item IN 1 .. cardinality(round) LOOP
            place := places[item];
            IF written.ids[item] IS NOT NULL THEN
                outcomes[place] := 'applied';
                claim_ids[place] := coalesce(claim_ids[place], written.ids[item]);
                entries := entries || reward_entry(written.ids[item], round[item]);
                owners := owners || place;
            ELSE
                -- A bundle counts as replayed while any of its items is not reversed.
                outcomes[place] := coalesce(
                    nullif(reward_grant_outcome(round[item], written.decisions[item]), 'voided'), outcomes[place], 'voided');
                claim_ids[place] := coalesce(claim_ids[place], reward_receipt_id((written.decisions[item]).receipt));
            END IF;
            IF (round[item]).bundle IS NOT NULL AND NOT reward_is_later_item((round[item]).bundle) AND claim_ids[place] IS NOT NULL THEN
                bundles := bundles || place;
            END IF;
        END LOOP;
        round := '{}';
        places := '{}';
        FOREACH place IN ARRAY bundles LOOP
            claims := (reward_grant_claims(requests -> (place - 1), id_type))[2:];
            round := round || claims;
            places := places || array_fill(place, ARRAY[cardinality(claims)]);
        END LOOP;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_bundle(first_id bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN first_id || ARRAY(
        SELECT c.claim_id FROM reward_claim head, reward_receipt_extras(head.receipt) extras,
            reward_bundle_size(extras.bundle) size, generate_series(2, size) place,
            reward_claim_of(head.player_id, reward_item_event(head.reward_event_id, place)) c
        WHERE head.claim_id = first_id AND (reward_receipt_extras(c.receipt)).bundle = reward_bundle_place(place, size)
        ORDER BY place);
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
    SELECT c.*, (reward_receipt_extras(c.receipt)).bundle INTO granted FROM reward_claim_spelled(parsed.key, event, canonical) c;
    holder := coalesce(granted.player_text, granted.player_id::text,
        (SELECT player_text FROM reward_void WHERE player_id = parsed.key AND event_key = canonical));

    IF reward_player_canonical(holder) <> reward_player_canonical(player) THEN
        RAISE 'the event id % was already used with a different player_id', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSIF reward_is_later_item(granted.bundle) THEN
        RAISE 'the event id % belongs to one item of a bundle; void the bundle', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSIF granted.claim_id IS NOT NULL THEN
        RETURN QUERY SELECT reward_reverse(reward_claims_of_bundle(granted.claim_id), reason, reward_now_ms(), credited);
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
        SELECT FROM reward_void v WHERE v.player_id = NEW.player_id AND NOT reward_is_later_item(extras.bundle)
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
    existing oid[] := current_setting('reward.existing_functions');
    routine  regprocedure;
    grantee  text;
BEGIN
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

    -- A role that could pay can still do so after its client is upgraded.
    FOR routine, grantee IN
        SELECT DISTINCT p.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM reward_public_functions() f JOIN pg_proc p ON p.oid = f, pg_proc report, aclexplode(report.proacl) acl
        WHERE p.oid <> ALL (existing) AND p.proname IN ('ledger_payment_step', 'ledger_open_payments', 'ledger_payment_report_only')
            AND report.oid = 'ledger_payment_report(text, bigint, text, text, text)'::regprocedure
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', routine, grantee);
    END LOOP;
END
$$;
