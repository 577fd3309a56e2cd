-- Partial refunds. The rules are those of core/refund.rs, and the functions are split by privilege as in grants.sql.

-- Records what a notice takes of one claim beyond its earlier parts. `entry` is null if that is nothing.
-- `r` is a parameter only so that its type is fixed here.
CREATE OR REPLACE FUNCTION reward_take_part(purchase reward_claim, refunded bigint, price bigint, reason text,
    OUT entry ledger_entry, OUT r reward_request)
LANGUAGE plpgsql AS $$
DECLARE
    extras pg_catalog.record := reward_receipt_extras(purchase.receipt);
BEGIN
    -- The operator / would round the share up to its scale.
    SELECT div(purchase.amount::numeric * refunded, price) - coalesce(sum(p.amount), 0),
        reward_part_prefix(purchase.claim_id) || (count(*) + 1)::text
    INTO r.amount, r.event FROM reward_parts_of(purchase.player_id, purchase.claim_id) p;
    IF r.amount <= 0 THEN
        RETURN;
    END IF;
    r.token := 0;
    r.player_id := purchase.player_id;
    r.player_text := purchase.player_text;
    r.event_key := r.event;
    r.item := purchase.item;
    r.source_key := extras.source_key;
    r.at_ms := reward_now_ms();
    r.receipt := reward_receipt_draft(r, NULL, jsonb_build_object('event', reward_bundle_event(purchase.reward_event_id, extras.bundle),
        'price', price::text, 'reason', reason, 'refunded', refunded::text)) || reward_part_field();
    r.item := reward_cost_prefix() || r.item;
    -- Only an entry with an outbox row can become a dead letter.
    entry := reward_entry((reward_claim_store(ARRAY[r], NULL, 'caller'))[1], r);
END
$$;

-- The claims of a locked source key's purchase that are not voided. Fails unless the key has paid for one delivered event.
CREATE OR REPLACE FUNCTION reward_refundable_claims(source_key text) RETURNS SETOF reward_claim
LANGUAGE plpgsql STABLE AS $$
DECLARE
    first pg_catalog.record;
    claim pg_catalog.record;
BEGIN
    IF EXISTS (SELECT FROM reward_void WHERE player_id = 0 AND event_key = 'source_key ' || source_key) THEN
        RETURN;
    END IF;
    SELECT claim_id, (reward_receipt_extras(receipt)).source_once INTO first FROM reward_claim WHERE redeemed_source = source_key;
    IF NOT FOUND THEN
        RAISE 'no purchase with the source key % has been granted; send the refund again after its grant', source_key
            USING ERRCODE = 'FN012';
    ELSIF NOT first.source_once THEN
        RAISE 'the source key % may pay for several events, so it has no one price; void the key or one of its events', source_key
            USING ERRCODE = 'FN003', CONSTRAINT = 'source_key';
    END IF;
    FOR claim IN
        SELECT c.* FROM unnest(reward_claims_of_bundle(first.claim_id)) WITH ORDINALITY AS item (id, place),
            LATERAL (SELECT * FROM reward_claim WHERE claim_id = id LIMIT 1) c
        WHERE (SELECT true FROM reward_reversal v WHERE v.claim_id = id) IS NULL ORDER BY place
    LOOP
        IF reward_outbox_state(claim.claim_id) <> 'delivered' THEN
            RAISE 'the purchase with the source key % has not reached the wallet; retry its dead letter, and send the refund again',
                source_key USING ERRCODE = 'FN012';
        END IF;
        RETURN NEXT claim;
    END LOOP;
END
$$;

-- Records the parts of a total below the price, and changes the kept balances. With a wallet function, the caller must pass
-- `entries` to it. `size` is their number.
CREATE OR REPLACE FUNCTION ledger_internal_refund_part(source_key text, refunded bigint, price bigint, reason text,
    OUT outcome text, OUT wallet text, OUT entries ledger_entry[], OUT size ledger_number, OUT balances bigint[])
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(size)@;
    added  record;
