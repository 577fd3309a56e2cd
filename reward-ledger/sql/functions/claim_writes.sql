-- Records valid claims, for the service and for applications.

-- Deletes refusals from before a time, a bounded number in each call.
CREATE OR REPLACE FUNCTION reward_forget_refusals(before_ms bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    attempts pg_catalog.text[] := ARRAY(SELECT attempt_id FROM claim_attempt WHERE attempt_id = ANY (ARRAY(
        SELECT attempt_id FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < before_ms ORDER BY at_ms LIMIT 1024))
        FOR UPDATE SKIP LOCKED);
BEGIN
    DELETE FROM claim_answer WHERE attempt_id = ANY (attempts) AND outcome <> 'accepted' AND at_ms < before_ms;
    DELETE FROM claim_attempt a WHERE attempt_id = ANY (attempts)
        AND (SELECT true FROM claim_answer w WHERE w.attempt_id = a.attempt_id LIMIT 1) IS NULL;
END
$$;

-- The columns of claim_answer for a decision, if that is remembered.
CREATE OR REPLACE FUNCTION reward_answer(d reward_decision)
RETURNS TABLE (outcome text, seen bigint, receipt_shown boolean, fields smallint)
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN d.outcome IN ('applied', 'replayed') THEN 'accepted' ELSE d.outcome END, d.seen,
        CASE d.outcome WHEN 'stale' THEN d.receipt IS NOT NULL END, CASE d.outcome WHEN 'conflict' THEN d.fields END
    WHERE d.answers
$$;

-- Decides and records one claim. `id` is set for a new grant. For one claim, these plain statements cost much less than the
-- one in reward_claim_many.
CREATE OR REPLACE FUNCTION reward_claim_record(r reward_request, credited boolean, OUT id bigint, OUT d reward_decision)
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text;
    highest bigint;
    granted boolean;
    at      pg_catalog.timestamptz;
BEGIN
    SELECT (SELECT token FROM resource_fence WHERE resource = r.resource FOR NO KEY UPDATE),
        (SELECT true FROM reward_claim_of(r.player_id, r.event)) INTO highest, granted;
    IF highest IS NULL AND r.resource IS NOT NULL THEN
        highest := reward_fence_raise(r.resource, 0);
    END IF;
    -- A replay does not wait for the player's other claims.
    IF granted IS NULL THEN
        unused := reward_lock_subject(r.source_key);
        unused := reward_lock_subject(r.player_id::text);
    END IF;

    IF r.source_key IS NULL AND r.token >= highest THEN
        SELECT 'applied', true, true, true INTO d.outcome, d.raises, d.answers, d.binds
        FROM reward_claim_is_new(r.player_id, r.event, r.event_key, r.attempt);
    END IF;
    LOOP
        IF d.outcome IS NULL THEN
            -- A known attempt is locked so that it is not forgotten meanwhile.
            PERFORM FROM claim_attempt WHERE attempt_id = r.attempt FOR KEY SHARE;
            d := reward_claim_decide(r);
        END IF;
        EXIT WHEN (d.answers AND d.binds) IS NOT true;
        INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
        VALUES (r.attempt, r.resource, r.player_id, r.event, r.item, r.amount) ON CONFLICT (attempt_id) DO NOTHING;
        EXIT WHEN FOUND;
        -- A claim for another player has taken the attempt id meanwhile.
        d.outcome := NULL;
    END LOOP;

    IF d.raises AND r.token > highest THEN
        UPDATE resource_fence SET token = r.token WHERE resource = r.resource;
    END IF;
    IF d.outcome <> 'applied' THEN
        INSERT INTO claim_answer (attempt_id, fence_token, at_ms, outcome, seen, receipt_shown, fields)
        SELECT r.attempt, r.token, r.at_ms, a.* FROM reward_answer(d) a;
        RETURN;
    END IF;
    id := nextval('reward_claim_number');
    at := timestamptz 'epoch' + r.at_ms * interval '1 millisecond';
    INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms) VALUES (r.attempt, r.token, 'accepted', r.at_ms);
    INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
        recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
    VALUES (id, r.player_id, r.event, r.resource, nullif(r.token, 0), r.item, r.amount, r.attempt, r.at_ms, at,
        overlay(r.receipt PLACING int8send(id) FROM 2), r.event_key, r.player_text, CASE WHEN d.redeems THEN r.source_key END);
    INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
    VALUES (id, r.player_id, r.event, r.item, r.amount, at);
    unused := reward_outbox_add(id, id, r.player_id, r.event, r.at_ms, credited);
END
$$;

-- Decides and records claims, and returns a row for each, in order. claim_id is set for a new grant.
--
-- The claims of one round are decided together, so they must not share an attempt id, an event or a source key, nor have
-- different tokens for one resource. round_ends has the position of each round's last claim.
-- Another transaction that takes one of the attempt ids meanwhile causes a unique violation, after which the caller tries again.
--
-- Plans are kept, and may have been made while the tables were empty, so every lookup is forced to use its index.
CREATE OR REPLACE FUNCTION reward_claim_many(requests reward_request[], round_ends integer[], forget_before_ms bigint, allow_fsync_off boolean)
RETURNS TABLE (claim_id bigint, decision reward_decision)
LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
#variable_conflict use_column
DECLARE
    round_start integer := 1;
    round_end   integer;
    created     pg_catalog.bytea[];
