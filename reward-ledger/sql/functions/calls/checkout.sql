-- The flow of a payment. The clients only perform the steps that ledger_payment_step returns.

-- The stored id of an order of a named kind, as PaymentStart::with_kind.
CREATE OR REPLACE FUNCTION reward_order_of_kind(kind text, id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF kind !~ '^[a-z][a-z0-9_-]{0,31}$' THEN
        RAISE 'the kind of order must be a lower-case letter and up to 31 more letters, digits, - or _' USING ERRCODE = '23514';
    ELSIF kind IS NOT NULL AND octet_length(id) > 95 THEN
        RAISE 'the id of an order with a kind must have at most 95 bytes' USING ERRCODE = '23514';
    ELSIF (btrim(id) <> '') IS NOT true THEN
        RAISE 'the order id must be 1 to 128 printable ASCII characters' USING ERRCODE = '23514';
    END IF;
    RETURN coalesce(kind || ':' || reward_order_key(id), id);
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_json(p payment_attempt) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
    resource pg_catalog.text;
BEGIN
    BEGIN
        resource := convert_from(p.resource, 'UTF8');
    EXCEPTION WHEN data_exception THEN
        -- The library accepts lease names that are not text.
        resource := NULL;
    END;
    RETURN jsonb_build_object('attempt_id', p.attempt_id, 'order_id', coalesce(p.order_in_kind, p.order_id),
        'kind', CASE WHEN p.order_in_kind IS NOT NULL THEN split_part(p.order_id, ':', 1) END,
        'currency', p.currency, 'amount', p.amount::text, 'state', reward_payment_state_at(p, reward_now_ms()), 'resource', resource,
        'gateway', p.gateway, 'reference', p.reference, 'data', p.data, 'note', coalesce(p.note, ''),
        'age_ms', greatest(reward_now_ms() - p.started_at_ms, 0));
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_parse(request jsonb, OUT e reward_payment_event)
LANGUAGE plpgsql AS $$
DECLARE
    problem pg_catalog.text;
BEGIN
    SELECT 'unknown field ' || left(field, 80) INTO problem FROM jsonb_object_keys(request) field
    WHERE field NOT IN ('intent', 'order_id', 'kind', 'gateway', 'key_lifetime_ms', 'resend_window_ms', 'lookup_lag_ms',
        'pending_lifetime_ms', 'currency', 'amount', 'data', 'attempt_id', 'after', 'result', 'reference', 'note',
        'charged_amount', 'record_failed');
    e := reward_payment_event_of(CASE WHEN problem IS NULL THEN request END);
    problem := coalesce(problem, CASE
        WHEN (e.intent IN ('pay', 'notify', 'cancel', 'finish')) IS NOT true THEN 'intent must be pay, notify, cancel or finish'
        WHEN e.result NOT IN ('approved', 'failed', 'refused', 'pending', 'unknown', 'absent') THEN
            'result must be approved, failed, refused, pending, unknown or absent'
        WHEN e.result IS NOT NULL AND e.attempt_id IS NULL THEN 'a result needs the id of its attempt'
        WHEN e.result = 'refused' AND e.after IS DISTINCT FROM 'charge' THEN 'only a charge can be refused'
        WHEN e.result = 'approved' AND e.charged_amount IS NULL THEN 'an approval needs its charged_amount'
        WHEN e.gateway !~ '^[a-z][a-z0-9_-]{0,31}$' THEN
            'the name of the gateway must be a lower-case letter and up to 31 more letters, digits, - or _'
        WHEN octet_length(e.data) > 1024 THEN 'data must have at most 1024 bytes'
        WHEN least(e.key_lifetime_ms, e.resend_window_ms, e.lookup_lag_ms, e.pending_lifetime_ms) < 0 THEN 'a duration must not be negative'
        END);
    IF problem IS NOT NULL THEN
        RAISE 'invalid payment request: %', problem USING ERRCODE = '23514';
    END IF;
    PERFORM reward_check_gateway(e);
    e.order_in_kind := CASE WHEN e.kind IS NOT NULL THEN e.order_id END;
    e.order_id := reward_order_of_kind(e.kind, e.order_id);
    e.order_key := reward_order_key(e.order_id);
    e.reference := nullif(reward_note(e.reference), '');
    e.awaits_payment := e.amount IS NOT NULL;
    e.resend_window_ms := coalesce(e.resend_window_ms, 15 * 60000);
END
$$;

-- Finds the attempt that a request concerns, and applies the request to it. Only the first request of `pay` can start one.
CREATE OR REPLACE FUNCTION reward_payment_run(name text, token bigint, e reward_payment_event,
    OUT step text, OUT outcome text, OUT p payment_attempt, OUT is_blocked boolean)
LANGUAGE plpgsql AS $$
DECLARE
    start   pg_catalog.record;
    decided pg_catalog.record;
BEGIN
    e.seen := reward_fence_enter(name, token);
    PERFORM reward_check_token(name, token, e.seen) WHERE e.result IS NULL;
    PERFORM reward_lock_order(e.order_key), reward_check_order_keys();
    SELECT convert_to(name, 'UTF8'), token, reward_now_ms() INTO e.resource, e.token, e.at_ms;
    SELECT * INTO p FROM payment_attempt a
    WHERE order_key = e.order_key AND attempt_id = coalesce(e.attempt_id, attempt_id)
        AND (e.attempt_id IS NOT NULL OR e.intent = 'notify' OR status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY (reference = e.reference) IS true DESC, status <> 'failed' DESC, started_at_ms DESC LIMIT 1;
    step := 'done';
    outcome := CASE WHEN FOUND THEN 'existing' WHEN e.attempt_id IS NOT NULL THEN 'missing' ELSE 'skipped' END;
    IF e.intent = 'pay' AND e.attempt_id IS NULL AND e.amount IS NOT NULL THEN
        PERFORM reward_check_payment(e);
        start := reward_payment_admit(e);
        p := start.p;
        outcome := start.outcome;
        PERFORM reward_payment_conflict(p.attempt_id, start.differing);
    END IF;

    IF outcome NOT IN ('existing', 'started') THEN
        RETURN;
    ELSIF (p.order_in_kind IS NULL) <> (e.kind IS NULL) THEN
        PERFORM reward_payment_conflict(p.attempt_id, '{kind}');
    ELSIF reward_payment_state_at(p, e.at_ms) NOT IN ('approved', 'closed') AND (p.gateway <> e.gateway OR p.resource <> e.resource) THEN
        outcome := 'foreign';
        -- The buyer has turned to another gateway.
        is_blocked := e.intent = 'pay' AND e.awaits_payment AND e.gateway <> p.gateway AND reward_payment_is_open(p);
        PERFORM reward_payment_apply(p, reward_payment_event_of('{"intent": "supersede"}')) WHERE is_blocked;
        RETURN;
    ELSIF e.result IS NOT NULL AND p.resource <> e.resource THEN
        PERFORM reward_payment_conflict(p.attempt_id, '{resource}');
    END IF;
    e.is_new := outcome = 'started';
    decided := reward_payment_apply(p, e);
    p := decided.p;
    step := decided.step;
    outcome := decided.outcome;
    is_blocked := reward_payment_is_open(p) AND reward_payment_is_replaced(p, e);
    IF step = 'look_up' AND e.attempt_id IS NOT NULL THEN
        -- A webhook's reference is stored only when the gateway confirms it.
        p.reference := coalesce(e.reference, p.reference);
    END IF;
END
$$;

-- Stores the gateway's last reply, if there is one, and returns the caller's next step. `request` has these fields:
--
--   intent               pay, notify, cancel, or finish for the clients' finishAbandoned.
--   order_id, kind       The order, and optionally its kind.
--   gateway              The gateway's name, which is required. A name or kind matches [a-z][a-z0-9_-]{0,31}.
--   key_lifetime_ms      How long the gateway remembers an idempotency key, which is required too. Its other time limits are
--                        resend_window_ms, lookup_lag_ms and pending_lifetime_ms.
--   currency, amount     The order's price, read under the lease. Omit them unless it awaits payment.
--   data                 Optional text that is stored with the attempt.
--   attempt_id, after    With a result, the attempt that it concerns, and the step that you performed, such as charge.
--   result               approved, failed, refused, pending or unknown, or absent if a look-up found nothing.
--   reference, note      Parts of the reply. Text is cut to 256 bytes.
--   charged_amount       The amount of an approval, which requires it.
--   record_failed        True if you could not fulfil the order. The approval is then stored, and the attempt stays unrecorded.
CREATE OR REPLACE FUNCTION ledger_payment_step(resource text, token bigint, request jsonb,
    OUT step text, OUT outcome text, OUT payment jsonb, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(started_at_ms)@;
    limited boolean := reward_limit_lock_waits();
    -- As in ledger_internal_grant, for a session that makes no grants.
    ballast integer := octet_length(repeat(repeat(' ', 1024), 512));
BEGIN
    SELECT s.step, s.outcome, (p).started_at_ms,
        CASE WHEN is_blocked THEN reward_payment_json(p) || '{"blocked": true}' WHEN (p).attempt_id IS NOT NULL THEN reward_payment_json(p) END
    INTO step, outcome, started_at_ms, payment
    FROM reward_payment_run(resource, token, reward_payment_parse(request)) s;
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_order_payments(order_id text, kind text DEFAULT NULL)
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
    key    pg_catalog.text := reward_order_key(reward_order_of_kind(kind, order_id));
BEGIN
    PERFORM reward_check_order_keys();
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM payment_attempt p
    WHERE p.order_key = key ORDER BY p.started_at_ms, p.attempt_id;
END
$$;

-- The unresolved and unrecorded attempts of at least this age, oldest first.
CREATE OR REPLACE FUNCTION reward_open_payments(older_than interval) RETURNS SETOF payment_attempt
LANGUAGE plpgsql AS $$
DECLARE
    before bigint := reward_now_ms() - 1000 * date_part('epoch', older_than);
BEGIN
    IF older_than IS NULL THEN
        RAISE 'older_than must not be null' USING ERRCODE = '23514';
    END IF;
    RETURN QUERY SELECT * FROM payment_attempt
    WHERE started_at_ms <= before AND attempt_id = ANY (ARRAY(
        SELECT attempt_id FROM payment_attempt WHERE status IN ('READY', 'unknown')
        UNION ALL SELECT attempt_id FROM payment_attempt_unrecorded))
    ORDER BY started_at_ms, attempt_id;
END
$$;

CREATE OR REPLACE FUNCTION ledger_open_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
BEGIN
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM reward_open_payments(older_than) p;
END
$$;

-- The attempts that a periodic job should pass to ledger_payment_step with the intent `finish`. The unrecorded ones come first,
-- then the unknown ones, and then the other open ones. Last come the contradicted attempts whose reference has been voided,
-- which that call settles. After an attempt's first hour, its look-ups back off to one a day, and it is omitted in between.
CREATE OR REPLACE FUNCTION ledger_due_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
    now_ms bigint := reward_now_ms();
    hour   bigint := 3600000;
BEGIN
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM reward_open_payments(older_than) p
    WHERE p.status = 'approved' OR p.contradicted_at_ms IS NOT NULL OR coalesce(p.lookup_age_ms, 0) < hour
        OR now_ms - p.started_at_ms >= p.lookup_age_ms + least(p.lookup_age_ms / 4, 24 * hour)
    ORDER BY array_position(ARRAY['unrecorded', 'unknown'], reward_payment_state_at(p, now_ms)), p.started_at_ms, p.attempt_id;
    -- A refund's void can follow its webhook.
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM payment_attempt p
    WHERE p.contradicted_at_ms IS NOT NULL AND p.settled_at_ms IS NULL AND reward_payment_is_withdrawn(p)
        AND p.attempt_id NOT IN (TABLE payment_attempt_unrecorded) AND reward_reference_is_voided(p.reference);
END
$$;

-- Gives up recording a charge. `closed` is 1, or 0 if there is no such unrecorded attempt. It waits up to 5 s for a lock.
CREATE OR REPLACE FUNCTION ledger_payment_close(attempt @ANY_OF(text, uuid)@, reason text, OUT closed ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(closed)@;
BEGIN
    IF btrim(reward_note(reason)) = '' THEN
        RAISE 'closing a payment attempt needs a reason' USING ERRCODE = '23514';
    END IF;
    closed := reward_payment_amend(attempt::text, jsonb_build_object('intent', 'close', 'reason', reward_note(reason)));
END
$$;

-- An operator's statement that an attempt without a gateway has not been fulfilled. `marked` is 1, or 0 if that was not in
-- doubt. It waits up to 5 s for a lock.
CREATE OR REPLACE FUNCTION ledger_payment_mark_due(attempt @ANY_OF(text, uuid)@, OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(marked)@;
BEGIN
    marked := reward_payment_amend(attempt::text, '{"intent": "mark_due"}');
END
$$;
