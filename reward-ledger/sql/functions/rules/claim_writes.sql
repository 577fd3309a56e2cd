-- The one writer of claims, for the service and for applications.

-- Locks the fences, players, source keys and attempt ids of claims, each in a fixed order. Returns the new fences.
--
-- A new fence gets the token of the first round at once, which saves its update.
CREATE OR REPLACE FUNCTION reward_claim_lock(requests reward_request[], first_round_end integer, OUT created bytea[])
LANGUAGE plpgsql AS $$
BEGIN
    IF (requests[1]).attempt IS NULL THEN
        -- Such claims are never answered from an earlier attempt, so they raise existing fences at once too.
        INSERT INTO resource_fence AS f (resource, token)
        SELECT DISTINCT ON (resource) resource, token FROM unnest(requests) WHERE resource IS NOT NULL ORDER BY resource, token DESC
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    ELSE
        WITH inserted AS (
            INSERT INTO resource_fence (resource, token)
            SELECT DISTINCT ON (resource) resource, CASE WHEN ordinality <= first_round_end THEN token ELSE 0 END
            FROM unnest(requests) WITH ORDINALITY WHERE resource IS NOT NULL ORDER BY resource, ordinality
            ON CONFLICT (resource) DO UPDATE SET token = 0 WHERE false
            RETURNING resource
        )
        SELECT ARRAY(SELECT resource FROM inserted) INTO created;
    END IF;

    -- As reward_lock_subject. A replay does not wait for the other claims of its player or source key. An unfenced one waits for
    -- its player, because some row lock must make its commit wait for a synchronous standby.
    INSERT INTO reward_subject_lock
    SELECT DISTINCT ON (1) reward_subject_hash(player_id::text) FROM unnest(requests) r
    WHERE resource IS NULL OR (SELECT true FROM reward_claim_exists(r.player_id, r.event)) IS NULL ORDER BY 1
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
    FOR place IN 1 .. cardinality(requests) LOOP
        CONTINUE WHEN (requests[place]).source_key IS NULL;
        INSERT INTO reward_subject_lock
        SELECT DISTINCT reward_subject_hash(source_key) FROM unnest(requests) r
        WHERE source_key IS NOT NULL AND (SELECT true FROM reward_claim_exists(r.player_id, r.event)) IS NULL ORDER BY 1
        ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
        EXIT;
    END LOOP;

    -- A known attempt is locked so that it is not forgotten meanwhile.
    IF (requests[1]).attempt IS NOT NULL THEN
        PERFORM (SELECT true FROM claim_attempt a WHERE a.attempt_id = r.attempt FOR KEY SHARE),
            CASE WHEN r.attempt LIKE 'sql.%' THEN reward_store_derived_attempt(r.attempt) END
        FROM unnest(requests) r;
    END IF;
END
$$;

-- The same for one fenced claim without an attempt id or a source key. Starting the sorts above would cost more than the locks.
-- Returns true if the claim has raised its fence and is new, so that nothing can refuse it.
CREATE OR REPLACE FUNCTION reward_claim_lock_alone(r reward_request) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    is_raised boolean;
BEGIN
    INSERT INTO resource_fence AS f (resource, token) VALUES (r.resource, r.token)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    is_raised := FOUND;
    PERFORM FROM reward_claim_exists(r.player_id, r.event);
    IF FOUND THEN
        RETURN false;
    END IF;
    INSERT INTO reward_subject_lock VALUES (reward_subject_hash(r.player_id::text))
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
    -- A claim that was committed during the wait has this canonical event id.
    PERFORM FROM reward_event_is_known(r.player_id, r.event_key);
    RETURN is_raised AND NOT FOUND;
END
$$;

