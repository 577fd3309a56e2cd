-- Turns the request for a grant or a spend, which is one element of ledger_grant_many's argument, into claims.

CREATE OR REPLACE FUNCTION reward_is_spend(request jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT request -> 'cost' IS NOT NULL $$;

-- Validates the entries of a spend. Returns their names in the order of their claims, and an object with all amounts.
CREATE OR REPLACE FUNCTION reward_spend_entries(request jsonb, OUT names jsonb, OUT amounts jsonb, OUT costs integer)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    items pg_catalog.jsonb := request -> 'items';
BEGIN
    amounts := request -> 'cost';
    IF jsonb_typeof(amounts) <> 'object' OR amounts = '{}' THEN
        RAISE 'cost must be a JSON object with at least one entry, such as {"gold": 100}' USING ERRCODE = '23514';
    ELSIF request ->> 'source_key' IS NOT NULL THEN
        RAISE 'a spend cannot have a source key' USING ERRCODE = '23514';
    END IF;
    names := reward_item_names(amounts);
    costs := jsonb_array_length(names);
    IF items IS NULL OR items IN ('null', '{}') THEN
        RETURN;
    END IF;
    FOR place IN 0 .. costs - 1 LOOP
        IF items -> (names ->> place) IS NOT NULL THEN
            RAISE 'the item % is in both cost and items', left((names -> place)::text, 130) USING ERRCODE = '23514';
        END IF;
    END LOOP;
    names := names || reward_item_names(items);
    amounts := amounts || items;
    IF jsonb_array_length(names) > 32 THEN
        RAISE 'cost and items must have at most 32 entries together' USING ERRCODE = '23514';
    END IF;
END
$$;

-- Validates a request without an ordered cost, and returns a claim for each of its entries.
CREATE OR REPLACE FUNCTION reward_grant_claims(request jsonb, id_type text, OUT claims reward_request[])
LANGUAGE plpgsql AS $$
DECLARE
    unused        pg_catalog.text;
    resource      pg_catalog.text := request ->> 'resource';
    token         bigint := request ->> 'token';
    player        pg_catalog.text := request ->> 'player';
    event         pg_catalog.text := request ->> 'event';
    source_key    pg_catalog.text := request ->> 'source_key';
    source_once   boolean := coalesce((request ->> 'source_once')::boolean, source_key IS NOT NULL);
    is_spend      boolean := reward_is_spend(request);
    -- A source key that pays once also stops a retry under a new event id. A spend is often named by its order's UUID.
    may_be_random boolean := source_once OR is_spend OR (request ->> 'allow_random_look')::boolean;
    amounts       pg_catalog.jsonb := request -> 'items';
    names         pg_catalog.jsonb;
    size          integer;
    item          pg_catalog.text;
    spend         pg_catalog.record;
    unknown       pg_catalog.jsonb := request
        - '{player,event,cost,items,resource,token,unfenced,source_key,source_once,metadata,allow_random_look,blocked_ms}'::text[];
BEGIN
    IF is_spend THEN
        spend := reward_spend_entries(request);
        names := spend.names;
        amounts := spend.amounts;
    ELSE
        names := reward_item_names(amounts);
    END IF;
    IF unknown <> '{}' THEN
        RAISE 'the grant has unknown fields: %', left(unknown::text, 200) USING ERRCODE = '23514';
    ELSIF amounts -> 'undefined' IS NOT NULL THEN
        RAISE 'the item name undefined seems to be built from a missing value' USING ERRCODE = '23514';
    ELSIF token IS NOT NULL THEN
        unused := reward_check_token(resource, token, NULL);
    ELSIF (request ->> 'unfenced')::boolean THEN
        resource := NULL;
        token := 0;
    ELSE
        RAISE 'a grant needs the resource and token of its lease, or unfenced => true' USING ERRCODE = 'FN002';
    END IF;
    unused := reward_check_complete('event id', event, may_be_random, player);
    -- A random id may end in a hyphen, but hardly after nothing but lower-case words.
    IF is_spend AND event ~ '^[a-z:_/-]*[-_/#]$' THEN
        unused := reward_check_complete('event id', event, false, '');
    END IF;
    IF source_key IS NOT NULL THEN
        unused := reward_check_complete('source key', source_key, true, NULL);
    END IF;
    IF id_type = 'uuid' THEN
        player := CASE WHEN NOT reward_is_canonical_uuid(player) THEN reward_wallet_spelling(player) ELSE player END;
    END IF;

    size := jsonb_array_length(names);
    FOR place IN 1 .. size LOOP
        item := names ->> (place - 1);
        claims[place] := reward_claim_request(resource, token, player, id_type,
            event => reward_item_event(event, place),
            item => item,
            amount => reward_item_amount(amounts, item),
            source_key => source_key,
            source_once => source_once,
            allow_random_look => may_be_random,
            bundle => reward_bundle_place(place, size),
            metadata => nullif(request -> 'metadata', 'null'));
        IF is_spend THEN
            claims[place] := reward_spend_claim(claims[place], is_cost => place <= spend.costs);
        END IF;
    END LOOP;
END
$$;
