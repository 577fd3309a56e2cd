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
BEGIN
    RETURN (SELECT state FROM unnest(ids) id, reward_delivery_of(id) state
        ORDER BY array_position('{dead_letter,discarded,outbox,delivered,wallet}', state) LIMIT 1);
END
$$;

-- The ids of an event's claims, or null if it was not granted.
CREATE OR REPLACE FUNCTION reward_claims_of_event(player text, event text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
DECLARE
    parsed    pg_catalog.record := reward_player(player, reward_player_id_type());
    canonical pg_catalog.text := reward_event_key(event, parsed.canonical, true);
BEGIN
    RETURN (SELECT reward_claims_of_bundle(c.claim_id) FROM reward_claim_spelled(parsed.key, event, canonical) c
        WHERE reward_player_canonical(coalesce(c.player_text, c.player_id::text)) = reward_player_canonical(player));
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

-- It is stable, so that all of its statements see one snapshot.
CREATE OR REPLACE FUNCTION reward_get(player text, event text, OUT status text, OUT claim_id ledger_number, OUT items jsonb,
    OUT source_key text, OUT metadata jsonb, OUT granted_at_ms bigint, OUT delivery text, OUT reason text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused pg_catalog.text := reward_check_import();
    ids    bigint[] := reward_claims_of_event(player, event);
BEGIN
    IF ids IS NULL THEN
        unused := reward_check_complete('event id', event, true, NULL);
        SELECT 'voided', v.reason INTO status, reason FROM reward_player(player, reward_player_id_type()) p, LATERAL (
            SELECT * FROM reward_void WHERE player_id = p.key AND event_key = reward_event_key(event, p.canonical, true) LIMIT 1) v;
        RETURN;
    END IF;

    SELECT c.claim_id, (reward_receipt_extras(c.receipt)).source_key, reward_receipt_metadata(c.receipt), c.recorded_at_ms
    INTO claim_id, source_key, metadata, granted_at_ms FROM reward_claim c WHERE c.claim_id = ids[1];

    SELECT CASE WHEN bool_and(v.reason IS NOT NULL) THEN 'voided' ELSE 'granted' END, min(v.reason),
        jsonb_object_agg(reward_item_name(c.item), reward_wallet_amount(c.item, c.amount)::text)
    INTO status, reason, items
    FROM reward_claim c LEFT JOIN LATERAL (SELECT * FROM reward_reversal v WHERE v.claim_id = c.claim_id LIMIT 1) v ON true
    WHERE c.claim_id = ANY (ids);

    delivery := reward_least_delivery(ids || reward_refunds_of(ids));
    -- For ledger_refunded.
    IF source_key IS NOT NULL THEN
        unused := set_config('reward.refunded', coalesce(reward_refunded(ids), '{}')::text, true);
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