-- Inserts the rows of the claims that have a number in `ids`. `delivery` says who applies them: the 'outbox', the 'wallet' function,
-- or the 'caller', which may still turn one into a dead letter.
CREATE OR REPLACE FUNCTION reward_claim_insert(requests reward_request[], decisions reward_decision[], ids bigint[], delivery text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    new_ids   bigint[] := array_remove(ids, NULL);
    run_start integer := 1;
BEGIN
    WITH numbered AS (
        SELECT *, ids[ordinality] AS id, reward_derived_attempt(ids[ordinality], at_ms) AS derived
        FROM unnest(requests) WITH ORDINALITY WHERE ids[ordinality] IS NOT NULL OFFSET 0
    ), claims AS (
        INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
            recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
        SELECT id, player_id, event, resource, nullif(token, 0), item, amount, coalesce(attempt, derived),
            at_ms, timestamptz 'epoch' + at_ms * interval '1 millisecond',
            overlay(CASE WHEN attempt IS NULL THEN reward_receipt_with_attempt(receipt, resource, event, item, derived) ELSE receipt END
                PLACING int8send(id) FROM 2),
            event_key, player_text, CASE WHEN (decisions[ordinality]).redeems THEN source_key END
        FROM numbered
        RETURNING claim_id, player_id, reward_event_id, item, amount, updated_at
    )
    INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at) SELECT * FROM claims;

    IF delivery = 'outbox' THEN
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
        SELECT ids[ordinality], player_id, event, ids[ordinality], coalesce(part, reward_partition(player_id)), 'pending', at_ms,
            0, 0, false, ''
        FROM unnest(requests) WITH ORDINALITY WHERE ids[ordinality] IS NOT NULL;
    ELSIF delivery = 'caller' THEN
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, ended_ms, epoch, tries, in_doubt, note)
        SELECT ids[ordinality], player_id, event, ids[ordinality], reward_partition(player_id), 'delivered', at_ms, 0, 0, false, 'credited'
        FROM unnest(requests) WITH ORDINALITY WHERE ids[ordinality] IS NOT NULL;
    ELSE
        -- One row for each run of consecutive ids records that they are credited.
        FOR place IN 1 .. cardinality(new_ids) LOOP
            CONTINUE WHEN new_ids[place + 1] = new_ids[place] + 1;
            INSERT INTO reward_outbox_pruned (first_id, last_id, delivered_by_ms, credited)
            VALUES (new_ids[run_start], new_ids[place], (requests[array_position(ids, new_ids[place])]).at_ms, true);
            run_start := place + 1;
        END LOOP;
    END IF;
END
$$;

