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

-- As PaymentAttempt::state.
CREATE OR REPLACE FUNCTION reward_payment_state(p payment_attempt) RETURNS text
LANGUAGE sql AS $$
    SELECT CASE
        WHEN reward_payment_is_contradicted(p) THEN 'contradicted'
        WHEN p.status = 'approved' AND p.recording NOT IN ('done', 'closed') THEN 'unrecorded'
        WHEN p.status = 'approved' AND p.recording = 'closed' THEN 'closed'
        WHEN p.status IN ('approved', 'failed') THEN p.status
        WHEN p.charged_amount IS NOT NULL THEN 'mismatched'
        WHEN p.pending THEN 'pending'
        WHEN p.resend_until_ms <= reward_now_ms() THEN 'expired'
        ELSE 'unknown' END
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
        'currency', p.currency, 'amount', p.amount::text, 'state', reward_payment_state(p), 'resource', resource,
        'gateway', p.gateway, 'reference', p.reference, 'data', p.data, 'note', coalesce(p.note, ''),
        'age_ms', greatest(reward_now_ms() - p.started_at_ms, 0));
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_request(request jsonb, OUT c reward_payment_call)
LANGUAGE plpgsql AS $$
DECLARE
    problem pg_catalog.text;
BEGIN
    c := jsonb_populate_record(c, request);
    SELECT 'unknown field ' || left(field, 80) INTO problem FROM jsonb_object_keys(request) field WHERE to_jsonb(c) -> field IS NULL;
    problem := CASE
        WHEN (c.intent IN ('pay', 'notify', 'cancel', 'finish')) IS NOT true THEN 'intent must be pay, notify, cancel or finish'
        WHEN c.result NOT IN ('approved', 'failed', 'pending', 'unknown', 'absent') THEN
            'result must be approved, failed, pending, unknown or absent'
        WHEN c.result IS NOT NULL AND c.attempt_id IS NULL THEN 'a result needs the id of its attempt'
        WHEN c.result = 'approved' AND c.gateway IS NOT NULL AND c.charged_amount IS NULL THEN 'an approval needs its charged_amount'
        WHEN c.gateway !~ '^[a-z][a-z0-9_-]{0,31}$' THEN
            'the name of the gateway must be a lower-case letter and up to 31 more letters, digits, - or _'
        WHEN octet_length(c.data) > 1024 THEN 'data must have at most 1024 bytes'
        WHEN c.key_lifetime_ms < 0 THEN 'the lifetime of a key must not be negative'
        ELSE problem END;
    IF problem IS NOT NULL THEN
        RAISE 'invalid payment request: %', problem USING ERRCODE = '23514';
    END IF;
    c.reference := nullif(reward_note(c.reference), '');
    IF c.gateway IS NOT NULL THEN
        c.awaits_payment := c.amount IS NOT NULL;
    END IF;
END
$$;

