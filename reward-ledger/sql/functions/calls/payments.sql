-- Locks, reads and writes payment attempts, for applications and for the service. payment_rules.sql decides each change.

-- The canonical form of an ASCII order id, as OrderId::canonical.
CREATE OR REPLACE FUNCTION reward_order_key(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    word pg_catalog.text;
BEGIN
    id := btrim(regexp_replace(id, ' +', ' ', 'g'));
    IF right(id, 36) ~ '^[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' THEN
        id := left(id, -36) || lower(right(id, 36) COLLATE "C");
    END IF;
    word := coalesce(substring(id FROM '^[A-Za-z]+[^A-Za-z0-9]'), '');
    RETURN lower(word COLLATE "C") || substr(id, length(word) + 1);
END
$$;

-- Locks an order of this ledger until the commit.
CREATE OR REPLACE FUNCTION reward_lock_order(key text) RETURNS void
LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(x'7265776f'::int, hashtext(reward_ledger_lock() || ':' || key COLLATE "C"))
$$;

-- Only the service can compute the key of every order id.
CREATE OR REPLACE FUNCTION reward_check_order_keys() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM payment_attempt WHERE order_key IS NULL) THEN
        RAISE 'some payment attempts were written by version 0.1.0; stop its services, and run reward-ledger migrate'
            USING ERRCODE = '55000', CONSTRAINT = 'order_key';
    END IF;
END
$$;

-- A gateway's message as Note::new stores it: without control characters, and cut to 256 bytes.
CREATE OR REPLACE FUNCTION reward_note(note text) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    -- Works on bytes, so that the result is the same in a SQL_ASCII database.
    hex  pg_catalog.text := regexp_replace(encode(convert_to(coalesce(note, ''), 'UTF8'), 'hex')::varchar(1040), '(..)', E' \\1', 'g');
    kept pg_catalog.bytea := decode(regexp_replace(hex, ' ([01].|7f|c2 [89].)', ' 20', 'g') || '00', 'hex');
    size integer := least(256, length(kept) - 1);
BEGIN
    WHILE get_byte(kept, size) BETWEEN 128 AND 191 LOOP
        size := size - 1;
    END LOOP;
    RETURN convert_from(substr(kept, 1, size), 'UTF8');
END
$$;

-- Identifies an order's next attempt within a ledger and its copies.
CREATE OR REPLACE FUNCTION reward_next_attempt_id(key text) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    installed pg_catalog.timestamptz := (SELECT min(applied_at) FROM reward_migration);
    attempts  bigint := (SELECT count(*) FROM payment_attempt WHERE order_key = key);
BEGIN
    RETURN encode(substr(sha256(timestamptz_send(installed) || int8send(attempts) || convert_to(key, 'UTF8')), 1, 16), 'hex')::uuid::text;
END
$$;

-- The id is a gateway's idempotency key. An attempt that a failover or a restore has erased gets the same id again, so it
-- depends on names, and not on the server. A copy of the ledger differs in one of the names.
CREATE OR REPLACE FUNCTION reward_idempotency_key(key text, currency text, amount bigint) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    parts pg_catalog.jsonb := reward_own_key_names() || jsonb_build_array(reward_next_attempt_id(key), currency, amount);
BEGIN
    RETURN encode(substr(sha256(convert_to(parts::text, 'UTF8')), 1, 16), 'hex')::uuid::text;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_payment(e reward_payment_event) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (octet_length(e.order_id) <= 128 AND e.order_id ~ '^[ -~]+$') IS NOT true THEN
        RAISE 'the order id must be 1 to 128 printable ASCII characters' USING ERRCODE = '23514',
            HINT = 'Pay an order whose id is in another script with POST /v1/payments.';
    ELSIF e.amount IS NULL OR e.amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', e.amount USING ERRCODE = '23514';
    END IF;
    PERFORM reward_receipt_text('currency', e.currency, 0, 128);
    PERFORM reward_receipt_text('attempt id', e.attempt_id, 1, 128) WHERE e.attempt_id IS NOT NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_gateway(e reward_payment_event) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF e.gateway IS NULL OR e.key_lifetime_ms IS NULL THEN
        RAISE 'a payment needs gateway and key_lifetime_ms, so that no charge is resent after the gateway has forgotten its '
            'idempotency key; pass both, or use ledger.checkout in Node.js and Java' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_conflict(attempt text, differing text[]) RETURNS void
