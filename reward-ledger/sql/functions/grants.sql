-- Grants that the ledger applies itself.
--
-- ledger_internal_grant records them with the owner's privileges. The functions around it run as their caller and credit the
-- wallet. They have no SET clause for the search path, because the wallet needs the caller's.

-- Validates one element of ledger_grant_many's argument, and returns a claim for each of its items.
CREATE OR REPLACE FUNCTION reward_grant_claims(request jsonb, id_type text, OUT claims reward_request[])
LANGUAGE plpgsql AS $$
DECLARE
    unused        pg_catalog.text;
    resource      pg_catalog.text := request ->> 'resource';
    token         bigint := request ->> 'token';
    event         pg_catalog.text := request ->> 'event';
    source_key    pg_catalog.text := request ->> 'source_key';
    source_once   boolean := coalesce((request ->> 'source_once')::boolean, source_key IS NOT NULL);
    -- A source key that pays once also stops a retry under a new event id.
    may_be_random boolean := source_once OR (request ->> 'allow_random_look')::boolean;
    items         pg_catalog.jsonb := request -> 'items';
    names         pg_catalog.jsonb := reward_item_names(items);
    size          integer := jsonb_array_length(names);
    unknown       pg_catalog.jsonb := request
        - '{player,event,items,resource,token,unfenced,source_key,source_once,metadata,allow_random_look,blocked_ms}'::text[];
BEGIN
    IF unknown <> '{}' THEN
        RAISE 'the grant has unknown fields: %', left(unknown::text, 200) USING ERRCODE = '23514';
    ELSIF items -> 'undefined' IS NOT NULL THEN
        RAISE 'the item name undefined seems to be built from a missing value' USING ERRCODE = '23514';
    ELSIF token IS NOT NULL THEN
        unused := reward_check_token(resource, token, NULL);
    ELSIF (request ->> 'unfenced')::boolean THEN
        resource := NULL;
        token := 0;
    ELSE
        RAISE 'a grant needs the resource and token of its lease, or unfenced => true' USING ERRCODE = 'FN002';
    END IF;
    unused := reward_check_complete('event id', event, may_be_random, request ->> 'player');
    IF source_key IS NOT NULL THEN
        unused := reward_check_complete('source key', source_key, true, NULL);
    END IF;
    FOR place IN 1 .. size LOOP
        claims[place] := reward_claim_request(resource, token, request ->> 'player', id_type,
            CASE place WHEN 1 THEN event ELSE event || '#' || place::text END,
            names ->> (place - 1), reward_item_amount(items, names ->> (place - 1)), NULL, source_key, source_once, may_be_random,
            CASE WHEN size > 1 THEN 256 * place + size END, nullif(request -> 'metadata', 'null'));
    END LOOP;
END
$$;

-- The outcome of one item of a grant. Raises a refusal.
CREATE OR REPLACE FUNCTION reward_grant_outcome(r reward_request, d reward_decision) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF d.outcome NOT IN ('applied', 'replayed', 'voided') THEN
        PERFORM reward_claim_refuse(convert_from(r.resource, 'UTF8'), greatest(r.token, 1), r.event, NULL, d);
    END IF;
    RETURN CASE WHEN d.reversal_id IS NULL THEN d.outcome ELSE 'voided' END;
END
$$;

-- Records all of the grants, or raises the first refusal. Two requests for one event or source key cause a unique violation.
-- The caller must pass `entries` to the wallet; `owners` has the position of each one's request.
-- `claims` is a parameter only so that its type is fixed here.
CREATE OR REPLACE FUNCTION ledger_internal_grant(requests jsonb, OUT size ledger_number, OUT outcomes text[], OUT claim_ids bigint[],
    OUT wallet text, OUT entries ledger_entry[], OUT owners integer[], OUT claims reward_request[])
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(size)@;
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

-- Records grants and credits them. Each array has an element for each request.
CREATE OR REPLACE FUNCTION reward_grant(requests jsonb, path text, deferred text,
    OUT outcomes text[], OUT claim_ids bigint[], OUT balances jsonb[], OUT delivery text)
LANGUAGE plpgsql AS $$
DECLARE
    granted pg_catalog.record := ledger_internal_grant(requests);
    amounts bigint[];
    place   integer;
