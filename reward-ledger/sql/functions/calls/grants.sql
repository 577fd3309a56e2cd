-- Grants and spends that the ledger applies itself.
--
-- ledger_internal_grant records them with the owner's privileges, and changes the kept balances. The functions around it run
-- as their caller and call the wallet function. They have no SET clause for the search path, because it needs the caller's.

-- The outcome of a claim that was not applied. Raises a refusal, which for a spend includes a void.
CREATE OR REPLACE FUNCTION reward_grant_outcome(r reward_request, d reward_decision) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF d.outcome = 'replayed' AND d.reversal_id IS NOT NULL THEN
        d.outcome := 'voided';
    END IF;
    IF d.outcome NOT IN ('applied', 'replayed', 'voided') OR (d.outcome = 'voided' AND reward_is_cost(r.item)) THEN
        PERFORM reward_claim_refuse(convert_from(r.resource, 'UTF8'), greatest(r.token, 1), r.event, d);
    END IF;
    RETURN d.outcome;
END
$$;

-- Records all of the grants, or raises the first refusal. Two requests for one event or source key cause a unique violation.
-- The caller must pass `entries` to a wallet function; `owners` has the position of each one's request.
-- `claims` is a parameter only so that its type is fixed here.
CREATE OR REPLACE FUNCTION ledger_internal_grant(requests jsonb, OUT size ledger_number, OUT outcomes text[], OUT claim_ids bigint[],
    OUT wallet text, OUT entries ledger_entry[], OUT owners integer[], OUT claims reward_request[])
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused       text := @ENTER_SCHEMA_OF(size)@;
    -- The planner builds and frees these 512 KiB once in a session. glibc then keeps twice as much free memory (M_MMAP_THRESHOLD in
    -- mallopt(3)). Otherwise it returns a grant's memory to the kernel at each commit, and the next grant faults it in again.
    ballast      integer := octet_length(repeat(repeat(' ', 1024), 512));
    id_type      text;
    -- The claims to write next, and the positions of their requests.
    round        claims%TYPE;
    places       integer[];
    -- A bundle's first item decides whether it is voided, so its other items wait for a second round.
    later        claims%TYPE;
    later_places integer[];
    place        integer;
    request      jsonb;
    claim        record;
    split        record;
    -- Whether the round is known to have only a new grant.
    is_new       boolean;
    written      record;
    ids          bigint[];
    id           bigint;
    kind         text := 'grant';
    added        record;
