-- Reads of one event, and of the entries that did not reach the wallet.

-- Where an entry is, in the words of ledger_get.
CREATE OR REPLACE FUNCTION reward_delivery_of(id bigint) RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(
        (SELECT CASE WHEN due_ms IS NOT NULL THEN 'outbox' WHEN state = 'dead' THEN 'dead_letter'
            WHEN state = 'delivered' AND note = 'credited' THEN 'wallet' ELSE state END FROM reward_outbox WHERE claim_id = id),
        (SELECT CASE WHEN first_id > id THEN NULL WHEN credited THEN 'wallet' ELSE 'delivered' END
            FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1),
        'discarded');
END
$$;

-- The delivery of the entry that is furthest from being applied.
CREATE OR REPLACE FUNCTION reward_least_delivery(ids bigint[]) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    states pg_catalog.text[] := '{dead_letter,discarded,outbox,delivered,wallet}';
    place  integer;
    id     bigint;
BEGIN
    FOREACH id IN ARRAY coalesce(ids, '{}') LOOP
        place := least(place, array_position(states, reward_delivery_of(id)));
    END LOOP;
    RETURN states[place];
END
$$;

-- The ids of an event's claims, or null if it was not granted. The keys are those of the player and the event.
CREATE OR REPLACE FUNCTION reward_claims_of_keys(player text, event text, player_key bigint, canonical text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
DECLARE
    first pg_catalog.record;
BEGIN
    SELECT claim_id, coalesce(player_text, player_id::text) AS player, receipt INTO first
    FROM reward_claim_spelled(player_key, event, canonical);
    IF NOT FOUND THEN
        RETURN NULL;
    ELSIF first.player <> player AND reward_player_canonical(first.player) <> reward_player_canonical(player) THEN
        RETURN NULL;
    ELSIF (reward_receipt_extras(first.receipt)).bundle IS NULL THEN
        RETURN ARRAY[first.claim_id];
    END IF;
    RETURN reward_claims_of_bundle(first.claim_id);
END
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_event(player text, event text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
DECLARE
    parsed pg_catalog.record := reward_player(player, reward_player_id_type());
BEGIN
    RETURN reward_claims_of_keys(player, event, parsed.key, reward_event_key(event, parsed.canonical, true));
END
$$;

CREATE OR REPLACE FUNCTION reward_reversals_of(claims bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN ARRAY(SELECT reversal_id FROM reward_reversal WHERE claim_id = ANY (claims));
END
$$;

-- The entries that take these claims back: their reversals and their parts.
CREATE OR REPLACE FUNCTION reward_refunds_of(claims bigint[]) RETURNS bigint[]
LANGUAGE sql STABLE AS $$ SELECT reward_reversals_of(claims) || reward_part_ids(claims) $$;

-- The dead letters among `ids`. A grant that never arrived and its reversal cancel each other, so neither is owed.
-- If the grant may have arrived, its reversal is owed. A part stays owed after its return.
CREATE OR REPLACE FUNCTION reward_owed(ids bigint[])
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint, problem text)
LANGUAGE sql STABLE AS $$
    SELECT e.*, o.note FROM reward_outbox o, reward_entries(ARRAY[o.claim_id]) e
    WHERE o.claim_id = ANY (ids) AND o.state = 'dead'
        AND CASE o.claim_id WHEN o.about THEN e.amount < 0 OR reward_reversals_of(ARRAY[o.about]) = '{}'
            ELSE NOT EXISTS (SELECT FROM reward_outbox g
                WHERE g.claim_id = o.about AND g.state NOT IN ('delivered', 'leased') AND NOT g.in_doubt) END
    ORDER BY o.claim_id
$$;

CREATE OR REPLACE FUNCTION ledger_owed(player text DEFAULT NULL, event text DEFAULT NULL, source_key text DEFAULT NULL)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint, problem text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
    ids    bigint[];
BEGIN
    IF num_nonnulls(player, event, source_key) = 0 THEN
        ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE state = 'dead');
    ELSIF num_nonnulls(player, event) = 0 THEN
        ids := ARRAY(SELECT reward_claims_of_source(source_key));
    ELSIF num_nonnulls(player, event) = 2 AND source_key IS NULL THEN
        ids := reward_claims_of_event(player, event);
    ELSE
        RAISE 'pass a player and an event, or a source key, or nothing' USING ERRCODE = '23514';
    END IF;
    ids := ids || reward_refunds_of(ids);
    RETURN QUERY SELECT * FROM reward_owed(ids);
END
$$;

-- Adds what dead letters have not taken back. One with a positive amount is an undelivered grant, which the player does not owe.
CREATE OR REPLACE FUNCTION reward_with_owed(result jsonb, player text, event text, source_key text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF result ->> 'delivery' = 'dead_letter' THEN
        RETURN result || (SELECT jsonb_build_object('owed', coalesce(jsonb_object_agg(item, total::text), '{}')) FROM (
            SELECT item, -sum(amount) AS total FROM ledger_owed(player, event, source_key) WHERE amount < 0 GROUP BY item) totals);
    END IF;
    RETURN result || '{"owed": {}}';
END
$$;

-- The record of a void that has no grant, or null if there is no such void. A source key's void has the player key 0.
CREATE OR REPLACE FUNCTION reward_void_record(player_key bigint, key text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
    cause pg_catalog.text;
BEGIN
    SELECT reason INTO cause FROM reward_void WHERE player_id = player_key AND event_key = key;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    RETURN jsonb_build_object('voided', true, 'reason', cause) || '{"player_id": null, "reward_event_id": null, "claim_id": null,
        "items": {}, "cost": {}, "source_key": null, "metadata": {}, "granted_at_ms": null, "delivery": null}';
END
$$;

-- The record of one event's claims, as the HTTP API's RewardRecord without `owed`.
CREATE OR REPLACE FUNCTION reward_record(ids bigint[], OUT result jsonb)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    entries pg_catalog.record;
    parts   bigint[];
BEGIN
    SELECT min(v.reason) AS reason, array_remove(array_agg(v.reversal_id), NULL) AS reversals,
        bool_or(reward_may_have_parts(c.receipt)) AS may_have_parts,
        jsonb_object_agg(c.item, c.amount::text) FILTER (WHERE NOT reward_is_cost(c.item)) AS items,
        jsonb_object_agg(reward_item_name(c.item), c.amount::text) FILTER (WHERE reward_is_cost(c.item)) AS cost
    INTO entries
    FROM reward_claim c LEFT JOIN LATERAL (SELECT * FROM reward_reversal v WHERE v.claim_id = c.claim_id LIMIT 1) v ON true
    WHERE c.claim_id = ANY (ids);
    IF entries.may_have_parts THEN
        parts := reward_part_ids(ids);
    END IF;

    SELECT jsonb_build_object('voided', cardinality(entries.reversals) = cardinality(ids), 'reason', entries.reason,
        'player_id', coalesce(c.player_text, c.player_id::text), 'reward_event_id', c.reward_event_id, 'claim_id', c.claim_id::text,
        'items', coalesce(entries.items, '{}'), 'cost', coalesce(entries.cost, '{}'),
        'source_key', (reward_receipt_extras(c.receipt)).source_key, 'metadata', reward_receipt_metadata(c.receipt),
        'granted_at_ms', c.recorded_at_ms::text, 'delivery', reward_least_delivery(ids || entries.reversals || parts))
    INTO result FROM reward_claim c WHERE c.claim_id = ids[1];
    IF parts <> '{}' THEN
        result := result || jsonb_strip_nulls(jsonb_build_object('refunded', reward_refunded(ids)));
    END IF;
END
$$;

-- It is stable, so that all of its statements see one snapshot.
CREATE OR REPLACE FUNCTION reward_event_record(player text, event text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused    pg_catalog.text := reward_check_import();
    parsed    pg_catalog.record := reward_player(player, reward_player_id_type());
    canonical pg_catalog.text := reward_event_key(event, parsed.canonical, true);
    ids       bigint[] := reward_claims_of_keys(player, event, parsed.key, canonical);
BEGIN
    IF ids IS NOT NULL THEN
        RETURN reward_record(ids);
    END IF;
    unused := reward_check_complete('event id', event, true, NULL);
    RETURN reward_void_record(parsed.key, canonical);
END
$$;

-- The record of an event, or of a source key's first grant. Only the type of `home` is used.
CREATE OR REPLACE FUNCTION ledger_internal_record(player text, event text, source_key text, OUT result jsonb, OUT home ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(home)@;
BEGIN
    IF source_key IS NULL THEN
        result := reward_event_record(player, event);
    ELSIF num_nonnulls(player, event) > 0 THEN
        RAISE 'pass a player and an event, or a source key' USING ERRCODE = '23514';
    ELSE
        PERFORM reward_check_source_key(source_key), reward_check_import();
        SELECT reward_record(reward_claims_of_bundle(claim_id)) INTO result FROM reward_claim WHERE redeemed_source = source_key;
        IF NOT FOUND THEN
            unused := reward_check_complete('source key', source_key, true, NULL);
            result := reward_void_record(0, 'source_key ' || source_key);
        END IF;
    END IF;
    IF result IS NOT NULL THEN
        result := reward_with_owed(result, result ->> 'player_id', result ->> 'reward_event_id', NULL);
    END IF;
END
$$;

-- The record in the columns of ledger_get.
CREATE OR REPLACE FUNCTION reward_get(player text, event text, OUT status text, OUT claim_id ledger_number, OUT items jsonb,
    OUT source_key text, OUT metadata jsonb, OUT granted_at_ms bigint, OUT delivery text, OUT reason text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused pg_catalog.text;
    r      pg_catalog.jsonb := reward_event_record(player, event);
BEGIN
    status := CASE r ->> 'voided' WHEN 'true' THEN 'voided' WHEN 'false' THEN 'granted' END;
    reason := r ->> 'reason';
    claim_id := r ->> 'claim_id';
    IF claim_id IS NULL THEN
        RETURN;
    END IF;
    items := r -> 'items';
    source_key := r ->> 'source_key';
    metadata := r -> 'metadata';
    granted_at_ms := r ->> 'granted_at_ms';
    delivery := r ->> 'delivery';
    IF r -> 'cost' <> '{}' THEN
        items := items || (SELECT jsonb_object_agg(key, '-' || value) FROM jsonb_each_text(r -> 'cost'));
    END IF;
    -- For ledger_refunded.
    IF source_key IS NOT NULL THEN
        unused := set_config('reward.refunded', coalesce(r ->> 'refunded', '{}'), true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_get(player @ANY_OF(text, bigint, uuid)@, event text)
RETURNS TABLE (status text, claim_id ledger_number, items jsonb, source_key text, metadata jsonb, granted_at_ms bigint,
    delivery text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
BEGIN
    RETURN QUERY SELECT * FROM reward_get(player::text, event) g WHERE g.status IS NOT NULL;
END
$$;
