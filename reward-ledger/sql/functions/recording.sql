-- Whether the application's write for an approved payment is still to run. The type Recording describes the states.

-- `changed` is whether this call made the approval.
CREATE OR REPLACE FUNCTION reward_payment_approved_step(c reward_payment_call, p payment_attempt, changed boolean) RETURNS text
LANGUAGE sql AS $$
    SELECT CASE
        WHEN p.recording = 'done' THEN 'done'
        WHEN c.gateway IS NULL AND changed THEN 'record'
        WHEN c.gateway IS NULL AND c.after IS DISTINCT FROM 'check_order' THEN 'check_order'
        -- Only in `pay`, because the reporting program may be about to fulfil the order itself.
        WHEN p.left_to_pay AND c.gateway IS NULL AND c.intent = 'pay' AND c.awaits_payment THEN 'record'
        -- An order that awaits payment may have been fulfilled and then reopened.
        WHEN p.recording IS DISTINCT FROM 'due' THEN CASE WHEN c.awaits_payment IS NULL THEN 'done' ELSE 'store_check' END
        WHEN (c.currency, c.amount) <> (p.currency, p.amount) THEN 'done'
        -- A judgement has no reference, and `record` may need one.
        WHEN p.gateway IS NOT NULL AND p.found_by_reason IS NOT NULL AND p.reference IS NULL AND coalesce(c.result, 'unknown') = 'unknown' THEN
            CASE WHEN c.result IS NULL THEN 'look_up' ELSE 'done' END
        -- If a program cannot read its order, its operators fulfil the orders that they approve.
        WHEN coalesce(c.awaits_payment, p.found_by_reason IS NULL) THEN 'record'
        ELSE 'done' END
$$;

-- Stores what the application's order says about an approval that an older call may have recorded.
CREATE OR REPLACE FUNCTION reward_payment_store_check(attempt text, awaits_payment boolean) RETURNS payment_attempt
LANGUAGE sql AS $$
    UPDATE payment_attempt SET left_to_pay = left_to_pay AND awaits_payment,
        recording = CASE WHEN awaits_payment THEN 'uncertain' ELSE nullif(recording, 'unchecked') END
    WHERE attempt_id = attempt RETURNING *
$$;

-- The callers of ledger_payment_start and ledger_payment_report record an approval without saying so. They may do that
-- for their own and for an operator's, unless the attempt is a checkout's. As PaymentAttempt::hand_over.
CREATE OR REPLACE FUNCTION reward_payment_hand_over(p payment_attempt, is_own boolean) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF p.status = 'approved' AND p.recording = 'due' AND p.gateway IS NULL AND (is_own OR p.found_by_reason IS NOT NULL) THEN
        UPDATE payment_attempt SET recording = 'unchecked' WHERE attempt_id = p.attempt_id;
    ELSIF reward_payment_state(p) IN ('unrecorded', 'closed') AND p.recording IN ('due', 'closed') THEN
        RAISE 'this call cannot record the payment attempt %; use pay or notify of version 0.4, or ledger_payment_step',
            p.attempt_id USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
    END IF;
END
$$;

-- An operator's statement that an older call did not fulfil the order. `marked` is 1, or 0 if that was not in doubt.
CREATE OR REPLACE FUNCTION ledger_payment_mark_due(attempt @ANY_OF(text, uuid)@, OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(marked)@;
BEGIN
    PERFORM reward_begin(true), reward_check_import();
    PERFORM reward_lock_order(order_key) FROM payment_attempt WHERE attempt_id = attempt::text;
    UPDATE payment_attempt SET recording = 'due'
    WHERE attempt_id = attempt::text AND status = 'approved' AND recording IN ('unchecked', 'uncertain');
    marked := FOUND::integer;
END
$$;

-- Gives up recording a charge. `closed` is 1, or 0 if there is no such unrecorded attempt.
CREATE OR REPLACE FUNCTION ledger_payment_close(attempt @ANY_OF(text, uuid)@, reason text, OUT closed ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(closed)@;
BEGIN
    IF btrim(reward_note(reason)) = '' THEN
        RAISE 'closing a payment attempt needs a reason' USING ERRCODE = '23514';
    END IF;
    PERFORM reward_begin(true), reward_check_import();
    PERFORM reward_lock_order(order_key) FROM payment_attempt WHERE attempt_id = attempt::text;
    UPDATE payment_attempt p SET recording = 'closed', closed_reason = reward_note(reason)
    WHERE attempt_id = attempt::text AND reward_payment_state(p) = 'unrecorded';
    closed := FOUND::integer;
END
$$;
