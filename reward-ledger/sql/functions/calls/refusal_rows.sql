-- Calls that return a refusal as a row. An error would abort the caller's transaction, and some drivers then report its rollback
-- as a commit.

-- Whether an error concerns only its own call. After a fence's error or a timeout, the transaction must not go on.
CREATE OR REPLACE FUNCTION reward_is_refusal(code text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT (left(code, 2) IN ('FN', '22', '23', '54') OR code = '55000') AND code NOT IN ('FN001', 'FN002', 'FN007')
$$;

CREATE OR REPLACE FUNCTION ledger_try_grant(request jsonb, OUT outcome text, OUT claim_id ledger_number, OUT delivery text,
    OUT balances jsonb, OUT error_code text, OUT error_message text, OUT error_constraint text, OUT takeovers integer)
LANGUAGE plpgsql AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := @ENTER_SCHEMA_OF(claim_id)@;
    limited boolean := reward_limit_lock_waits();
    earlier integer := reward_takeovers();
    granted record;
    hint    text;
BEGIN
    -- The fence must outlast a refusal, because it also covers the caller's later writes.
    IF request ->> 'token' IS NOT NULL THEN
        unused := ledger_take_over(request ->> 'resource', (request ->> 'token')::bigint);
    END IF;
    takeovers := reward_takeovers() - earlier;
    BEGIN
        granted := reward_grant_together(jsonb_build_array(request), path, NULL);
        unused := reward_check_applied(granted.applied);
        granted := granted.results[1];
        outcome := granted.outcome;
        claim_id := granted.claim_id;
        delivery := granted.delivery;
        balances := granted.balances;
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, error_constraint = CONSTRAINT_NAME;
        SELECT 'refused', SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), nullif(error_constraint, '')
        INTO outcome, error_code, error_message, error_constraint;
    END;
    unused := reward_lift_lock_limit(limited);
    unused := set_config('search_path', path, true);
END
$$;

-- The first grant of an event or a source key, and the events of its newest `reversals`. `size` is the number of those events.
CREATE OR REPLACE FUNCTION ledger_internal_refunded_events(by_source boolean, subject text, event text, reversals bigint,
    OUT player_id text, OUT event_id text, OUT events jsonb, OUT size ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(size)@;
    claims bigint[];
    first  record;
BEGIN
    IF by_source THEN
        SELECT * INTO first FROM reward_claim WHERE redeemed_source = subject;
    ELSE
        claims := reward_claims_of_event(subject, event);
        SELECT * INTO first FROM reward_claim WHERE claim_id = claims[1];
    END IF;
    player_id := coalesce(first.player_text, first.player_id::text);
    event_id := first.reward_event_id;
    IF reversals = 0 THEN
        events := '[]';
    ELSIF NOT by_source OR (reward_receipt_extras(first.receipt)).source_once THEN
        events := jsonb_build_array(reward_bundle_event(event_id, (reward_receipt_extras(first.receipt)).bundle));
    ELSE
        claims := reward_claims_of_subject(by_source, subject, event);
        SELECT coalesce(jsonb_agg(reversed.event ORDER BY reversed.oldest), '[]') INTO events FROM (
            SELECT reward_bundle_event(c.reward_event_id, (reward_receipt_extras(c.receipt)).bundle), min(c.claim_id) FROM reward_claim c
            WHERE c.claim_id = ANY (ARRAY(
                SELECT v.claim_id FROM reward_reversal v WHERE v.claim_id = ANY (claims) ORDER BY v.reversal_id + 0 DESC LIMIT reversals))
            GROUP BY 1) reversed (event, oldest);
    END IF;
    size := jsonb_array_length(events);
END
$$;

-- `operation` is void, refund_part or retry_owed.
CREATE OR REPLACE FUNCTION reward_run_refund(operation text, player text, event text, source_key text, reason text, refunded bigint,
    price bigint, wait interval, path text, OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb,
    OUT problem text, OUT player_id text, OUT event_id text, OUT events jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    by_source boolean := num_nonnulls(player, event) = 0;
    subject   pg_catalog.text := coalesce(source_key, player);
    reversals bigint := 0;
    named     pg_catalog.record;
    -- As in ledger_internal_grant, for a session that makes no grants.
    ballast   integer := octet_length(repeat(repeat(' ', 1024), 512));
BEGIN
    IF NOT by_source AND (source_key IS NOT NULL OR operation = 'refund_part') THEN
        RAISE 'pass a player and an event, or a source key; a partial refund needs the source key' USING ERRCODE = '23514';
    ELSIF operation = 'void' THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund(by_source, subject, event, reason, wait, path);
        reversals := entries;
    ELSIF operation = 'refund_part' THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund_share(source_key, refunded, price, reason, wait, path);
        reversals := CASE refunded WHEN price THEN entries ELSE 0 END;
    ELSIF operation = 'retry_owed' THEN
        SELECT 'retried', * INTO outcome, entries, delivery, balances, problem FROM reward_retry_owed(by_source, subject, event, wait, path);
    ELSE
        RAISE 'the operation must be void, refund_part or retry_owed' USING ERRCODE = '23514';
    END IF;
    named := ledger_internal_refunded_events(by_source, subject, event, reversals);
    player_id := named.player_id;
    event_id := named.event_id;
    events := named.events;
END
$$;

CREATE OR REPLACE FUNCTION ledger_try_refund(operation text, player text DEFAULT NULL, event text DEFAULT NULL,
    source_key text DEFAULT NULL, reason text DEFAULT NULL, refunded bigint DEFAULT NULL, price bigint DEFAULT NULL,
    wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT entries ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text,
    OUT player_id text, OUT event_id text, OUT events jsonb, OUT error_code text, OUT error_message text, OUT error_constraint text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(entries)@;
    hint   text;
BEGIN
    BEGIN
        SELECT * INTO outcome, entries, delivery, balances, problem, player_id, event_id, events
        FROM reward_run_refund(operation, player, event, source_key, reason, refunded, price, wait, path);
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, error_constraint = CONSTRAINT_NAME;
        SELECT 'refused', SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), nullif(error_constraint, '')
        INTO outcome, error_code, error_message, error_constraint;
    END;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_try_get(player text, event text)
RETURNS TABLE (status text, claim_id ledger_number, items jsonb, source_key text, metadata jsonb, granted_at_ms bigint,
    delivery text, reason text, error_code text, error_message text, error_constraint text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    hint   text;
BEGIN
    BEGIN
        RETURN QUERY SELECT *, NULL::text, NULL::text, NULL::text FROM ledger_get(player, event);
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, error_constraint = CONSTRAINT_NAME;
        SELECT SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), nullif(error_constraint, '')
        INTO error_code, error_message, error_constraint;
        RETURN NEXT;
    END;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_try_kept_balances(player text)
RETURNS TABLE (item text, balance ledger_number, error_code text, error_message text, error_constraint text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(balance)@;
    hint   text;
BEGIN
    BEGIN
        RETURN QUERY SELECT *, NULL::text, NULL::text, NULL::text FROM ledger_kept_balances(player);
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, error_constraint = CONSTRAINT_NAME;
        SELECT SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), nullif(error_constraint, '')
        INTO error_code, error_message, error_constraint;
        RETURN NEXT;
    END;
    unused := set_config('search_path', path, true);
END
$$;
