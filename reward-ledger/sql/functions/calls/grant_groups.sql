-- Independent grants, spends and raises of fences that share a statement. Each fails only by itself.

-- Passes the entries of the requests at `places` to the wallet in turn, and rolls them back. Returns the refusals at those places.
CREATE OR REPLACE FUNCTION reward_wallet_trial(wallet text, entries ledger_entry[], kinds text[], owners integer[], places integer[],
    path text, deferred text, OUT refusals reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    request pg_catalog.record;
    result  pg_catalog.record;
BEGIN
    FOR request IN
        SELECT owners[n] AS place, array_agg(entries[n] ORDER BY n) AS entries, array_agg(kinds[n]) AS kinds
        FROM generate_subscripts(owners, 1) n WHERE owners[n] = ANY (places) GROUP BY 1 ORDER BY 1
    LOOP
        result := reward_wallet_apply(wallet, request.entries, request.kinds, path, deferred);
        IF result.error_code IS NOT NULL THEN
            refusals[request.place] := reward_grant_refusal(result.error_code, result.error_message, result.error_constraint);
        END IF;
    END LOOP;
    RAISE SQLSTATE 'FN0OK';
EXCEPTION WHEN SQLSTATE 'FN0OK' THEN
    NULL;
END
$$;

-- The refusals of a group that the wallet has rejected, at the positions of their requests.
--
-- A wallet may share anything between its players, such as a stock, and the requests that it accepts here are not stored yet.
-- So a request is refused only if the wallet does so both in its turn and alone. The others are tried again.
CREATE OR REPLACE FUNCTION reward_wallet_refusals(wallet text, entries ledger_entry[], kinds text[], owners integer[], path text,
    deferred text, OUT refusals reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    in_turn refusals%TYPE := reward_wallet_trial(wallet, entries, kinds, owners, owners, path, deferred);
    alone   refusals%TYPE;
BEGIN
    FOR place IN 1 .. coalesce(array_upper(in_turn, 1), 0) LOOP
        CONTINUE WHEN (in_turn[place]).outcome IS NULL;
        alone := reward_wallet_trial(wallet, entries, kinds, owners, ARRAY[place], path, deferred);
        IF (alone[place]).error_code = (in_turn[place]).error_code
            AND (alone[place]).error_constraint IS NOT DISTINCT FROM (in_turn[place]).error_constraint THEN
            refusals[place] := alone[place];
        END IF;
    END LOOP;
END
$$;

-- Ends the earlier holders of a request that has been blocked for as long as ledger_take_over waits. Returns their number, or
-- the error that refuses the request.
CREATE OR REPLACE FUNCTION reward_grant_take_over(request jsonb, OUT takeovers integer, OUT error_code text, OUT error_message text)
LANGUAGE plpgsql AS $$
DECLARE
    earlier integer := reward_takeovers();
BEGIN
    takeovers := 0;
    IF (request ->> 'blocked_ms')::numeric >= 500 AND request ->> 'token' IS NOT NULL THEN
        PERFORM reward_end_earlier_holders(request ->> 'resource', (request ->> 'token')::bigint, reward_mark_hash(request ->> 'resource'));
        takeovers := reward_takeovers() - earlier;
    END IF;
EXCEPTION WHEN SQLSTATE 'FN000' OR data_exception THEN
    error_code := SQLSTATE;
    error_message := SQLERRM;
END
$$;

-- Applies the requests that only raise a fence, and returns their results at their positions.
CREATE OR REPLACE FUNCTION reward_raise_fences(requests jsonb, OUT results reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
    fence  pg_catalog.record;
BEGIN
    FOR fence IN
        SELECT request, place FROM jsonb_array_elements(requests) WITH ORDINALITY listed (request, place)
        WHERE request @> '{"raise_fence": true}' ORDER BY request ->> 'resource' COLLATE "C"
    LOOP
        IF fence.request - '{raise_fence,resource,token,blocked_ms}'::text[] <> '{}' THEN
            RAISE 'a request with raise_fence has only the fields resource, token and blocked_ms' USING ERRCODE = '23514';
        END IF;
        unused := ledger_fence(fence.request ->> 'resource', (fence.request ->> 'token')::bigint);
        results[fence.place] := ROW('applied', NULL, NULL, NULL, NULL, NULL, NULL, 0)::reward_grant_result;
    END LOOP;
END
$$;

-- Returns the result of each request. The group is tried together. If some requests only raise a fence, or the wallet refuses
-- some, the others are then tried together. After any other failure, each is tried once by itself.
CREATE OR REPLACE FUNCTION reward_grant_group(requests jsonb, path text, deferred text, OUT results reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    unused   pg_catalog.text;
    size     integer := jsonb_array_length(requests);
    granted  pg_catalog.record;
    hint     pg_catalog.text;
    detail   pg_catalog.text;
    violated pg_catalog.text;
    -- The requests that have no result yet, with their positions and results.
    rest     pg_catalog.jsonb;
    places   integer[];
    retried  results%TYPE;
BEGIN
    BEGIN
        IF requests @> '[{"raise_fence": true}]' THEN
            results := reward_raise_fences(requests);
        ELSE
            granted := reward_grant_together(requests, path, deferred);
            results := granted.results;
            IF (granted.applied).error_code IS NULL THEN
                RETURN;
            END IF;
            unused := reward_check_applied(granted.applied);
        END IF;
    EXCEPTION
        WHEN lock_not_available OR deadlock_detected THEN
            -- The caller's transaction keeps its earlier locks, so repeating only the request would deadlock again.
            IF SQLSTATE = '40P01' AND deferred IS NULL THEN
                RAISE;
            END IF;
            -- From now on the statement collects locks one request at a time, so it must not wait for more. 0 would mean no limit.
            unused := set_config('lock_timeout', '1ms', true);
            IF size = 1 THEN
                results := ARRAY(
                    SELECT ROW(CASE WHEN error_code IS NULL THEN 'blocked' ELSE 'refused' END, NULL, NULL, NULL,
                        error_code, error_message, NULL, takeovers)::reward_grant_result
                    FROM reward_grant_take_over(requests -> 0));
                RETURN;
            END IF;
        WHEN SQLSTATE 'FN000' OR data_exception OR integrity_constraint_violation OR program_limit_exceeded
            OR SQLSTATE '55000' THEN
            GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, detail = PG_EXCEPTION_DETAIL, violated = CONSTRAINT_NAME;
            IF starts_with(SQLSTATE, '55') AND violated NOT IN ('spends', 'balances') THEN
                RAISE;
            ELSIF size = 1 THEN
                results[1] := reward_grant_refusal(SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), violated);
                RETURN;
            ELSIF SQLSTATE = 'FN010' AND detail <> '' THEN
                -- From reward_refuse_additions.
                results := detail;
            END IF;
    END;

    IF results IS NULL THEN
        FOR place IN 1 .. size LOOP
            results[place] := (reward_grant_group(jsonb_build_array(requests -> (place - 1)), path, deferred))[1];
        END LOOP;
        RETURN;
    END IF;

    SELECT jsonb_agg(requests -> (place - 1) ORDER BY place), array_agg(place ORDER BY place) INTO rest, places
    FROM generate_series(1, size) place WHERE (results[place]).outcome IS NULL;
    IF rest IS NOT NULL THEN
        retried := reward_grant_group(rest, path, deferred);
        FOR n IN 1 .. cardinality(places) LOOP
            results[places[n]] := retried[n];
        END LOOP;
    END IF;
END
$$;

-- Like reward_grant_group, for one request in a transaction that has written, and so may hold a lock that its blocker needs.
-- Unless a takeover can help, a blocked request waits again, long enough for the server to detect a deadlock.
CREATE OR REPLACE FUNCTION reward_grant_after_writes(requests jsonb, path text, OUT results reward_grant_result[])
LANGUAGE plpgsql AS $$
BEGIN
    results := reward_grant_group(requests, path, NULL);
    IF (results[1]).outcome <> 'blocked' OR (results[1]).takeovers > 0 THEN
        RETURN;
    END IF;
    PERFORM FROM reward_marked_transactions(reward_mark_hash(requests -> 0 ->> 'resource'))
    WHERE highest < reward_bigint(requests -> 0 ->> 'token');
    IF NOT FOUND THEN
        PERFORM reward_set_lock_timeout(reward_deadlock_wait());
        results := reward_grant_group(requests, path, NULL);
    END IF;
END
$$;

-- Makes several independent grants and spends in one autocommit statement, as the clients do. `requests` is an array of 1 to
-- 1,000 objects, whose fields are the arguments of ledger_grant or ledger_spend:
--
--   [{"player": 42, "event": "quest-1", "items": {"gold": 50}, "resource": "lock:player-42", "token": 101},
--    {"player": 43, "event": "shop:7", "cost": {"gold": 100}, "resource": "lock:player-43", "token": 102}]
--
-- It returns a row for each request, in order, with the columns of ledger_grant. Two more outcomes are possible, and neither
-- stores anything:
--
--   refused   The columns error_code, error_message and error_constraint describe the error. A request is never refused
--             because of another one that was not stored, even if the wallet function lets players share a limited stock.
--   blocked   Another transaction holds a lock that the request needs. The statement waits 100 ms for the first such lock,
--             and then tries each request once without waiting.
--
-- Repeat a blocked request alone, and add the time since its first try, as in "blocked_ms": 600. Once that time reaches 500 ms,
-- the takeover interval, the function ends the transactions of the lease's earlier holders, and returns their number in the
-- column `takeovers`.
--
-- The request {"raise_fence": true, "resource": "lock:player-42", "token": 101} only raises that fence, as ledger_fence does.
-- Such requests run before the others. Their outcome is applied, refused or blocked.
--
-- To pay from several balances, write the cost as {"amount": 100, "from": ["free", "paid"]}. That request's column `balances`
-- is then an object with the fields `balances` and `split`.
--
-- A transaction that has already written holds locks of its own. If you pass a single request in such a transaction, and
-- another transaction blocks it, each may be waiting for the other. Unless a takeover can end the other one, the function
-- therefore waits long enough for PostgreSQL to detect a deadlock, which raises 40P01. That is deadlock_timeout plus 250 ms,
-- and at most 5 s.
CREATE OR REPLACE FUNCTION ledger_grant_many(requests jsonb)
RETURNS TABLE (outcome text, claim_id ledger_number, delivery text, balances jsonb,
    error_code text, error_message text, error_constraint text, takeovers integer)
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    size   integer := CASE jsonb_typeof(requests) WHEN 'array' THEN jsonb_array_length(requests) ELSE 0 END;
    -- A single request may be part of the caller's transaction, whose earlier writes need not satisfy deferred constraints yet.
    checks text := CASE WHEN size > 1 THEN 'settle' WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
BEGIN
    IF size NOT BETWEEN 1 AND 1000 THEN
        RAISE 'requests must be a JSON array of 1 to 1000 grants' USING ERRCODE = '23514';
    END IF;
    FOREACH outcome, claim_id, delivery, balances, error_code, error_message, error_constraint, takeovers
        IN ARRAY CASE WHEN checks IS NULL THEN reward_grant_after_writes(requests, path) ELSE reward_grant_group(requests, path, checks) END
    LOOP
        RETURN NEXT;
    END LOOP;
    unused := set_config('search_path', path, true);
END
$$;
