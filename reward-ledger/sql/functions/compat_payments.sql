-- The payment calls that ledger_payment_step supersedes, as adapters. docs/reference/compatibility.md describes them.

-- In version 0.3, an approval was rolled back with a `record` that threw. Its programs still see such an attempt as unknown.
CREATE OR REPLACE FUNCTION reward_payment_older_status(p payment_attempt) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN p.status = 'approved' AND p.recording = 'due' AND p.gateway IS NULL AND p.found_by_token IS NOT NULL
        AND NOT reward_payment_is_contradicted(p) THEN 'unknown' ELSE lower(p.status COLLATE "C") END
$$;

-- These callers record an approval without saying so. They must not get one that a checkout will record, or that is closed.
CREATE OR REPLACE FUNCTION reward_payment_check_older_call(p payment_attempt) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_payment_older_status(p) = 'approved' AND p.recording IN ('due', 'closed') AND NOT reward_payment_is_contradicted(p) THEN
        RAISE 'this call cannot record the payment attempt %; use pay or notify of version 0.4, or ledger_payment_step',
            p.attempt_id USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_older_start(name text, e reward_payment_event, OUT outcome text, OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    start pg_catalog.record;
    state pg_catalog.text;
BEGIN
    PERFORM reward_check_payment(e);
    SELECT reward_fence_enter(name, e.token), convert_to(name, 'UTF8'), reward_order_key(e.order_id) INTO e.seen, e.resource, e.order_key;
    PERFORM reward_lock_order(e.order_key), reward_check_order_keys();
    start := reward_payment_admit(e);
    p := start.p;
    PERFORM reward_payment_conflict(p.attempt_id, start.differing), reward_check_token(name, e.token, e.seen);
    outcome := CASE start.outcome WHEN 'expired' THEN 'existing' ELSE start.outcome END;
    state := reward_payment_state_at(p, reward_now_ms());
    IF outcome = 'existing' AND state IN ('expired', 'mismatched') THEN
        RAISE 'the payment attempt % is %, and must not be resent', p.attempt_id, state USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
    PERFORM reward_payment_check_older_call(p) WHERE outcome = 'existing';
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_start(resource text, token bigint, order_id @ANY_OF(text, bigint, uuid)@, currency text, amount bigint,
    attempt text DEFAULT NULL,
    OUT outcome text, OUT attempt_id text, OUT status text, OUT note text, OUT contradicted boolean, OUT stale_approval text,
    OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(started_at_ms)@;
    limited boolean := reward_limit_lock_waits();
    event   jsonb := jsonb_build_object('intent', 'start', 'older_call', 'start', 'token', token,
        'order_id', order_id::text, 'currency', currency, 'amount', amount, 'attempt_id', attempt);
BEGIN
    SELECT s.outcome, (p).attempt_id, reward_payment_older_status(p), (p).note, reward_payment_is_contradicted(p), (p).started_at_ms,
        CASE WHEN reward_payment_is_open(p) THEN (p).contradiction_note WHEN reward_payment_older_status(p) = 'unknown' THEN (p).note END
    INTO outcome, attempt_id, status, note, contradicted, started_at_ms, stale_approval
    FROM reward_payment_older_start(resource, reward_payment_event_of(event)) s;
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_older_report(older_call text, name text, token bigint, attempt text, result text, message text,
    OUT outcome text, OUT changed boolean, OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    seen    bigint;
    decided pg_catalog.record;
BEGIN
    IF result IS NULL OR result NOT IN ('approved', 'failed', 'unknown') THEN
        RAISE 'the result must be approved, failed or unknown, not %', quote_nullable(left(result, 80)) USING ERRCODE = '23514';
    END IF;
    PERFORM reward_check_token(name, token, NULL), reward_begin(true), reward_check_import(), reward_check_order_keys();
    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt AND resource = convert_to(name, 'UTF8');
    IF NOT FOUND THEN
        RAISE 'no payment attempt % was started under %', left(attempt, 128), left(name, 1024)
            USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
    seen := reward_fence_raise(p.resource, 0);
    PERFORM reward_fence_raise(p.resource, token), reward_lock_order(p.order_key);
    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt;
    decided := reward_payment_apply(p, reward_payment_event_of(jsonb_build_object(
        'intent', 'report', 'older_call', older_call, 'token', token, 'seen', seen, 'result', result, 'note', message)));
    p := decided.p;
    changed := decided.step IS NOT NULL;
    outcome := CASE WHEN token >= seen AND reward_payment_older_status(p) = 'unknown' THEN 'recorded' ELSE decided.outcome END;
    PERFORM reward_payment_check_older_call(p) WHERE token >= seen;
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_report(resource text, token bigint, attempt @ANY_OF(text, uuid)@, result text, note text DEFAULT '',
    OUT outcome text, OUT status text, OUT changed boolean, OUT contradicted boolean, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(started_at_ms)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    SELECT s.outcome, reward_payment_older_status(p), s.changed, reward_payment_is_contradicted(p), (p).started_at_ms
    INTO outcome, status, changed, contradicted, started_at_ms
    FROM reward_payment_older_report('report', resource, token, attempt::text, result, note) s;
    unused := reward_lift_lock_limit(limited);
END
$$;

-- The clients' reportPayment. Unlike `pay` of version 0.3, which calls ledger_payment_report, it never runs `record`.
CREATE OR REPLACE FUNCTION ledger_payment_report_only(resource text, token bigint, attempt @ANY_OF(text, uuid)@, result text, note text DEFAULT '',
    OUT outcome text, OUT status text, OUT changed boolean, OUT contradicted boolean, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(started_at_ms)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    SELECT s.outcome, reward_payment_older_status(p), s.changed, reward_payment_is_contradicted(p), (p).started_at_ms
    INTO outcome, status, changed, contradicted, started_at_ms
    FROM reward_payment_older_report('report_only', resource, token, attempt::text, result, note) s;
    unused := reward_lift_lock_limit(limited);
END
$$;

-- An operator's statement that an older call did not fulfil the order. `marked` is 1, or 0 if that was not in doubt.
CREATE OR REPLACE FUNCTION ledger_payment_mark_due(attempt @ANY_OF(text, uuid)@, OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(marked)@;
BEGIN
    marked := reward_payment_amend(attempt::text, '{"intent": "mark_due"}');
END
$$;

CREATE OR REPLACE FUNCTION ledger_unresolved_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (attempt_id text, order_id text, resource text, currency text, amount bigint, status text, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
BEGIN
    RETURN QUERY SELECT p.attempt_id, p.order_id, reward_payment_json(p) ->> 'resource', p.currency, p.amount,
        reward_payment_older_status(p), p.started_at_ms::ledger_number
    FROM reward_open_payments(older_than) p WHERE reward_payment_older_status(p) <> 'approved';
END
$$;