LANGUAGE plpgsql STRICT AS $$
BEGIN
    RAISE 'the payment attempt % was started with a different %', attempt, array_to_string(differing, ', ')
        USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_event_of(fields jsonb) RETURNS reward_payment_event
LANGUAGE sql AS $$ SELECT jsonb_populate_record(NULL::reward_payment_event, fields) $$;

CREATE OR REPLACE FUNCTION reward_reference_is_voided(reference text) RETURNS boolean
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN EXISTS (SELECT FROM reward_void WHERE player_id = 0 AND event_key = 'source_key ' || reference);
END
$$;

-- The only function that changes an attempt. The caller has locked its order.
CREATE OR REPLACE FUNCTION reward_payment_apply(was payment_attempt, e reward_payment_event,
    OUT p payment_attempt, OUT step text, OUT outcome text)
LANGUAGE plpgsql AS $$
DECLARE
    decided pg_catalog.record;
BEGIN
    e.at_ms := coalesce(e.at_ms, reward_now_ms());
    SELECT bool_or(status <> 'failed'), bool_or(reward_payment_is_contradicted(a)) INTO e.other_active, e.other_contradicted
    FROM payment_attempt a WHERE order_key = was.order_key AND attempt_id <> was.attempt_id;
    e.voided_references := ARRAY(SELECT key FROM unnest(ARRAY[was.reference, e.reference]) key WHERE reward_reference_is_voided(key));
    decided := reward_payment_transition(was, e);
    p := decided.p;
    step := decided.step;
    outcome := decided.outcome;
    UPDATE payment_attempt SET fencing_token = p.fencing_token,
        status = p.status, active_key = CASE WHEN p.status <> 'failed' THEN 'active' END,
        found_at_ms = p.found_at_ms, found_by_token = p.found_by_token, found_by_reason = p.found_by_reason, note = p.note,
        contradicted_at_ms = p.contradicted_at_ms, contradicted_by_token = p.contradicted_by_token,
        contradicted_by_reason = p.contradicted_by_reason, contradiction_note = p.contradiction_note,
        settled_at_ms = p.settled_at_ms, settled_reason = p.settled_reason,
        reference = p.reference, pending = p.pending, charged_amount = p.charged_amount, extra_charges = p.extra_charges,
        recording = p.recording, closed_reason = p.closed_reason,
        resend_until_ms = p.resend_until_ms, superseded = p.superseded,
        sends = p.sends, quiet_age_ms = p.quiet_age_ms, lookup_age_ms = p.lookup_age_ms
    WHERE attempt_id = was.attempt_id AND p *<> was;
END
$$;

