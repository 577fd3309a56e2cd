-- Voids whose reversals the ledger applies itself. They are split by privilege as in grants.sql.

-- The ledger_entry_kind of a void's entries. A spend begins with a cost, whose reversal raises the balance.
CREATE OR REPLACE FUNCTION reward_void_kind(entries ledger_entry[]) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN (entries[1]).amount > 0 THEN 'spend_reversal' ELSE 'reversal' END
$$;

-- The entries of refunds whose rows have just been closed. It changes the kept balances.
CREATE OR REPLACE FUNCTION reward_refund_entries(wallet text, ids bigint[], OUT entries ledger_entry[])
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
    added  pg_catalog.record;
BEGIN
    entries := ARRAY(SELECT ROW(e.*)::ledger_entry FROM reward_entries(ids) e);
    IF wallet <> reward_kept_wallet() AND ids <> '{}' THEN
        unused := reward_check_guarded(wallet);
    ELSIF wallet = reward_kept_wallet() AND ids <> '{}' THEN
        added := reward_add_to_balances(entries, reward_void_kind(entries));
        unused := reward_check_holdable(added, reward_void_kind(entries));
        unused := set_config('reward.new_balances', added.balances::text, true);
    END IF;
END
$$;

-- Voids an event, or a source key if `by_source`. With a wallet function, the caller must pass `entries` to it. `held` counts
-- the reversals that became dead letters instead.
CREATE OR REPLACE FUNCTION ledger_internal_void(by_source boolean, subject text, event text, reason text,
    OUT wallet text, OUT entries ledger_entry[], OUT held ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(held)@;
    ids    bigint[];
BEGIN
    unused := reward_begin(true);
    wallet := reward_wallet();
    -- Older calls may have granted an incomplete id, which must remain voidable.
    IF by_source THEN
        PERFORM reward_check_complete('source key', subject, true, NULL)
        WHERE NOT EXISTS (SELECT FROM reward_claim WHERE redeemed_source = subject);
        ids := ARRAY(SELECT reward_void_source(subject, reason, wallet IS NOT NULL));
    ELSE
        PERFORM reward_check_complete('event id', event, true, NULL)
        FROM reward_player(subject) p WHERE NOT EXISTS (SELECT FROM reward_claim_of(p.key, event));
        ids := ARRAY(SELECT reward_void_event(subject, event, reason, wallet IS NOT NULL));
    END IF;
    held := cardinality(ids);
    ids := ARRAY(SELECT id FROM unnest(ids) id WHERE (SELECT state FROM reward_outbox WHERE claim_id = id) <> 'dead');
    held := held - cardinality(ids);
    entries := reward_refund_entries(wallet, ids);
END
$$;

-- Turns a reversal or a part of this transaction, which the wallet has rejected, into a dead letter.
CREATE OR REPLACE FUNCTION ledger_internal_hold(reversal bigint, problem text, OUT id ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
BEGIN
    IF reward_keeps_balances() THEN
        RAISE 'only the ledger may write its balances, and it has applied that reversal' USING ERRCODE = 'FN011';
    END IF;
    unused := reward_outbox_hold(reversal, problem);
    id := reversal;
END
$$;

-- The claims of a source key, or else of a player's event.
CREATE OR REPLACE FUNCTION reward_claims_of_subject(by_source boolean, subject text, event text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF by_source THEN
        RETURN ARRAY(SELECT reward_claims_of_source(subject));
    END IF;
    RETURN reward_claims_of_event(subject, event);
END
$$;

-- Where the reversals and parts of an event or a source key are, including earlier ones. `delivery` is null if there are none.
CREATE OR REPLACE FUNCTION ledger_internal_reversals(by_source boolean, subject text, event text,
    OUT reversals ledger_number, OUT delivery text, OUT problem text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(reversals)@;
    claims bigint[] := reward_claims_of_subject(by_source, subject, event);
    ids    bigint[] := reward_refunds_of(claims);
BEGIN
    reversals := cardinality(ids);
    delivery := reward_least_delivery(ids);
    IF delivery = 'delivered' THEN
        delivery := 'outbox';
    ELSIF delivery IN ('dead_letter', 'discarded') THEN
        problem := coalesce(
            (SELECT 'still owed: ' || string_agg(format('%s %s', -amount, item), ', ' ORDER BY first) || '; ' || min(cause)
                FROM (SELECT o.item, sum(o.amount), min(o.id), min(o.problem) FROM reward_owed(ids) o GROUP BY 1) sums (item, amount, first, cause)),
            (SELECT min(note) FROM reward_outbox WHERE claim_id = ANY (ids) AND state = 'dead'),
            'the reversal was discarded');
        delivery := 'dead_letter';
    END IF;
END
$$;

-- Passes the entries of a void or a partial refund to the wallet function, and holds those that it rejects. Returns the new balances.
CREATE OR REPLACE FUNCTION reward_take_back(wallet text, entries ledger_entry[], path text, deferred text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    kind   pg_catalog.text := reward_void_kind(entries);
    result pg_catalog.record;
BEGIN
    path := reward_wallet_path(wallet, path);
    FOR place IN 1 .. cardinality(entries) LOOP
        result := reward_wallet_apply(wallet, entries[place:place], ARRAY[kind], path, deferred);
        IF result.error_code IS NULL THEN
            balances := coalesce(balances, '{}') || jsonb_build_object((entries[place]).item, result.balances[1]::text);
        ELSE
            PERFORM reward_check_holdable(result, kind), ledger_internal_hold((entries[place]).id, result.error_message);
        END IF;
    END LOOP;
END
$$;

-- The caller's side of reward_refund_entries. Returns the new balances.
CREATE OR REPLACE FUNCTION reward_apply_refunds(wallet text, entries ledger_entry[], path text, deferred text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
BEGIN
    IF wallet = reward_kept_wallet() THEN
        SELECT jsonb_object_agg(e.item, (current_setting('reward.new_balances')::text[])[e.ordinality] ORDER BY e.ordinality)
        INTO balances FROM unnest(entries) WITH ORDINALITY e;
    ELSIF wallet IS NOT NULL THEN
        balances := reward_take_back(wallet, entries, path, deferred);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund(by_source boolean, subject text, event text, reason text, wait interval, path text,
    OUT outcome text, OUT reversals bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused pg_catalog.text := reward_set_lock_timeout(wait);
    -- The caller's own earlier writes may not satisfy their deferred constraints yet.
    checks pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    voided pg_catalog.record;
    owed   pg_catalog.record;
BEGIN
    voided := ledger_internal_void(by_source, subject, event, reason);
    reversals := cardinality(voided.entries) + voided.held;
    balances := reward_apply_refunds(voided.wallet, voided.entries, path, checks);
    outcome := CASE reversals WHEN 0 THEN 'voided' ELSE 'reversed' END;
    owed := ledger_internal_reversals(by_source, subject, event);
    delivery := owed.delivery;
    problem := owed.problem;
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