-- The purchase of a voided event must not pay under another id, so an unused source key that pays once becomes void too.
-- `requests` were decided together with the claim.
CREATE OR REPLACE FUNCTION reward_void_unused_source(r reward_request, reason text, requests reward_request[], decisions reward_decision[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF r.source_key IN (SELECT source_key FROM unnest(requests) WITH ORDINALITY WHERE (decisions[ordinality]).redeems) THEN
        RAISE 'two requests have the source key %', r.source_key USING ERRCODE = '23505';
    END IF;
    INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason)
    SELECT 0, 'source_key ' || r.source_key, '', '', r.at_ms, reason
    WHERE (SELECT true FROM reward_claim WHERE redeemed_source = r.source_key) IS NULL
    ON CONFLICT DO NOTHING;
END
$$;

-- Records the new grants among decided claims. Returns the number of each, and null for any other claim. A null decision
-- stands for a new grant.
CREATE OR REPLACE FUNCTION reward_claim_store(requests reward_request[], decisions reward_decision[], delivery text, OUT ids bigint[])
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
BEGIN
    -- The copy of the setting is a constant, so a ledger that has it reads no table.
    IF delivery = 'outbox' AND reward_bound_settings() ->> 'outbox' IS NULL THEN
        unused := reward_check_outbox();
    END IF;
    -- The numbers are drawn in quick succession, so that they form few runs.
    FOR place IN 1 .. cardinality(requests) LOOP
        ids[place] := CASE WHEN (decisions[place]).outcome <> 'applied' THEN NULL ELSE nextval('reward_claim_number') END;
    END LOOP;
    IF array_position(ids, NULL) IS NOT NULL THEN
        FOR place IN 1 .. cardinality(requests) LOOP
            CONTINUE WHEN ((decisions[place]).outcome = 'voided' AND (requests[place]).source_once) IS NOT true;
            unused := reward_void_unused_source(requests[place], (decisions[place]).reason, requests, decisions);
        END LOOP;
    END IF;
    IF 0 < ANY (ids) THEN
        unused := reward_claim_insert(requests, decisions, ids, delivery);
    END IF;
END
$$;

-- Decides and records claims whose locks are held. `ids` has the number of each new grant, and otherwise null.
--
-- The claims are decided together, so they must not share an attempt id, an event or an unredeemed source key. Either all
-- or none of them have attempt ids, and those that do must not have different tokens for one resource.
-- r and granted are parameters only so that their types are fixed here.
CREATE OR REPLACE FUNCTION reward_claim_write(requests reward_request[], created bytea[], delivery text,
    OUT ids bigint[], OUT decisions reward_decision[], OUT r reward_request, OUT granted reward_decision)
LANGUAGE plpgsql AS $$
DECLARE
    decided      pg_catalog.record;
    moves_fences boolean := false;
BEGIN
    granted.outcome := 'applied';
    granted.raises := true;
    granted.answers := true;
    granted.binds := true;
    LOOP
        decisions := '{}';
        FOR decided IN
            SELECT c.resource, c.token > f.token AS is_higher, CASE
                WHEN c.source_key IS NULL AND c.token >= coalesce(f.token, 0)
                    AND (SELECT true FROM reward_claim_is_new(c.player_id, c.event, c.event_key, c.attempt))
                THEN granted ELSE reward_claim_decide(c) END AS d
            FROM unnest(requests) c LEFT JOIN LATERAL (SELECT token FROM resource_fence WHERE resource = c.resource LIMIT 1) f ON true
        LOOP
            decisions := decisions || decided.d;
            moves_fences := moves_fences OR CASE WHEN (decided.d).raises THEN decided.is_higher ELSE decided.resource = ANY (created) END;
        END LOOP;
        EXIT WHEN (requests[1]).attempt IS NULL;
        EXIT WHEN reward_record_attempts(requests, decisions);
    END LOOP;

    -- Raises fences, and clears a new one that no claim was entitled to raise.
    IF moves_fences THEN
        INSERT INTO resource_fence AS f (resource, token)
        SELECT (c).resource, max(CASE WHEN (d).raises THEN (c).token ELSE 0 END)
        FROM (SELECT unnest(requests) AS c, unnest(decisions) AS d) pairs
        WHERE (c).resource IS NOT NULL AND ((d).raises OR (c).resource = ANY (created)) GROUP BY 1
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token OR excluded.token = 0;
    END IF;
    ids := reward_claim_store(requests, decisions, delivery);
END
$$;

-- The same for claims without attempt ids, whose fences are raised already. The decision is null if nothing can refuse the claim.
CREATE OR REPLACE FUNCTION reward_claim_write_plain(requests reward_request[], delivery text,
    OUT ids bigint[], OUT decisions reward_decision[])
LANGUAGE plpgsql AS $$
BEGIN
    decisions := ARRAY(
        SELECT CASE
            WHEN c.source_key IS NULL AND c.token >= coalesce((SELECT token FROM resource_fence WHERE resource = c.resource), 0)
                AND (SELECT true FROM reward_claim_is_new(c.player_id, c.event, c.event_key, NULL))
            THEN NULL ELSE reward_claim_decide(c) END
        FROM unnest(requests) c);
    ids := reward_claim_store(requests, decisions, delivery);
END
$$;

-- Records the service's claims in rounds for reward_claim_write. round_ends has the position of each round's last claim.
--
-- Plans are kept, and may have been made while the tables were empty, so every lookup is forced to use its index.
CREATE OR REPLACE FUNCTION reward_claim_rounds(requests reward_request[], round_ends integer[], forget_before_ms bigint,
    delivery text, OUT ids bigint[], OUT decisions reward_decision[])
LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashagg = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    unused      pg_catalog.text := reward_check_numbering();
    round_start integer := 1;
    round_end   integer;
    created     pg_catalog.bytea[];
    written     pg_catalog.record;
BEGIN
    PERFORM reward_check_player(r.player_id, r.player_text, s.value) FROM reward_setting s, unnest(requests) r WHERE s.name = 'player_id_type';
    PERFORM reward_forget_refusals(forget_before_ms) FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < forget_before_ms LIMIT 1;
    created := reward_claim_lock(requests, round_ends[1]);
    FOREACH round_end IN ARRAY round_ends LOOP
        written := reward_claim_write(requests[round_start:round_end], created, delivery);
        ids := ids || written.ids;
        decisions := decisions || written.decisions;
        round_start := round_end + 1;
        created := NULL;
    END LOOP;
END
$$;

-- Records the service's claims, and credits the new grants if a wallet is registered. Returns a row for each claim, in order.
CREATE OR REPLACE FUNCTION reward_claim_and_credit(requests reward_request[], round_ends integer[], forget_before_ms bigint,
    allow_fsync_off boolean)
RETURNS TABLE (claim_id bigint, decision reward_decision)
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text := reward_begin(allow_fsync_off);
    wallet  pg_catalog.text := reward_wallet();
    written pg_catalog.record := reward_claim_rounds(requests, round_ends, forget_before_ms, reward_delivery(wallet));
BEGIN
    IF wallet IS NOT NULL THEN
        PERFORM reward_check_applied(reward_wallet_apply_with_defaults(wallet, array_agg(reward_entry(id, r)), 'grant'))
        FROM (SELECT unnest(written.ids) AS id, unnest(requests) AS r) pairs WHERE id IS NOT NULL HAVING count(*) > 0;
    END IF;
    RETURN QUERY SELECT unnest(written.ids), unnest(written.decisions);
END
$$;