-- Starts or adopts an attempt, as payment::start, and returns the one that the outcome concerns. The caller has locked the
-- fence and the order.
CREATE OR REPLACE FUNCTION reward_payment_admit(e reward_payment_event, OUT outcome text, OUT differing text[], OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    is_repriced boolean;
BEGIN
    PERFORM reward_check_gateway(e);
    e.at_ms := coalesce(e.at_ms, reward_now_ms());
    -- A contradicted attempt may have been charged, so no other is adopted in its place.
    IF e.attempt_id IS NULL AND NOT EXISTS (SELECT FROM payment_attempt a WHERE order_key = e.order_key AND reward_payment_is_contradicted(a)) THEN
        SELECT attempt_id INTO e.attempt_id FROM payment_attempt
        WHERE order_key = e.order_key AND status <> 'failed' AND (e.intent = 'pay' OR e.data IS NULL OR e.data = data)
        ORDER BY started_at_ms, attempt_id;
    END IF;
    -- A charge could not be recorded in a wallet that refuses entries.
    PERFORM reward_check_guarded(reward_wallet()) WHERE e.attempt_id IS NULL AND e.intent = 'pay';
    e.attempt_id := coalesce(e.attempt_id, reward_idempotency_key(e.order_key, e.currency, e.amount));

    SELECT * INTO p FROM payment_attempt WHERE attempt_id = e.attempt_id;
    IF FOUND THEN
        is_repriced := (e.intent = 'pay' AND e.gateway = p.gateway AND reward_payment_state_at(p, e.at_ms) = 'expired') IS true;
        differing := nullif(array_remove(ARRAY[
            CASE WHEN p.order_key IS DISTINCT FROM e.order_key THEN 'order_id' END,
            CASE WHEN p.resource <> e.resource THEN 'resource' END,
            CASE WHEN p.currency <> e.currency AND NOT is_repriced THEN 'currency' END,
            CASE WHEN p.amount <> e.amount AND NOT is_repriced THEN 'amount' END,
            CASE WHEN (p.order_in_kind IS NULL) <> (e.order_in_kind IS NULL) THEN 'kind' END,
            CASE WHEN p.gateway <> e.gateway AND e.intent = 'start'
                AND (reward_payment_is_open(p) OR (p.status = 'approved' AND p.recording NOT IN ('done', 'closed'))) THEN 'gateway' END
        ], NULL), '{}');
    END IF;
    outcome := CASE WHEN differing IS NOT NULL THEN 'conflict' WHEN e.token < e.seen THEN 'stale' WHEN FOUND THEN 'existing' END;
    IF outcome = 'existing' AND e.intent = 'start' THEN
        p := (reward_payment_apply(p, e)).p;
        outcome := CASE WHEN reward_payment_is_open(p) AND p.resend_until_ms <= e.at_ms THEN 'expired' ELSE outcome END;
    END IF;
    IF outcome IS NOT NULL THEN
        RETURN;
    END IF;

    SELECT * INTO p FROM payment_attempt a WHERE order_key = e.order_key AND (status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY reward_payment_is_contradicted(a) DESC, started_at_ms, attempt_id LIMIT 1;
    IF FOUND THEN
        outcome := CASE WHEN reward_payment_is_contradicted(p) THEN 'contradicted' ELSE 'blocked' END;
    ELSIF (SELECT count(*) FROM payment_attempt WHERE order_key = e.order_key) >= 100 THEN
        outcome := 'too_many';
    ELSE
        -- The last tenth of a key's lifetime is left for a request that is in flight.
        INSERT INTO payment_attempt (attempt_id, order_id, order_key, order_in_kind, resource, fencing_token, currency, amount,
            started_at_ms, status, active_key, gateway, data, resend_until_ms, recording)
        VALUES (e.attempt_id, e.order_id, e.order_key, e.order_in_kind, e.resource, e.token, e.currency, e.amount,
            e.at_ms, 'READY', 'active', e.gateway, e.data, e.at_ms + e.key_lifetime_ms / 10 * 9, 'due')
        ON CONFLICT (attempt_id) DO NOTHING RETURNING * INTO p;
        outcome := 'started';
        IF NOT FOUND THEN
            SELECT 'conflict', ARRAY['order_id'], e.attempt_id INTO outcome, differing, p.attempt_id;
        END IF;
    END IF;
END
$$;

-- Applies an operator's event. Returns 1 if it changed the attempt, and otherwise 0.
CREATE OR REPLACE FUNCTION reward_payment_amend(attempt text, event jsonb) RETURNS bigint
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_begin(true), reward_check_import();
    PERFORM reward_lock_order(order_key) FROM payment_attempt WHERE attempt_id = attempt;
    RETURN (SELECT count((reward_payment_apply(a, reward_payment_event_of(event))).step) FROM payment_attempt a WHERE attempt_id = attempt);
END
$$;