BEGIN
    IF price IS NULL OR price < 1 THEN
        RAISE 'the price must be 1 or more, not %', price USING ERRCODE = '23514';
    ELSIF refunded IS NULL OR refunded NOT BETWEEN 0 AND price - 1 THEN
        RAISE 'refunded must be from 0 to the price, not %; pass the total that has been refunded so far', refunded
            USING ERRCODE = '23514';
    END IF;
    PERFORM reward_check_source_key(source_key), reward_receipt_text('reason', reason, 1, 256);
    PERFORM reward_begin(true), reward_check_numbering();
    PERFORM reward_check_complete('source key', source_key, true, NULL)
    WHERE NOT EXISTS (SELECT FROM reward_claim WHERE redeemed_source = source_key);
    wallet := reward_wallet();
    IF (wallet = reward_wallet_setting('wallet_spends')) IS NOT true THEN
        RAISE 'a partial refund needs a wallet function that takes spends; void the whole purchase, or register it with '
            'ledger_set_wallet(%, spends => true)%', coalesce(quote_literal(wallet), 'its name'),
            CASE WHEN wallet IS NULL THEN ', or let the ledger keep the balances: ' || reward_keep_remedy() ELSE '' END
            USING ERRCODE = '55000', CONSTRAINT = 'spends';
    END IF;
    unused := reward_lock_source(source_key);

    SELECT CASE count(*) WHEN 0 THEN 'voided' ELSE 'replayed' END, array_agg(part.entry) FILTER (WHERE (part.entry).id IS NOT NULL)
    INTO outcome, entries FROM reward_refundable_claims(source_key) purchase, reward_take_part(purchase, refunded, price, reason) part;
    size := coalesce(cardinality(entries), 0);
    IF size = 0 THEN
        RETURN;
    END IF;
    outcome := 'applied';
    unused := reward_check_guarded(wallet);
    IF wallet = reward_kept_wallet() THEN
        -- This kind allows a debt, and reports an overflow as a rejection.
        added := reward_add_to_balances(entries, 'spend_reversal');
        unused := reward_check_applied(added);
        balances := added.balances;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund_part(source_key text, refunded bigint, price bigint, reason text, wait interval, path text,
    OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused pg_catalog.text := reward_set_lock_timeout(wait);
    -- The caller's own earlier writes may not satisfy their deferred constraints yet.
    checks pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    taken  pg_catalog.record := ledger_internal_refund_part(source_key, refunded, price, reason);
BEGIN
    outcome := taken.outcome;
    entries := taken.size;
    IF entries = 0 THEN
        RETURN;
    END IF;
    delivery := 'wallet';
    IF taken.wallet = reward_kept_wallet() THEN
        SELECT jsonb_object_agg(e.item, taken.balances[e.ordinality]::text) INTO balances FROM unnest(taken.entries) WITH ORDINALITY e;
    ELSE
        balances := reward_take_back(taken.wallet, taken.entries, path, checks);
    END IF;
END
$$;

-- Takes back any share. The whole price is a void.
CREATE OR REPLACE FUNCTION reward_refund_share(source_key text, refunded bigint, price bigint, reason text, wait interval, path text,
    OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    owed pg_catalog.record;
BEGIN
    IF refunded = price AND price > 0 THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund(true, source_key, NULL, reason, wait, path);
        outcome := replace(outcome, 'reversed', 'applied');
    ELSE
        SELECT * INTO outcome, entries, delivery, balances FROM reward_refund_part(source_key, refunded, price, reason, wait, path);
        owed := ledger_internal_reversals(true, source_key, NULL);
        IF owed.delivery = 'dead_letter' AND outcome <> 'voided' THEN
            delivery := owed.delivery;
            problem := owed.problem;
        END IF;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_refund_part(source_key text, refunded bigint, price bigint, reason text,
    wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT entries ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(entries)@;
BEGIN
    SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund_share(source_key, refunded, price, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

-- What partial refunds have taken of an event that is not voided. It needs only the privilege of ledger_get, which cannot gain
-- a column and so leaves the amounts in a setting.
CREATE OR REPLACE FUNCTION ledger_refunded(player @ANY_OF(text, bigint, uuid)@, event text)
RETURNS TABLE (item text, amount ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(amount)@;
BEGIN
    PERFORM FROM ledger_get(player, event) g WHERE g.source_key IS NOT NULL;
    IF FOUND THEN
        RETURN QUERY SELECT key, value::ledger_number FROM jsonb_each_text(current_setting('reward.refunded')::jsonb)
            ORDER BY key COLLATE "C";
    END IF;
END
$$;
