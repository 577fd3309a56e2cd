-- Attempt ids and their first answers.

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

-- The attempt id of a grant whose caller gave none. No retry repeats it, so it has no rows in claim_attempt and claim_answer.
-- Audits and exports derive those from the claim.
CREATE OR REPLACE FUNCTION reward_derived_attempt(claim_id bigint, at_ms bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'sql.' || to_hex(at_ms) || '.' || claim_id::text $$;

-- Stores the rows of a derived attempt id that a caller has copied from a receipt.
CREATE OR REPLACE FUNCTION reward_store_derived_attempt(attempt text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    WITH claim AS (
        SELECT * FROM reward_claim WHERE claim_id = reward_bigint(split_part(attempt, '.', 3)) AND attempt_id = attempt
    ), stored AS (
        INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
        SELECT attempt, resource, player_id, reward_event_id, item, amount FROM claim ON CONFLICT DO NOTHING RETURNING true
    )
    INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms)
    SELECT attempt, coalesce(fence_token, 0), 'accepted', recorded_at_ms FROM claim, stored;
END
$$;

-- Remembers the decisions for their attempt ids. Returns false if another transaction has taken one of the ids meanwhile.
-- The caller must then decide again.
CREATE OR REPLACE FUNCTION reward_record_attempts(requests reward_request[], decisions reward_decision[]) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    unbound  requests%TYPE := '{}';
    inserted integer;
BEGIN
    FOR place IN 1 .. cardinality(requests) LOOP
        IF (decisions[place]).answers AND (decisions[place]).binds THEN
            unbound := unbound || requests[place];
        END IF;
    END LOOP;
    INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
    SELECT attempt, resource, player_id, event, item, amount FROM unnest(unbound) ON CONFLICT (attempt_id) DO NOTHING;
    GET DIAGNOSTICS inserted = ROW_COUNT;
    IF inserted < cardinality(unbound) THEN
        RETURN false;
    END IF;
    INSERT INTO claim_answer (attempt_id, fence_token, at_ms, outcome, seen, receipt_shown, fields)
    SELECT (r).attempt, (r).token, (r).at_ms, a.* FROM (SELECT unnest(requests) AS r, unnest(decisions) AS d) pairs, reward_answer(d) a;
    RETURN true;
END
$$;