-- Locks the order, and returns the attempt that a call concerns, if any. Only the first call of `pay` can start one.
CREATE OR REPLACE FUNCTION reward_payment_find(name text, token bigint, c reward_payment_call, OUT outcome text, OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    id    pg_catalog.text := reward_order_of_kind(c.kind, c.order_id);
    key   pg_catalog.text := reward_order_key(id);
    start pg_catalog.record;
    seen  bigint := reward_fence_enter(name, token);
BEGIN
    PERFORM reward_check_token(name, token, seen) WHERE c.result IS NULL;
    PERFORM reward_lock_order(key), reward_check_order_keys();
    SELECT * INTO p FROM payment_attempt a
    WHERE order_key = key AND attempt_id = coalesce(c.attempt_id, attempt_id)
        AND (c.attempt_id IS NOT NULL OR c.intent = 'notify' OR status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY (reference = c.reference) IS true DESC, status <> 'failed' DESC, started_at_ms DESC LIMIT 1;
    outcome := CASE WHEN FOUND THEN 'existing' WHEN c.intent = 'notify' AND c.attempt_id IS NOT NULL THEN 'missing' ELSE 'skipped' END;
    -- The older default name has no schema. Any other name may belong to another type of order.
    IF c.gateway IS NOT NULL AND name = format('lock:%s:order-%s', current_schema(), key)
        AND p.resource = convert_to('lock:order-' || key, 'UTF8') THEN
        outcome := 'add_lease';
        RETURN;
    ELSIF c.intent = 'pay' AND c.attempt_id IS NULL AND c.amount IS NOT NULL THEN
        start := reward_payment_start(name, token, id, c.currency, c.amount, NULL);
        outcome := start.outcome;
        p := start.p;
    END IF;
    IF outcome = 'existing' AND (p.order_in_kind IS NULL) <> (c.kind IS NULL) THEN
        RAISE 'the payment attempt % was started with a different kind', p.attempt_id USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    ELSIF outcome = 'existing' AND reward_payment_state(p) NOT IN ('approved', 'closed')
        AND (p.gateway <> coalesce(c.gateway, '') OR p.resource <> convert_to(name, 'UTF8')) THEN
        outcome := 'foreign';
    ELSIF p.status IN ('READY', 'unknown') AND c.result IS NULL THEN
        -- The last tenth of a key's lifetime is left for a request that is in flight.
        UPDATE payment_attempt SET recording = coalesce(recording, 'due'),
            resend_until_ms = least(resend_until_ms, started_at_ms + c.key_lifetime_ms / 10 * 9,
                CASE c.intent WHEN 'cancel' THEN reward_now_ms() END)
        WHERE attempt_id = p.attempt_id RETURNING * INTO p;
    END IF;
END
$$;

-- Handles a reply whose reference is not the stored one, as PaymentReport::compare_reference.
CREATE OR REPLACE FUNCTION reward_payment_other_reference(token bigint, p payment_attempt, INOUT c reward_payment_call)
LANGUAGE plpgsql AS $$
DECLARE
    message pg_catalog.text := reward_note('also charged as ' || c.reference);
    known   pg_catalog.text[] := string_to_array(coalesce(p.extra_charges, ''), chr(10));
    is_new  boolean := c.result = 'approved' AND c.reference <> ALL (known);
    is_open boolean := p.status <> 'approved' AND p.contradicted_at_ms IS NULL;
BEGIN
    IF is_open AND p.charged_amount IS NULL THEN
        -- The first approval's reference replaces that of an earlier reply.
        UPDATE payment_attempt SET reference = c.reference WHERE attempt_id = p.attempt_id AND c.result = 'approved';
        RETURN;
    END IF;
    UPDATE payment_attempt SET extra_charges = concat_ws(chr(10), extra_charges, c.reference)
    WHERE attempt_id = p.attempt_id AND is_new AND cardinality(known) < 10;
    c.reference := NULL;
    IF c.result = 'approved' AND NOT is_open THEN
        c.result := 'unknown';
        -- A stale worker's approval was the first charge.
        UPDATE payment_attempt SET status = 'approved', found_at_ms = contradicted_at_ms, found_by_token = contradicted_by_token,
            note = contradiction_note
        WHERE attempt_id = p.attempt_id AND status IN ('READY', 'unknown');
        UPDATE payment_attempt SET contradicted_at_ms = reward_now_ms(), contradicted_by_token = token, contradicted_by_reason = NULL,
            contradiction_note = message, settled_at_ms = NULL, settled_reason = NULL
        WHERE attempt_id = p.attempt_id AND is_new;
    END IF;
END
$$;

-- Stores a gateway's reply, as payment::report.
CREATE OR REPLACE FUNCTION reward_payment_reply(name text, token bigint, c reward_payment_call, INOUT p payment_attempt,
    OUT stale boolean, OUT changed boolean)
LANGUAGE plpgsql AS $$
DECLARE
    result pg_catalog.text;
    report pg_catalog.record;
BEGIN
    IF c.intent = 'notify' AND c.after = 'look_up' AND c.result <> 'approved' AND coalesce(c.reference, '') <> p.reference THEN
        -- The failure of a second charge says nothing about the first.
        c.result := 'unknown';
        c.reference := NULL;
    ELSIF c.reference <> p.reference THEN
        c := reward_payment_other_reference(token, p, c);
    END IF;
    result := CASE WHEN c.result IN ('pending', 'absent') THEN 'unknown' ELSE c.result END;
    IF result = 'approved' AND c.charged_amount NOT IN (p.amount, coalesce(p.charged_amount, p.amount)) THEN
        UPDATE payment_attempt SET charged_amount = c.charged_amount WHERE attempt_id = p.attempt_id;
        c.note := format('the gateway charged %s instead of %s', c.charged_amount, p.amount);
        -- It contradicts an approval as well as a failure.
        result := CASE p.status WHEN 'approved' THEN 'failed' ELSE result END;
    ELSIF result = 'failed' AND p.gateway IS DISTINCT FROM c.gateway THEN
        -- Another gateway may have charged it.
        result := 'unknown';
    ELSIF (c.intent = 'notify' OR (c.after = 'look_up' AND p.status = 'approved')) AND p.settled_at_ms IS NOT NULL
        AND NOT (result = 'approved' AND p.reference IS NULL AND c.reference IS NOT NULL) THEN
        -- A webhook or a look-up is repeated under a new token, and must not reopen what an operator has settled.
        result := 'unknown';
    END IF;
    report := reward_payment_report(name, token, p.attempt_id, result, c.note);
    stale := report.outcome = 'stale';
    changed := report.changed;
    UPDATE payment_attempt SET
        reference = CASE WHEN changed THEN coalesce(c.reference, reference) ELSE coalesce(reference, c.reference) END,
        recording = coalesce(recording, CASE WHEN changed THEN 'due' WHEN status = 'failed' AND result = 'approved' THEN 'unchecked' END),
        pending = CASE WHEN stale OR c.result = 'unknown' THEN pending ELSE c.result = 'pending' AND status = 'unknown' END
    WHERE attempt_id = p.attempt_id RETURNING * INTO p;
END
$$;

-- `changed` is whether this call changed the attempt's status.
CREATE OR REPLACE FUNCTION reward_payment_next(c reward_payment_call, p payment_attempt, changed boolean, OUT step text, OUT outcome text)
LANGUAGE plpgsql AS $$
DECLARE
    replaces boolean := c.intent = 'pay' AND c.amount IS NOT NULL AND c.data <> coalesce(p.data, '') AND c.gateway = p.gateway;
BEGIN
    step := 'done';
    outcome := reward_payment_state(p);
    IF c.intent = 'notify' AND c.result IS NULL AND c.attempt_id IS NOT NULL AND c.reference <> p.reference THEN
        -- It may be a second charge.
        step := 'look_up';
    ELSIF outcome IN ('contradicted', 'mismatched', 'closed') THEN
        RETURN;
    ELSIF p.status = 'approved' THEN
        step := reward_payment_approved_step(c, p, changed);
    ELSIF c.intent = 'notify' AND c.result IS NULL THEN
        step := 'look_up';
    ELSIF outcome = 'failed' THEN
        step := CASE WHEN NOT changed THEN 'done' WHEN replaces THEN 'replace' ELSE 'decline' END;
    ELSIF EXISTS (SELECT FROM payment_attempt a WHERE order_key = p.order_key AND reward_payment_is_contradicted(a)) THEN
        outcome := 'contradicted';
    ELSIF c.result IS NULL THEN
        step := 'look_up';
    ELSIF outcome = 'pending' AND (replaces OR c.intent = 'cancel') AND c.after <> 'cancel' THEN
        step := 'cancel';
    ELSIF outcome = 'unknown' AND c.result = 'absent' AND p.reference IS NULL AND c.intent IN ('pay', 'finish')
        AND (c.currency, c.amount) = (p.currency, p.amount)
        -- An attempt without a gateway may be another one's.
        AND p.gateway IS NOT DISTINCT FROM c.gateway THEN
        step := 'charge';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_step(name text, token bigint, c reward_payment_call,
    OUT step text, OUT outcome text, OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    attempt pg_catalog.record := reward_payment_find(name, token, c);
    reply   pg_catalog.record;
    changed boolean := false;
BEGIN
    p := attempt.p;
    outcome := attempt.outcome;
    step := CASE outcome WHEN 'started' THEN 'charge' ELSE 'done' END;
    IF outcome = 'add_lease' THEN
        step := outcome;
        outcome := 'foreign';
    ELSIF outcome = 'existing' THEN
        -- A stale worker's approval proves the charge.
        IF p.status IN ('READY', 'unknown') AND p.contradicted_at_ms IS NOT NULL AND coalesce(c.result, 'absent') = 'absent' THEN
            c.result := 'approved';
            c.note := p.contradiction_note;
            c.reference := NULL;
        END IF;
        IF c.result IS NOT NULL THEN
            reply := reward_payment_reply(name, token, c, p);
            p := reply.p;
            changed := reply.changed;
            IF reply.stale THEN
                outcome := 'stale';
                RETURN;
            END IF;
        END IF;
        SELECT * INTO step, outcome FROM reward_payment_next(c, p, changed);
    END IF;

    IF step = 'charge' THEN
        outcome := 'unknown';
        UPDATE payment_attempt SET gateway = c.gateway, data = coalesce(data, c.data),
            order_in_kind = coalesce(order_in_kind, CASE WHEN c.kind IS NOT NULL THEN c.order_id END)
        WHERE attempt_id = p.attempt_id RETURNING * INTO p;
    ELSIF step = 'record' THEN
        UPDATE payment_attempt SET recording = CASE WHEN c.record_failed THEN 'due' ELSE 'done' END
        WHERE attempt_id = p.attempt_id RETURNING * INTO p;
        step := CASE WHEN c.record_failed THEN 'done' ELSE step END;
        outcome := reward_payment_state(p);
    ELSIF step = 'store_check' THEN
        p := reward_payment_store_check(p.attempt_id, c.awaits_payment);
        step := 'done';
        outcome := reward_payment_state(p);
    ELSIF step = 'look_up' AND c.attempt_id IS NOT NULL THEN
        -- A webhook's reference is stored only when the gateway confirms it.
        p.reference := coalesce(c.reference, p.reference);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_step(resource text, token bigint, request jsonb,
    OUT step text, OUT outcome text, OUT payment jsonb, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
BEGIN
    SELECT s.step, s.outcome, CASE WHEN (p).attempt_id IS NOT NULL THEN reward_payment_json(p) END, (p).started_at_ms
    INTO step, outcome, payment, started_at_ms
    FROM reward_payment_step(resource, token, reward_payment_request(request)) s;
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

CREATE OR REPLACE FUNCTION ledger_open_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
    before bigint := reward_now_ms() - 1000 * date_part('epoch', older_than);
BEGIN
    IF older_than IS NULL THEN
        RAISE 'older_than must not be null' USING ERRCODE = '23514';
    END IF;
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM payment_attempt p
    WHERE p.started_at_ms <= before AND p.attempt_id = ANY (ARRAY(
        SELECT attempt_id FROM payment_attempt WHERE status IN ('READY', 'unknown')
        UNION ALL SELECT attempt_id FROM payment_attempt_unrecorded))
    ORDER BY p.started_at_ms, p.attempt_id;
END
$$;
