-- Voids whose reversals the ledger applies itself, and the read of one event. They are split by privilege as in grants.sql.

-- Voids an event, or a source key if `by_source`. With a wallet, the caller must pass `entries` to it. `held` counts the
-- reversals that became dead letters instead.
CREATE OR REPLACE FUNCTION ledger_internal_void(by_source boolean, subject text, event text, reason text,
    OUT wallet text, OUT entries ledger_entry[], OUT held ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(held)@;
    ids    bigint[];
BEGIN
    unused := reward_begin(true);
    wallet := reward_wallet();
    -- The reversals are written as open rows, and closed below.
    unused := set_config('reward.credits_wallet', 'on', true);
    -- Older calls may have granted an incomplete id, which must remain voidable.
    IF by_source THEN
        PERFORM reward_check_complete('source key', subject, true, NULL)
        WHERE NOT EXISTS (SELECT FROM reward_claim WHERE redeemed_source = subject);
        ids := ARRAY(SELECT reward_void_source(subject, reason, false));
    ELSE
        PERFORM reward_check_complete('event id', event, true, NULL)
        FROM reward_player(subject) p WHERE NOT EXISTS (SELECT FROM reward_claim_of(p.key, event));
        ids := ARRAY(SELECT reward_void_event(subject, event, reason, false));
    END IF;
    unused := set_config('reward.credits_wallet', '', true);
    held := cardinality(ids);
    IF wallet IS NOT NULL THEN
        ids := ARRAY(SELECT id FROM unnest(ids) id WHERE reward_outbox_close(id));
    END IF;
    held := held - cardinality(ids);
    entries := ARRAY(SELECT ROW(e.*)::ledger_entry FROM reward_entries(ids) e);
END
$$;

-- Turns a reversal of this transaction, which the wallet has rejected, into a dead letter.
CREATE OR REPLACE FUNCTION ledger_internal_hold(reversal bigint, problem text, OUT id ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
BEGIN
    unused := reward_outbox_hold(reversal, problem);
    id := reversal;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund(by_source boolean, subject text, event text, reason text, wait interval, path text,
    OUT outcome text, OUT reversals bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused pg_catalog.text := set_config('lock_timeout', greatest(1, 1000 * date_part('epoch', wait))::integer::text, true);
    -- The caller's own earlier writes may not satisfy their deferred constraints yet.
    checks pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    voided pg_catalog.record := ledger_internal_void(by_source, subject, event, reason);
BEGIN
    reversals := cardinality(voided.entries) + voided.held;
    problem := CASE WHEN voided.held > 0 THEN reward_undelivered_grant_note() END;
    FOR place IN 1 .. cardinality(voided.entries) LOOP
        EXIT WHEN voided.wallet IS NULL;
        BEGIN
            balances := coalesce(balances, '{}') || jsonb_build_object(
                (voided.entries[place]).item, (reward_call_wallet(voided.wallet, voided.entries[place:place], path, checks))[1]::text);
        EXCEPTION WHEN SQLSTATE 'FN008' THEN
            problem := SQLERRM;
            PERFORM ledger_internal_hold((voided.entries[place]).id, problem);
        END;
    END LOOP;
    outcome := CASE reversals WHEN 0 THEN 'voided' ELSE 'reversed' END;
    delivery := CASE WHEN problem IS NOT NULL THEN 'dead_letter' WHEN reversals > 0 THEN reward_delivery(voided.wallet) END;
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_event(player @ANY_OF(text, bigint, uuid)@, event text, reason text, wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT reversals ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(reversals)@;
BEGIN
    SELECT * INTO outcome, reversals, delivery, balances, problem FROM reward_refund(false, player::text, event, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_source_key(source_key text, reason text, wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT reversals ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(reversals)@;
BEGIN
    SELECT * INTO outcome, reversals, delivery, balances, problem FROM reward_refund(true, source_key, NULL, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

-- Where an entry is, in the words of ledger_get.
CREATE OR REPLACE FUNCTION reward_delivery_of(id bigint) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT coalesce(
        (SELECT CASE WHEN due_ms IS NOT NULL THEN 'outbox' WHEN state = 'dead' THEN 'dead_letter'
            WHEN state = 'delivered' AND note = 'credited' THEN 'wallet' ELSE state END FROM reward_outbox WHERE claim_id = id),
        (SELECT CASE WHEN first_id > id THEN NULL WHEN credited THEN 'wallet' ELSE 'delivered' END
            FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1),
        'discarded')
$$;

CREATE OR REPLACE FUNCTION ledger_get(player @ANY_OF(text, bigint, uuid)@, event text)
RETURNS TABLE (status text, claim_id ledger_number, items jsonb, source_key text, metadata jsonb, granted_at_ms bigint,
    delivery text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused    text := @ENTER_SCHEMA_OF(claim_id)@;
    parsed    record := reward_player(player::text, reward_player_id_type());
    canonical text := reward_event_key(event, parsed.canonical, true);
    granted   record;
BEGIN
    unused := reward_check_import();
    SELECT * INTO granted FROM reward_claim_spelled(parsed.key, event, canonical) c
    WHERE reward_player_canonical(coalesce(c.player_text, c.player_id::text)) = reward_player_canonical(player::text);
    IF NOT FOUND THEN
        unused := reward_check_complete('event id', event, true, NULL);
        SELECT 'voided', v.reason INTO status, reason FROM reward_void v WHERE v.player_id = parsed.key AND v.event_key = canonical;
        IF FOUND THEN
            RETURN NEXT;
        END IF;
        RETURN;
    END IF;

    -- A bundle has the delivery of the item that is furthest from the player.
    SELECT CASE WHEN bool_and(v.reason IS NOT NULL) THEN 'voided' ELSE 'granted' END, jsonb_object_agg(c.item, c.amount::text), min(v.reason),
        (array_agg(state ORDER BY array_position('{dead_letter,discarded,outbox}', state)))[1]
    INTO status, items, reason, delivery
    FROM unnest(reward_claims_of_bundle(granted.claim_id)) id, reward_delivery_of(id) state,
        LATERAL (SELECT * FROM reward_claim c WHERE c.claim_id = id LIMIT 1) c
        LEFT JOIN LATERAL (SELECT * FROM reward_reversal v WHERE v.claim_id = id LIMIT 1) v ON true;
    claim_id := granted.claim_id;
    source_key := (reward_receipt_extras(granted.receipt)).source_key;
    metadata := reward_receipt_metadata(granted.receipt);
    granted_at_ms := granted.recorded_at_ms;
    RETURN NEXT;
END
$$;
