-- An application's payment attempts. The rules are those of core/payment.rs for a worker.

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

-- Locks an order of this ledger until the commit. A 0.2.0 service takes only the first lock, exclusively.
CREATE OR REPLACE FUNCTION reward_lock_order(key text) RETURNS void
LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock_shared(x'72657764'::int, hashtext(key COLLATE "C"));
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

CREATE OR REPLACE FUNCTION reward_payment_is_contradicted(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.status IN ('approved', 'failed') AND p.contradicted_at_ms IS NOT NULL AND p.settled_at_ms IS NULL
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
LANGUAGE sql STABLE AS $$
    SELECT encode(substr(sha256(timestamptz_send(installed) || int8send(attempts) || convert_to(key, 'UTF8')), 1, 16), 'hex')::uuid::text
    FROM (SELECT min(applied_at) FROM reward_migration) AS ledger (installed),
        (SELECT count(*) FROM payment_attempt WHERE order_key = key) AS earlier (attempts)
$$;

-- The id is a gateway's idempotency key. An attempt that a failover or a restore has erased gets the same id again, so it
-- depends on names, and not on the server. A copy of the ledger differs in one of the names.
CREATE OR REPLACE FUNCTION reward_idempotency_key(key text, currency text, amount bigint) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT encode(substr(sha256(convert_to(parts::text, 'UTF8')), 1, 16), 'hex')::uuid::text
    FROM jsonb_build_array(current_database(), current_schema(), (SELECT value FROM reward_setting WHERE name = 'name'),
        reward_next_attempt_id(key), currency, amount) parts
$$;

-- Returns the attempt that the outcome concerns. Without an attempt id, it adopts the order's active attempt, if there is one.
CREATE OR REPLACE FUNCTION reward_payment_start(name text, token bigint, order_text text, currency text, amount bigint, attempt text,
    OUT outcome text, OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    key       pg_catalog.text;
    seen      bigint;
    differing pg_catalog.text;
BEGIN
    IF (octet_length(order_text) <= 128 AND order_text ~ '^[ -~]+$') IS NOT true THEN
        RAISE 'the order id must be 1 to 128 printable ASCII characters' USING ERRCODE = '23514',
            HINT = 'Pay an order whose id is in another script with POST /v1/payments.';
    ELSIF amount IS NULL OR amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', amount USING ERRCODE = '23514';
    END IF;
    key := reward_order_key(order_text);
    seen := reward_fence_enter(name, token);
    PERFORM reward_lock_order(key), reward_check_order_keys();
    -- A contradicted attempt may have been charged, so no other is adopted in its place.
    IF attempt IS NULL AND NOT EXISTS (SELECT FROM payment_attempt a WHERE order_key = key AND reward_payment_is_contradicted(a)) THEN
        SELECT attempt_id INTO attempt FROM payment_attempt WHERE order_key = key AND status <> 'failed' ORDER BY started_at_ms, attempt_id;
    END IF;
    attempt := coalesce(attempt, reward_idempotency_key(key, currency, amount));
    PERFORM reward_receipt_text('currency', currency, 0, 128), reward_receipt_text('attempt id', attempt, 1, 128);

    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt;
    differing := concat_ws(', ',
        CASE WHEN p.order_key <> key THEN 'order_id' END, CASE WHEN p.resource <> convert_to(name, 'UTF8') THEN 'resource' END,
        CASE WHEN p.currency <> currency THEN 'currency' END, CASE WHEN p.amount <> amount THEN 'amount' END);
    IF differing <> '' THEN
        RAISE 'the payment attempt % was started with a different %', attempt, differing USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
    PERFORM reward_check_token(name, token, seen);
    IF p.attempt_id IS NOT NULL THEN
        UPDATE payment_attempt SET fencing_token = token WHERE attempt_id = attempt AND fencing_token < token;
        outcome := 'existing';
        RETURN;
    END IF;

    SELECT * INTO p FROM payment_attempt a WHERE order_key = key AND (status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY reward_payment_is_contradicted(a) DESC, started_at_ms, attempt_id LIMIT 1;
    IF FOUND THEN
        outcome := CASE WHEN reward_payment_is_contradicted(p) THEN 'contradicted' ELSE 'blocked' END;
    ELSIF (SELECT count(*) FROM payment_attempt WHERE order_key = key) >= 100 THEN
        outcome := 'too_many';
    ELSE
        INSERT INTO payment_attempt (attempt_id, order_id, order_key, resource, fencing_token, currency, amount, started_at_ms, status, active_key)
        VALUES (attempt, order_text, key, convert_to(name, 'UTF8'), token, currency, amount, reward_now_ms(), 'READY', 'active')
        ON CONFLICT (attempt_id) DO NOTHING RETURNING * INTO p;
        IF NOT FOUND THEN
            RAISE 'the payment attempt % was started with a different order_id', attempt USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
        END IF;
        outcome := 'started';
    END IF;
END
$$;

-- `changed` is whether this call changed the attempt's status.
CREATE OR REPLACE FUNCTION reward_payment_report(name text, token bigint, attempt text, result text, message text,
    OUT outcome text, OUT changed boolean, OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    seen bigint;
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
    PERFORM reward_lock_order(p.order_key);
    IF token > seen THEN
        PERFORM reward_fence_raise(p.resource, token);
        UPDATE payment_attempt SET fencing_token = token WHERE attempt_id = attempt AND fencing_token < token;
    END IF;
    SELECT * INTO p FROM payment_attempt WHERE attempt_id = attempt;
    message := reward_note(message);
    changed := false;
    -- Only an operator resolves a charge of another amount.
    IF p.charged_amount IS NOT NULL AND p.status IN ('READY', 'unknown') THEN
        result := 'unknown';
    END IF;
    IF result = 'unknown' AND message = '' THEN
        message := coalesce(p.note, '');
    END IF;

    IF token >= seen AND p.status IN ('READY', 'unknown') THEN
        changed := p.status <> result;
        -- An approval confirms that of a stale worker.
        UPDATE payment_attempt SET contradicted_at_ms = NULL, contradicted_by_token = NULL, contradicted_by_reason = NULL,
            contradiction_note = NULL, settled_at_ms = NULL, settled_reason = NULL
        WHERE attempt_id = attempt AND result = 'approved' AND contradicted_at_ms IS NOT NULL;
        UPDATE payment_attempt SET status = result, active_key = CASE WHEN result <> 'failed' THEN 'active' END,
            found_at_ms = reward_now_ms(), found_by_token = token, found_by_reason = NULL, note = message
        WHERE attempt_id = attempt RETURNING * INTO p;
    -- An approval is evidence of a charge, even from a stale worker. A retry does not reopen a settled contradiction.
    ELSIF result <> p.status AND (result = 'approved' OR (result = 'failed' AND token >= seen))
        AND (p.contradicted_by_token, p.contradiction_note) IS DISTINCT FROM (token, message) THEN
        UPDATE payment_attempt SET contradicted_at_ms = reward_now_ms(), contradicted_by_token = token, contradicted_by_reason = NULL,
            contradiction_note = message, settled_at_ms = NULL, settled_reason = NULL
        WHERE attempt_id = attempt RETURNING * INTO p;
    END IF;
    outcome := CASE WHEN token < seen THEN 'stale' WHEN p.status = result THEN 'recorded' ELSE 'final' END;
END
$$;