BEGIN
    outcomes := granted.outcomes;
    claim_ids := granted.claim_ids;
    delivery := reward_delivery(granted.wallet);
    IF granted.wallet IS NOT NULL AND granted.owners IS NOT NULL THEN
        amounts := reward_call_wallet(granted.wallet, granted.entries, path, deferred);
        FOR entry IN 1 .. cardinality(amounts) LOOP
            place := granted.owners[entry];
            balances[place] := coalesce(balances[place], '{}') || jsonb_build_object((granted.entries[entry]).item, amounts[entry]::text);
        END LOOP;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_grant(player @ANY_OF(text, bigint, uuid)@, event text, items jsonb,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    source_key text DEFAULT NULL, source_once boolean DEFAULT NULL, metadata jsonb DEFAULT NULL, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := @ENTER_SCHEMA_OF(claim_id)@;
    granted record;
BEGIN
    IF token IS NOT NULL THEN
        unused := ledger_take_over(resource, token);
    END IF;
    granted := reward_grant(jsonb_build_array(jsonb_build_object(
        'player', player, 'event', event, 'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced,
        'source_key', source_key, 'source_once', source_once, 'metadata', metadata, 'allow_random_look', allow_random_look)), path, NULL);
    outcome := granted.outcomes[1];
    claim_id := granted.claim_ids[1];
    delivery := CASE outcome WHEN 'applied' THEN granted.delivery END;
    balances := granted.balances[1];
    unused := set_config('search_path', path, true);
END
$$;

-- Ends the earlier holders of a request that has been blocked for as long as ledger_take_over waits. Returns their number, or
-- the error that refuses the request.
CREATE OR REPLACE FUNCTION reward_grant_take_over(request jsonb, OUT takeovers integer, OUT error_code text, OUT error_message text)
LANGUAGE plpgsql AS $$
DECLARE
    earlier integer := reward_takeovers();
BEGIN
    takeovers := 0;
    IF (request ->> 'blocked_ms')::numeric >= 500 AND request ->> 'token' IS NOT NULL THEN
        PERFORM reward_end_earlier_holders(request ->> 'resource', (request ->> 'token')::bigint, reward_mark_hash(request ->> 'resource'));
        takeovers := reward_takeovers() - earlier;
    END IF;
EXCEPTION WHEN SQLSTATE 'FN000' OR data_exception THEN
    error_code := SQLSTATE;
    error_message := SQLERRM;
END
$$;

-- Grants independent requests together. If that fails, it tries each half, so that a request fails only by itself.
CREATE OR REPLACE FUNCTION ledger_grant_many(requests jsonb)
RETURNS TABLE (outcome text, claim_id ledger_number, delivery text, balances jsonb,
    error_code text, error_message text, error_constraint text, takeovers integer)
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := @ENTER_SCHEMA_OF(claim_id)@;
    -- The groups that remain to be tried, in order.
    groups  jsonb[] := ARRAY[requests];
    size    integer := CASE jsonb_typeof(requests) WHEN 'array' THEN jsonb_array_length(requests) ELSE 0 END;
    granted record;
    -- The error that refused a group.
    code    text;
    message text;
    hint    text;
    broken  text;
BEGIN
    takeovers := 0;
    IF size NOT BETWEEN 1 AND 1000 THEN
        RAISE 'requests must be a JSON array of 1 to 1000 grants' USING ERRCODE = '23514';
    END IF;
    WHILE cardinality(groups) > 0 LOOP
        requests := groups[1];
        groups := groups[2:];
        size := jsonb_array_length(requests);
        BEGIN
            granted := reward_grant(requests, path, 'settle');
            outcome := NULL;
        EXCEPTION
            WHEN lock_not_available OR deadlock_detected THEN
                outcome := 'blocked';
                unused := set_config('lock_timeout', '2ms', true);
            WHEN SQLSTATE 'FN000' OR data_exception OR integrity_constraint_violation OR program_limit_exceeded THEN
                outcome := 'refused';
                GET STACKED DIAGNOSTICS code = RETURNED_SQLSTATE, message = MESSAGE_TEXT, hint = PG_EXCEPTION_HINT, broken = CONSTRAINT_NAME;
        END;

        IF outcome IS NULL THEN
            FOR place IN 1 .. size LOOP
                outcome := granted.outcomes[place];
                claim_id := granted.claim_ids[place];
                delivery := CASE outcome WHEN 'applied' THEN granted.delivery END;
                balances := granted.balances[place];
                RETURN NEXT;
            END LOOP;
        ELSIF size > 1 THEN
            groups := ARRAY(
                SELECT jsonb_agg(value ORDER BY ordinality) FROM jsonb_array_elements(requests) WITH ORDINALITY
                GROUP BY ordinality > size / 2 ORDER BY ordinality > size / 2) || groups;
        ELSIF outcome = 'refused' THEN
            RETURN QUERY SELECT outcome, NULL::ledger_number, NULL, NULL::jsonb,
                code, concat_ws('. ', message, nullif(hint, '')), nullif(broken, ''), 0;
        ELSE
            RETURN QUERY SELECT CASE WHEN t.error_code IS NULL THEN 'blocked' ELSE 'refused' END, NULL::ledger_number, NULL, NULL::jsonb,
                t.error_code, t.error_message, NULL, t.takeovers
            FROM reward_grant_take_over(requests -> 0) t;
        END IF;
    END LOOP;
    unused := set_config('search_path', path, true);
END
$$;
