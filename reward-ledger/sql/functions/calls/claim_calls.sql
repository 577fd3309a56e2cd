-- An application's claims: validates their arguments, and turns refusals into errors.

CREATE OR REPLACE FUNCTION reward_check_source_key(source_key text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (octet_length(source_key) <= 512 AND source_key ~ '^[!-~]+$') IS NOT true THEN
        RAISE 'the source key must be 1 to 512 visible ASCII characters' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_refuse(resource text, token bigint, event text, d reward_decision) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    differing pg_catalog.text;
BEGIN
    PERFORM reward_check_token(resource, token, d.seen);
    SELECT string_agg(name, ', ' ORDER BY place) INTO differing
    FROM unnest(reward_conflict_fields()) WITH ORDINALITY AS f (name, place)
    WHERE d.fields & reward_conflict_in(name) <> 0;
    RAISE USING ERRCODE = 'FN003',
        CONSTRAINT = CASE d.outcome WHEN 'source' THEN 'source_key' WHEN 'voided' THEN 'void' ELSE 'reward_event_id' END,
        MESSAGE = CASE d.outcome
            WHEN 'source' THEN format('the source key was already redeemed with a different %s', differing)
            WHEN 'voided' THEN format('the event %s was voided: %s', event, d.reason)
            WHEN 'spelling' THEN format('%s is another spelling of %s, which was already granted; use that id', event, d.earlier)
            ELSE format('the event id %s was already used with a different %s', event, differing) END;
END
$$;

-- The names of an event's items, in the order of Bundle::new, as a JSON array.
CREATE OR REPLACE FUNCTION reward_item_names(items jsonb, OUT names jsonb)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    names := jsonb_path_query_array(items, 'strict $.keyvalue().key', silent => true);
    IF coalesce(jsonb_array_length(names), 0) NOT BETWEEN 1 AND 32 THEN
        RAISE 'items must be a JSON object with 1 to 32 entries, such as {"gold": 500}' USING ERRCODE = '23514';
    ELSIF jsonb_array_length(names) > 1 THEN
        SELECT jsonb_agg(name ORDER BY convert_to(name, 'UTF8')) INTO names FROM jsonb_object_keys(items) name;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_item_amount(items jsonb, item text, OUT amount bigint)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    digits pg_catalog.text := items ->> item;
BEGIN
    IF reward_is_plain_number(digits) THEN
        amount := digits::bigint;
        RETURN;
    END IF;
    amount := reward_bigint(digits);
    IF amount IS NULL THEN
        RAISE 'the amount of % must be a 64-bit integer', quote_literal(left(item, 128)) USING ERRCODE = '23514';
    END IF;
END
$$;

-- Validates the claim of one item, apart from its token. An unfenced claim has no resource, and token 0.
CREATE OR REPLACE FUNCTION reward_claim_request(resource text, token bigint, player text, id_type text, event text, item text,
    amount bigint, source_key text, source_once boolean, allow_random_look boolean, bundle integer, metadata jsonb, OUT r reward_request)
LANGUAGE plpgsql AS $$
DECLARE
    unused    pg_catalog.text;
    parsed    pg_catalog.record;
    canonical pg_catalog.text;
    key       bigint;
    spelling  pg_catalog.text;
BEGIN
    -- For the usual number, the call would cost more than its work.
    IF id_type <> 'uuid' AND reward_is_plain_number(player) THEN
        canonical := player;
        key := player::bigint;
    ELSE
        parsed := reward_player(player, id_type);
        canonical := parsed.canonical;
        key := parsed.key;
        spelling := nullif(player, key::text);
    END IF;
    IF amount IS NULL OR amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', amount USING ERRCODE = '23514';
    ELSIF source_key IS NOT NULL THEN
        unused := reward_check_source_key(source_key);
    ELSIF source_once THEN
        RAISE 'source_once requires a source key' USING ERRCODE = '23514';
    END IF;
    r := ROW(convert_to(resource, 'UTF8'), token, key, spelling, NULL,
        event, reward_event_key(event, canonical, allow_random_look), item, amount, NULL,
        source_key, source_once IS true, bundle, reward_now_ms(), NULL)::reward_request;
    r.receipt := reward_receipt_draft(r, resource, metadata);
END
$$;
