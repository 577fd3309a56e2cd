-- The public functions for transactions that apply their own entries, and for payments.
-- docs/reference/compatibility.md describes them.

CREATE OR REPLACE FUNCTION ledger_fence(resource text, token bigint, OUT highest ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(highest)@;
BEGIN
    highest := reward_fence_enter(resource, token);
    unused := reward_check_token(resource, token, highest);
END
$$;

CREATE OR REPLACE FUNCTION ledger_claim(resource text, token bigint, player @ANY_OF(text, bigint, uuid)@, event text, item text, amount bigint, attempt @ANY_OF(text, uuid)@,
    source_key text DEFAULT NULL, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT receipt bytea, OUT reversed boolean)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    claim  record := reward_claim_item(resource, token, player::text, event, item, amount, attempt::text,
        source_key, source_once, allow_random_look, NULL, false);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    receipt := claim.receipt;
    reversed := claim.reversed;
END
$$;

CREATE OR REPLACE FUNCTION ledger_claim_items(resource text, token bigint, player @ANY_OF(text, bigint, uuid)@, event text, items jsonb,
    credited boolean DEFAULT false, attempt text DEFAULT NULL,
    source_key text DEFAULT NULL, source_once boolean DEFAULT false, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT reversed boolean)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    claim  record := reward_claim_items(resource, token, player::text, event, items, attempt,
        source_key, source_once, allow_random_look, credited);
BEGIN
    outcome := claim.outcome;
    claim_id := claim.claim_id;
    reversed := claim.reversed;
END
$$;

CREATE OR REPLACE FUNCTION ledger_void(player @ANY_OF(text, bigint, uuid)@, event text, reason text, credited boolean DEFAULT false)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
    ids    bigint[] := ARRAY(SELECT reward_void_event(player::text, event, reason, credited));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_source(source_key text, reason text, credited boolean DEFAULT false)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
    ids    bigint[] := ARRAY(SELECT reward_void_source(source_key, reason, credited));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;

CREATE OR REPLACE FUNCTION ledger_take_deliveries(max_rows integer DEFAULT 100)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
    ids    bigint[] := ARRAY(SELECT reward_outbox_take(max_rows));
BEGIN
    RETURN QUERY SELECT * FROM reward_entries(ids);
END
$$;

CREATE OR REPLACE FUNCTION ledger_mark_credited(ids bigint[], OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(marked)@;
BEGIN
    marked := reward_outbox_mark_credited(ids);
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_start(resource text, token bigint, order_id @ANY_OF(text, bigint, uuid)@, currency text, amount bigint,
    attempt text DEFAULT NULL,
    OUT outcome text, OUT attempt_id text, OUT status text, OUT note text, OUT contradicted boolean, OUT stale_approval text,
    OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
    start  record := reward_payment_start(resource, token, order_id::text, currency, amount, attempt);
    p      record := start.p;
BEGIN
    IF start.outcome = 'existing' AND p.gateway IS NOT NULL AND p.status IN ('READY', 'unknown') THEN
        RAISE 'the payment attempt % was started with a different gateway', p.attempt_id USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    ELSIF start.outcome = 'existing' AND reward_payment_state(start.p) IN ('expired', 'mismatched') THEN
        RAISE 'the payment attempt % is %, and must not be resent', p.attempt_id, reward_payment_state(start.p)
            USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
    IF start.outcome = 'existing' THEN
        PERFORM reward_payment_hand_over(start.p, false);
        UPDATE payment_attempt a SET left_to_pay = false WHERE a.attempt_id = p.attempt_id AND left_to_pay;
    END IF;
    SELECT start.outcome, p.attempt_id, lower(p.status COLLATE "C"), p.note, reward_payment_is_contradicted(start.p),
        CASE WHEN p.status IN ('READY', 'unknown') THEN p.contradiction_note END, p.started_at_ms
    INTO outcome, attempt_id, status, note, contradicted, stale_approval, started_at_ms;
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_report(resource text, token bigint, attempt @ANY_OF(text, uuid)@, result text, note text DEFAULT '',
    OUT outcome text, OUT status text, OUT changed boolean, OUT contradicted boolean, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
BEGIN
    SELECT s.outcome, lower((p).status COLLATE "C"), s.changed, reward_payment_is_contradicted(p), (p).started_at_ms
    INTO outcome, status, changed, contradicted, started_at_ms
    FROM reward_payment_report(resource, token, attempt::text, result, note) s;
    IF outcome <> 'stale' THEN
        PERFORM reward_payment_hand_over(p, changed) FROM payment_attempt p WHERE attempt_id = attempt::text;
    END IF;
END
$$;

-- The clients' reportPayment. Unlike `pay` of version 0.3, which calls ledger_payment_report, it never runs `record`.
CREATE OR REPLACE FUNCTION ledger_payment_report_only(resource text, token bigint, attempt @ANY_OF(text, uuid)@, result text, note text DEFAULT '',
    OUT outcome text, OUT status text, OUT changed boolean, OUT contradicted boolean, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
BEGIN
    SELECT * INTO outcome, status, changed, contradicted, started_at_ms FROM ledger_payment_report(resource, token, attempt, result, note);
    IF changed AND status = 'approved' THEN
        UPDATE payment_attempt SET left_to_pay = true WHERE attempt_id = attempt::text;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_unresolved_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (attempt_id text, order_id text, resource text, currency text, amount bigint, status text, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(started_at_ms)@;
    before bigint := reward_now_ms() - 1000 * date_part('epoch', older_than);
BEGIN
    IF older_than IS NULL THEN
        RAISE 'older_than must not be null' USING ERRCODE = '23514';
    END IF;
    FOR attempt_id, order_id, resource, currency, amount, status, started_at_ms IN
        SELECT p.attempt_id, p.order_id, p.resource, p.currency, p.amount, lower(p.status COLLATE "C"), p.started_at_ms
        FROM payment_attempt p WHERE p.status IN ('READY', 'unknown') AND p.started_at_ms <= before
        ORDER BY p.started_at_ms, p.attempt_id
    LOOP
        BEGIN
            resource := convert_from(resource::bytea, 'UTF8');
        EXCEPTION WHEN data_exception THEN
            -- The library accepts lease names that are not text.
            resource := NULL;
        END;
        RETURN NEXT;
    END LOOP;
END
$$;