BEGIN
    PERFORM reward_begin(allow_fsync_off), reward_check_numbering();
    PERFORM reward_check_player(r.player_id, r.player_text, s.value) FROM reward_setting s, unnest(requests) r WHERE s.name = 'player_id_type';
    PERFORM reward_forget_refusals(forget_before_ms) FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < forget_before_ms LIMIT 1;
    IF cardinality(requests) = 1 THEN
        RETURN QUERY SELECT * FROM reward_claim_record(requests[1], false);
        RETURN;
    END IF;

    -- Locks the fences in order. A new one gets the token of the first round at once, which saves its update.
    WITH inserted AS (
        INSERT INTO resource_fence (resource, token)
        SELECT r.resource, max(CASE WHEN r.ordinality <= round_ends[1] THEN r.token ELSE 0 END)
        FROM unnest(requests) WITH ORDINALITY r WHERE r.resource IS NOT NULL GROUP BY r.resource ORDER BY r.resource
        ON CONFLICT (resource) DO UPDATE SET token = 0 WHERE false
        RETURNING resource
    )
    SELECT array_agg(resource) INTO created FROM inserted;

    -- As reward_lock_subject, in order. Any row lock also makes the commit wait for a synchronous standby, which a replay must do.
    INSERT INTO reward_subject_lock
    SELECT reward_subject_hash(subject) FROM unnest(requests) r,
        LATERAL (VALUES (1, r.source_key), (2, r.player_id::text)) AS s (turn, subject)
    WHERE subject IS NOT NULL GROUP BY 1 ORDER BY min(turn), 1
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;

    -- A known attempt is locked so that it is not forgotten meanwhile.
    PERFORM (SELECT true FROM claim_attempt a WHERE a.attempt_id = r.attempt FOR KEY SHARE) FROM unnest(requests) r;

    FOREACH round_end IN ARRAY round_ends LOOP
        -- A statement of its own, so that it sees what was committed while the locks were awaited.
        RETURN QUERY
        WITH decided AS MATERIALIZED (
            SELECT r.*, f.token AS highest, CASE
                WHEN r.source_key IS NULL AND r.token >= coalesce(f.token, 0)
                    AND (SELECT true FROM reward_claim_is_new(r.player_id, r.event, r.event_key, r.attempt))
                THEN ('applied', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true, true, true, NULL)::reward_decision
                ELSE reward_claim_decide(r) END AS d
            FROM unnest(requests[round_start:round_end]) r
            LEFT JOIN LATERAL (SELECT token FROM resource_fence f WHERE f.resource = r.resource LIMIT 1) f ON true
        ), numbered AS MATERIALIZED (
            SELECT *, CASE (d).outcome WHEN 'applied' THEN nextval('reward_claim_number') END AS id FROM decided
        ), fences AS (
            -- Raises fences, and clears a new one that no claim was entitled to raise.
            INSERT INTO resource_fence (resource, token)
            SELECT resource, CASE WHEN bool_or((d).raises) THEN token ELSE 0 END FROM numbered
            WHERE resource IS NOT NULL GROUP BY resource, token, highest
            HAVING CASE WHEN bool_or((d).raises) THEN token > highest ELSE round_start = 1 AND resource = ANY (created) END
            ON CONFLICT (resource) DO UPDATE SET token = excluded.token
        ), outbox AS (
            INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
            SELECT id, player_id, event, id, part, 'pending', at_ms, 0, 0, false, '' FROM numbered WHERE id IS NOT NULL
        ), ledger AS (
            INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
            SELECT id, player_id, event, item, amount, timestamptz 'epoch' + at_ms * interval '1 millisecond'
            FROM numbered WHERE id IS NOT NULL
        ), answers AS (
            INSERT INTO claim_answer (attempt_id, fence_token, at_ms, outcome, seen, receipt_shown, fields)
            SELECT attempt, token, at_ms, a.* FROM numbered, reward_answer(d) a
        ), attempts AS (
            INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
            SELECT attempt, resource, player_id, event, item, amount FROM numbered WHERE (d).answers AND (d).binds
        ), claims AS (
            INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
                recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
            SELECT id, player_id, event, resource, nullif(token, 0), item, amount, attempt, at_ms,
                timestamptz 'epoch' + at_ms * interval '1 millisecond', overlay(receipt PLACING int8send(id) FROM 2),
                event_key, player_text, CASE WHEN (d).redeems THEN source_key END
            FROM numbered WHERE id IS NOT NULL
        )
        SELECT id, d FROM numbered;
        round_start := round_end + 1;
    END LOOP;
END
$$;