BEGIN
    unused := reward_begin(true);
    unused := reward_check_numbering();
    wallet := reward_wallet();
    id_type := reward_player_id_type();
    size := jsonb_array_length(requests);
    FOR place IN 1 .. size LOOP
        request := requests -> (place - 1);
        IF reward_has_ordered_cost(request) THEN
            claims := ARRAY[reward_unsplit_claim(request, id_type)];
        ELSE
            claims := reward_grant_claims(request, id_type);
        END IF;
        claim := claims[1];
        round := round || claim;
        places := places || place;
        CONTINUE WHEN cardinality(claims) = 1;
        later := later || claims[2:];
        later_places := later_places || array_fill(place, ARRAY[cardinality(claims) - 1]);
    END LOOP;
    IF size = 1 AND claim.token > 0 AND claim.source_key IS NULL THEN
        is_new := reward_claim_lock_alone(claim);
    ELSE
        unused := reward_claim_lock(round, 0);
    END IF;
    IF jsonb_path_exists(requests, '$[*].cost') THEN
        IF reward_has_ordered_cost(requests) THEN
            split := reward_split_costs(requests, id_type, round, later, later_places);
            round := split.round;
            later := split.later;
            later_places := split.later_places;
        END IF;
        unused := reward_check_spends(wallet);
        kind := 'spend';
    END IF;

    LOOP
        IF is_new THEN
            ids := reward_claim_store(round, NULL, reward_delivery(wallet));
        ELSE
            written := reward_claim_write_plain(round, reward_delivery(wallet));
            ids := written.ids;
        END IF;
        FOR item IN 1 .. cardinality(round) LOOP
            place := places[item];
            claim := round[item];
            id := ids[item];
            IF id IS NOT NULL THEN
                outcomes[place] := 'applied';
                entries := entries || reward_entry(id, claim);
                owners := owners || place;
            ELSE
                -- A bundle counts as replayed while any of its items is not reversed.
                outcomes[place] := coalesce(
                    nullif(reward_grant_outcome(claim, written.decisions[item]), 'voided'), outcomes[place], 'voided');
                id := reward_receipt_id((written.decisions[item]).receipt);
            END IF;
            claim_ids[place] := coalesce(claim_ids[place], id);
        END LOOP;
        EXIT WHEN later IS NULL;
        is_new := false;
        round := NULL;
        places := NULL;
        FOR item IN 1 .. cardinality(later) LOOP
            CONTINUE WHEN claim_ids[later_places[item]] IS NULL;
            round := round || later[item];
            places := places || later_places[item];
        END LOOP;
        later := NULL;
        EXIT WHEN round IS NULL;
    END LOOP;

    -- The wallet gets one request after another, so that each sees the balances that it would see alone.
    IF later_places IS NOT NULL AND size > 1 THEN
        SELECT array_agg(entries[n]), array_agg(owners[n]) INTO entries, owners
        FROM (SELECT n FROM generate_subscripts(owners, 1) n ORDER BY owners[n], n) ordered;
    END IF;
    IF wallet <> reward_kept_wallet() AND owners IS NOT NULL THEN
        unused := reward_check_guarded(wallet);
    ELSIF wallet = reward_kept_wallet() AND owners IS NOT NULL THEN
        added := reward_add_to_balances(entries, kind);
        IF added.error_code IS NOT NULL THEN
            unused := reward_refuse_additions(added, entries, owners);
        END IF;
        unused := set_config('reward.new_balances', added.balances::text, true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_refusal(code text, message text, violated text) RETURNS reward_grant_result
LANGUAGE sql AS $$ SELECT ROW('refused', NULL, NULL, NULL, code, message, nullif(violated, ''), 0)::reward_grant_result $$;

-- Records requests and applies them to the wallet. `results` has an element for each.
--
-- If the wallet function fails, the caller must roll back. `results` then has only the refusals of the requests that caused it.
CREATE OR REPLACE FUNCTION reward_grant_together(requests jsonb, path text, deferred text,
    OUT results reward_grant_result[], OUT applied reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    granted  pg_catalog.record := ledger_internal_grant(requests);
    owners   integer[] := granted.owners;
    owner    integer;
    kinds    pg_catalog.text[];
    entry    pg_catalog.record;
    place    integer := 0;
    outcome  pg_catalog.text;
    balances pg_catalog.jsonb[];
BEGIN
    IF granted.wallet IS NOT NULL AND owners IS NOT NULL THEN
        IF granted.wallet = reward_kept_wallet() THEN
            applied.balances := current_setting('reward.new_balances')::bigint[];
        ELSE
            FOREACH owner IN ARRAY owners LOOP
                kinds := kinds || CASE WHEN reward_is_spend(requests -> (owner - 1)) THEN 'spend' ELSE 'grant' END;
            END LOOP;
            path := reward_wallet_path(granted.wallet, path);
            applied := reward_wallet_apply(granted.wallet, granted.entries, kinds, path, deferred);
            IF applied.error_code IS NOT NULL THEN
                IF granted.size > 1 THEN
                    results := reward_wallet_refusals(granted.wallet, granted.entries, kinds, owners, path, deferred);
                END IF;
                RETURN;
            END IF;
        END IF;
        FOREACH entry IN ARRAY granted.entries LOOP
            place := place + 1;
            owner := owners[place];
            balances[owner] := coalesce(balances[owner], '{}') || jsonb_build_object(entry.item, applied.balances[place]::text);
        END LOOP;
    END IF;
    IF reward_has_ordered_cost(requests) THEN
        balances := reward_balances_with_splits(balances);
    END IF;
    FOR place IN 1 .. granted.size LOOP
        outcome := granted.outcomes[place];
        results := results || ROW(outcome, granted.claim_ids[place],
            CASE outcome WHEN 'applied' THEN reward_delivery(granted.wallet) END,
            balances[place], NULL, NULL, NULL, 0)::reward_grant_result;
    END LOOP;
END
$$;

-- Applies one request in the caller's transaction, or raises its refusal.
CREATE OR REPLACE FUNCTION reward_grant_one(request jsonb, path text) RETURNS reward_grant_result
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text;
    limited boolean := reward_limit_lock_waits();
    granted pg_catalog.record;
BEGIN
    IF request ->> 'token' IS NOT NULL THEN
        unused := ledger_take_over(request ->> 'resource', (request ->> 'token')::bigint);
    END IF;
    granted := reward_grant_together(jsonb_build_array(request), path, NULL);
    unused := reward_check_applied(granted.applied);
    unused := reward_lift_lock_limit(limited);
    RETURN granted.results[1];
END
$$;

CREATE OR REPLACE FUNCTION ledger_grant(player @ANY_OF(text, bigint, uuid)@, event text, items jsonb,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    source_key text DEFAULT NULL, source_once boolean DEFAULT NULL, metadata jsonb DEFAULT NULL, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    result record := reward_grant_one(jsonb_build_object(
        'player', player, 'event', event, 'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced,
        'source_key', source_key, 'source_once', source_once, 'metadata', metadata, 'allow_random_look', allow_random_look), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend(player @ANY_OF(text, bigint, uuid)@, event text, cost jsonb, items jsonb DEFAULT NULL,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false, metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event, 'cost', reward_plain_cost(cost),
        'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

-- Records an unfenced grant, or with `cost` a spend, that is in the wallet already. A wallet function must be registered. It is
-- called only if the event is voided later.
--
-- Pass adopted => true for what was paid before the application had the ledger, so that reports do not count it as new. The
-- mark is the metadata {"ledger.adopted": "true"}, as in types/claim_summary.rs, and any grant with that entry counts as
-- adopted. A replay does not change it.
CREATE OR REPLACE FUNCTION ledger_record_paid(player @ANY_OF(text, bigint, uuid)@, event text, items jsonb DEFAULT NULL,
    cost jsonb DEFAULT NULL, source_key text DEFAULT NULL, adopted boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(claim_id)@;
    limited boolean := reward_limit_lock_waits();
    request jsonb := jsonb_build_object('player', player, 'event', event, 'items', items, 'source_key', source_key,
        'unfenced', true, 'allow_random_look', true, 'metadata', CASE WHEN adopted THEN '{"ledger.adopted": "true"}'::jsonb END);
    granted record;
BEGIN
    IF cost IS NOT NULL THEN
        request := request || jsonb_build_object('cost', reward_plain_cost(cost));
    END IF;
    granted := ledger_internal_grant(jsonb_build_array(request));
    IF granted.wallet IS NULL THEN
        RAISE 'the outbox would deliver this event again; first register the wallet function with ledger_set_wallet'
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
    unused := reward_check_own_wallet(granted.wallet);
    outcome := granted.outcomes[1];
    claim_id := granted.claim_ids[1];
    unused := reward_lift_lock_limit(limited);
END
$$;
