-- The transition of a payment attempt. These functions read no table and no clock. `p` is the attempt, and `e` the event.

CREATE OR REPLACE FUNCTION reward_payment_is_open(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT p.status IN ('READY', 'unknown') $$;

CREATE OR REPLACE FUNCTION reward_payment_is_contradicted(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.status IN ('approved', 'failed') AND p.contradicted_at_ms IS NOT NULL AND p.settled_at_ms IS NULL
$$;

-- As PaymentAttempt::state.
CREATE OR REPLACE FUNCTION reward_payment_state_at(p payment_attempt, at_ms bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE
        WHEN reward_payment_is_contradicted(p) THEN 'contradicted'
        WHEN p.status = 'approved' AND p.recording NOT IN ('done', 'closed') THEN 'unrecorded'
        WHEN p.status = 'approved' AND p.recording = 'closed' THEN 'closed'
        WHEN p.status IN ('approved', 'failed') THEN p.status
        WHEN p.charged_amount IS NOT NULL THEN 'mismatched'
        WHEN p.pending THEN 'pending'
        WHEN p.resend_until_ms <= at_ms THEN 'expired'
        ELSE 'unknown' END
$$;

-- Whether the only contradiction is that the gateway has taken its approval back.
CREATE OR REPLACE FUNCTION reward_payment_is_withdrawn(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.status = 'approved' AND p.contradicted_by_token IS NOT NULL AND p.settled_at_ms IS NULL
        AND p.extra_charges IS NULL AND p.charged_amount IS NULL
$$;

-- Whether the buyer now pays with other data, or another price.
CREATE OR REPLACE FUNCTION reward_payment_is_replaced(p payment_attempt, e reward_payment_event) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT e.intent = 'pay' AND e.gateway = p.gateway AND e.amount IS NOT NULL
        AND (e.data <> coalesce(p.data, '') OR (e.currency, e.amount) <> (p.currency, p.amount))
$$;

-- Whether a charge that the gateway cannot find is sent again. An attempt without a gateway may be another one's.
CREATE OR REPLACE FUNCTION reward_payment_may_resend(p payment_attempt, e reward_payment_event) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.reference IS NULL AND NOT p.superseded AND (p.resend_until_ms <= e.at_ms) IS NOT true
        AND (e.gateway, e.currency, e.amount) IS NOT DISTINCT FROM (p.gateway, p.currency, p.amount)
        AND (e.intent = 'pay' OR (e.intent = 'finish' AND (e.at_ms - p.started_at_ms >= e.resend_window_ms) IS NOT true))
$$;

-- How long a paused worker may take to send its charge.
CREATE OR REPLACE FUNCTION reward_payment_pause_ms(e reward_payment_event) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT greatest(e.key_lifetime_ms / 10, 15 * 60000) $$;

-- The field that a reported approval must still supply, if any, as PaymentReport::missing_field.
CREATE OR REPLACE FUNCTION reward_payment_missing_field(p payment_attempt, e reward_payment_event) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE
        WHEN e.intent <> 'report' OR e.result <> 'approved' THEN NULL
        WHEN e.token IS NOT NULL AND NOT reward_payment_is_open(p) THEN NULL
        WHEN e.token IS NOT NULL AND e.charged_amount IS NULL THEN 'amount'
        WHEN coalesce(e.reference, p.reference) IS NULL THEN 'reference' END
$$;

-- Applies the caller's terms to an open attempt, which may have been stored without them. As PaymentAttempt::adopt_terms.
CREATE OR REPLACE FUNCTION reward_payment_adopt_terms(INOUT p payment_attempt, e reward_payment_event)
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF reward_payment_is_open(p) THEN
        p.recording := coalesce(p.recording, 'due');
        p.resend_until_ms := least(p.resend_until_ms, p.started_at_ms + e.key_lifetime_ms / 10 * 9,
            CASE e.intent WHEN 'cancel' THEN e.at_ms END);
    END IF;
END
$$;

-- Stores the event as the report that disagrees with the status. A null event removes that report.
CREATE OR REPLACE FUNCTION reward_payment_contradict(INOUT p payment_attempt, e reward_payment_event, note text)
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    SELECT e.at_ms, e.token, e.reason, note, NULL, NULL
    INTO p.contradicted_at_ms, p.contradicted_by_token, p.contradicted_by_reason, p.contradiction_note, p.settled_at_ms, p.settled_reason;
END
$$;

-- Applies a worker's report or an operator's judgement, as payment::report.
CREATE OR REPLACE FUNCTION reward_payment_learn(INOUT p payment_attempt, e reward_payment_event, OUT outcome text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    result     pg_catalog.text := CASE WHEN e.result IN ('approved', 'failed') THEN e.result ELSE 'unknown' END;
    note       pg_catalog.text := reward_note(e.note);
    extras     pg_catalog.text[] := string_to_array(coalesce(p.extra_charges, ''), chr(10));
    is_worker  boolean := e.token IS NOT NULL;
    is_stale   boolean := is_worker AND e.token < e.seen;
    is_charged boolean := p.status = 'approved' OR p.contradicted_at_ms IS NOT NULL;
    agrees     boolean := true;
    decides    boolean;
BEGIN
    -- The first approval's reference is kept. An approval with another one is a second charge.
    IF is_worker AND e.reference <> p.reference AND (is_charged OR p.charged_amount IS NOT NULL) THEN
        IF result = 'approved' AND is_charged AND reward_payment_is_open(p) THEN
            -- A stale worker's approval was the first charge.
            SELECT 'approved', p.contradicted_at_ms, p.contradicted_by_token, p.contradiction_note
            INTO p.status, p.found_at_ms, p.found_by_token, p.note;
        END IF;
        IF result = 'approved' AND e.reference <> ALL (extras) THEN
            p.extra_charges := array_to_string((extras || e.reference)[1:10], chr(10));
            p := CASE WHEN is_charged THEN reward_payment_contradict(p, e, reward_note('also charged as ' || e.reference)) ELSE p END;
        END IF;
        IF result = 'approved' AND is_charged THEN
            result := 'unknown';
            e.result := result;
        END IF;
        e.reference := NULL;
    ELSIF p.reference IS NULL OR (is_worker AND result = 'approved') THEN
        p.reference := coalesce(e.reference, p.reference);
    END IF;

    IF result = 'approved' AND e.charged_amount NOT IN (p.amount, coalesce(p.charged_amount, p.amount)) THEN
        p.charged_amount := e.charged_amount;
        note := format('the gateway charged %s instead of %s', e.charged_amount, p.amount);
        agrees := NOT is_worker;
    END IF;
    -- Only an operator resolves a charge of another amount.
    IF is_worker AND reward_payment_is_open(p) AND p.charged_amount IS NOT NULL THEN
        result := 'unknown';
        outcome := 'mismatched';
    END IF;

    agrees := agrees AND result = p.status;
    decides := reward_payment_is_open(p) AND NOT is_stale;
    IF decides THEN
        -- An approval confirms that of a stale worker.
        p := CASE result WHEN 'approved' THEN reward_payment_contradict(p, NULL, NULL) ELSE p END;
    ELSIF result = 'unknown' OR (is_stale AND result = 'failed') THEN
        NULL; -- Of a stale worker's reports, only an approval counts: it is evidence of a charge.
    ELSIF (agrees AND (e.token, e.reason, note) IS NOT DISTINCT FROM (p.found_by_token, p.found_by_reason, p.note))
        OR (NOT agrees AND (e.token, e.reason, note) IS NOT DISTINCT FROM (p.contradicted_by_token, p.contradicted_by_reason, p.contradiction_note)) THEN
        NULL; -- A retry neither reopens a contradiction nor settles one.
    ELSIF NOT is_worker AND reward_payment_is_contradicted(p) THEN
        p.settled_at_ms := e.at_ms;
        p.settled_reason := e.reason;
        decides := NOT agrees;
        IF decides THEN
            -- The two reports change places.
            SELECT p.contradicted_at_ms, p.contradicted_by_token, p.contradicted_by_reason, p.contradiction_note
            INTO e.at_ms, e.token, e.reason, note;
            SELECT p.found_at_ms, p.found_by_token, p.found_by_reason, p.note
            INTO p.contradicted_at_ms, p.contradicted_by_token, p.contradicted_by_reason, p.contradiction_note;
        END IF;
    ELSIF NOT agrees THEN
        p := reward_payment_contradict(p, e, note);
    END IF;

    IF decides THEN
        p.reference := coalesce(CASE WHEN result <> p.status THEN e.reference END, p.reference);
        p.note := CASE WHEN result = 'unknown' AND note = '' THEN coalesce(p.note, '') ELSE note END;
        SELECT result, e.at_ms, e.token, e.reason INTO p.status, p.found_at_ms, p.found_by_token, p.found_by_reason;
    END IF;
    IF NOT is_stale AND e.result <> 'unknown' THEN
        p.pending := e.result = 'pending' AND p.status = 'unknown';
    END IF;
    outcome := CASE WHEN is_stale THEN 'stale' WHEN agrees OR decides THEN coalesce(outcome, 'recorded') ELSE 'final' END;
END
$$;

-- What the reply to a checkout's gateway call proves about the attempt.
CREATE OR REPLACE FUNCTION reward_payment_interpret(p payment_attempt, INOUT e reward_payment_event)
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    is_unseen  boolean := reward_payment_is_open(p) AND p.reference IS NULL;
    is_recheck boolean := e.intent = 'notify' AND e.after = 'look_up';
    is_voided  boolean := p.reference = ANY (e.voided_references);
    quiet_age  numeric := coalesce(p.quiet_age_ms, p.resend_until_ms::numeric - p.started_at_ms + reward_payment_pause_ms(e));
BEGIN
    IF reward_payment_is_open(p) AND p.contradicted_at_ms IS NOT NULL AND coalesce(e.result, 'absent') IN ('absent', 'refused') THEN
        -- A stale worker's approval proves the charge.
        SELECT 'approved', p.contradiction_note, NULL INTO e.result, e.note, e.reference;
    ELSIF is_recheck AND e.result <> 'approved' AND coalesce(e.reference, '') <> p.reference THEN
        -- The failure of a second charge says nothing about the first.
        SELECT 'unknown', NULL INTO e.result, e.reference;
    ELSIF is_recheck AND e.result = 'pending' AND p.status = 'approved' AND e.reference = p.reference THEN
        SELECT 'failed', 'the gateway awaits the payment again' INTO e.result, e.note;
    ELSIF e.result = 'refused' THEN
        e.result := CASE WHEN is_unseen AND p.sends = 1 THEN 'failed' ELSE 'unknown' END;
    -- A webhook's look-up may have used a wrong reference.
    ELSIF e.result = 'absent' AND is_unseen AND e.intent <> 'notify' AND e.gateway = p.gateway
        AND p.lookup_age_ms >= quiet_age + e.lookup_lag_ms AND NOT reward_payment_may_resend(p, e) THEN
        SELECT 'failed', 'the gateway has no record of the charge' INTO e.result, e.note;
    END IF;

    IF e.result = 'failed' AND p.gateway IS DISTINCT FROM e.gateway THEN
        -- Another gateway may have charged it.
        e.result := 'absent';
    ELSIF e.result = 'failed' AND p.status = 'approved' AND is_voided THEN
        -- The refund is already known.
        e.result := 'unknown';
    ELSIF is_recheck AND e.reference = p.reference AND NOT is_voided THEN
        NULL; -- It is the gateway's present state, which may have changed since an operator's judgement.
    ELSIF p.settled_at_ms IS NOT NULL AND (e.intent = 'notify' OR (e.after = 'look_up' AND p.status = 'approved'))
        AND (e.result = 'failed' OR (e.result = 'approved' AND (e.reference <> coalesce(p.reference, '')
            OR e.charged_amount NOT IN (p.amount, coalesce(p.charged_amount, p.amount))) IS NOT true)) THEN
        -- Any other notice may be an old one under a new token, and must not reopen what an operator has settled.
        e.result := 'unknown';
    END IF;
END
$$;

-- A checkout's next step. `changed` is whether this event changed the status. The type Recording describes `recording`.
CREATE OR REPLACE FUNCTION reward_payment_choose(p payment_attempt, e reward_payment_event, state text, changed boolean) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    is_webhook boolean := e.intent = 'notify' AND e.result IS NULL;
    is_overdue boolean := e.intent = 'finish' AND e.gateway = p.gateway AND e.at_ms - p.started_at_ms >= e.pending_lifetime_ms;
BEGIN
    RETURN CASE
        WHEN e.is_new THEN 'charge'
        -- It may be a second charge.
        WHEN is_webhook AND e.attempt_id IS NOT NULL AND e.reference <> p.reference THEN 'look_up'
        WHEN state IN ('contradicted', 'mismatched', 'closed') THEN 'done'
        WHEN is_webhook AND (p.status <> 'approved' OR (e.gateway, e.resource) = (p.gateway, p.resource)) THEN 'look_up'
        WHEN p.status = 'failed' THEN CASE WHEN changed THEN 'decline' ELSE 'done' END
        WHEN p.status <> 'approved' THEN CASE
            WHEN e.other_contradicted THEN 'done'
            WHEN e.result IS NULL THEN 'look_up'
            WHEN p.pending AND e.after <> 'cancel' AND (e.intent = 'cancel' OR is_overdue OR reward_payment_is_replaced(p, e)) THEN 'cancel'
            WHEN e.result = 'absent' AND reward_payment_may_resend(p, e) THEN 'charge'
            ELSE 'done' END
        -- An approval whose recording is in doubt may have been fulfilled, even if its order has been reopened since.
        WHEN p.recording IS DISTINCT FROM 'due' OR (e.currency, e.amount) <> (p.currency, p.amount) THEN 'done'
        -- An earlier release stored these approvals without the reference, by which a refund finds what `record` grants.
        WHEN p.reference IS NULL AND (p.found_by_reason IS NOT NULL OR p.gateway IS NULL) THEN
            CASE WHEN e.result IS NULL OR e.after IS NULL THEN 'look_up' ELSE 'done' END
        WHEN e.awaits_payment THEN 'record'
        ELSE 'done' END;
END
$$;

-- The transition for the intents of ledger_payment_step.
CREATE OR REPLACE FUNCTION reward_payment_advance(INOUT p payment_attempt, e reward_payment_event, OUT step text, OUT outcome text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    age     bigint := e.at_ms - p.started_at_ms;
    status  pg_catalog.text := p.status;
    reply   pg_catalog.text := e.result;
    learned pg_catalog.record;
BEGIN
    IF reward_payment_is_open(p) AND reply IS NULL THEN
        p := reward_payment_adopt_terms(p, e);
    ELSIF e.after = 'charge' AND p.quiet_age_ms IS NOT NULL THEN
        p.quiet_age_ms := CASE p.sends WHEN 1 THEN age ELSE greatest(p.quiet_age_ms, age) END;
    END IF;
    IF reward_payment_is_open(p) AND e.intent = 'pay' AND e.gateway = p.gateway AND e.data IS NOT NULL AND e.token >= e.seen THEN
        p.superseded := e.data <> coalesce(p.data, '');
    END IF;

    e := reward_payment_interpret(p, e);
    IF e.result IS NOT NULL THEN
        learned := reward_payment_learn(p, e);
        p := learned.p;
        p.recording := coalesce(p.recording,
            CASE WHEN p.status <> status THEN 'due' WHEN status = 'failed' AND e.result = 'approved' THEN 'unchecked' END);
    END IF;
    IF reward_payment_is_withdrawn(p) AND p.reference = ANY (e.voided_references) THEN
        p.settled_at_ms := e.at_ms;
        p.settled_reason := 'its reference was voided';
    END IF;
    IF reward_payment_state_at(p, e.at_ms) = 'unrecorded' AND p.reference = ANY (e.voided_references) THEN
        p.recording := 'closed';
        p.closed_reason := 'its reference was voided';
    END IF;

    step := CASE WHEN e.token < e.seen THEN 'done' ELSE reward_payment_choose(p, e, reward_payment_state_at(p, e.at_ms), p.status <> status) END;
    IF step = 'charge' THEN
        p.sends := CASE WHEN e.is_new THEN 1 ELSE p.sends + 1 END;
        p.quiet_age_ms := age + reward_payment_pause_ms(e);
    ELSIF step = 'look_up' AND reward_payment_is_open(p) THEN
        p.lookup_age_ms := age;
    ELSIF step = 'decline' AND (e.data IS NOT NULL OR p.data IS NULL)
        AND (reward_payment_is_replaced(p, e) OR (e.intent = 'pay' AND e.awaits_payment AND reply = 'absent')) THEN
        step := 'replace';
    ELSIF step = 'record' THEN
        p.fencing_token := greatest(p.fencing_token, e.token);
        p.recording := CASE WHEN e.record_failed THEN 'due' ELSE 'done' END;
        step := CASE WHEN e.record_failed THEN 'done' ELSE step END;
    END IF;

    outcome := reward_payment_state_at(p, e.at_ms);
    outcome := CASE
        WHEN e.token < e.seen THEN 'stale'
        WHEN step = 'charge' THEN 'unknown'
        WHEN step <> 'done' THEN outcome
        WHEN outcome IN ('unknown', 'pending', 'expired') AND e.other_contradicted THEN 'contradicted'
        -- The caller's order is unpaid, so the charge was for another order with its id, or for an earlier sale. A reply
        -- that is repeated under the token that recorded it still carries the old price.
        WHEN outcome = 'approved' AND e.awaits_payment AND (reply IS NULL OR p.fencing_token < e.token) THEN 'foreign'
        ELSE outcome END;
END
$$;

-- Returns the attempt after an event. Outside a checkout, `step` is `changed` if the event had its effect for the first time.
CREATE OR REPLACE FUNCTION reward_payment_transition(was payment_attempt, e reward_payment_event,
    OUT p payment_attempt, OUT step text, OUT outcome text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    decided pg_catalog.record;
BEGIN
    p := was;
    IF reward_payment_missing_field(was, e) IS NOT NULL THEN
        outcome := 'incomplete';
        RETURN;
    END IF;
    IF e.token > e.seen OR (e.intent IN ('start', 'pay') AND e.result IS NULL) THEN
        p.fencing_token := greatest(p.fencing_token, e.token);
    END IF;
    CASE e.intent
    WHEN 'start' THEN
        p := reward_payment_adopt_terms(p, e);
        -- This caller resends without saying so.
        SELECT NULL, NULL INTO p.sends, p.quiet_age_ms;
        IF reward_payment_is_open(p) AND p.resend_until_ms > e.at_ms THEN
            SELECT 'unknown', e.at_ms, e.token, NULL, coalesce(p.note, '')
            INTO p.status, p.found_at_ms, p.found_by_token, p.found_by_reason, p.note;
        END IF;
    WHEN 'report' THEN
        -- As PaymentReport::interpret_refusal.
        IF e.result = 'refused' THEN
            e.result := CASE WHEN (p.status = 'READY' AND p.reference IS NULL AND p.contradicted_at_ms IS NULL) OR p.status = 'failed'
                THEN 'failed' ELSE 'unknown' END;
        END IF;
        decided := reward_payment_learn(p, e);
        p := decided.p;
        outcome := decided.outcome;
        IF was.status = 'failed' AND p.status = 'approved' AND e.other_active THEN
            p := was;
            outcome := 'blocked';
        ELSIF outcome IN ('recorded', 'mismatched') AND p.status <> was.status THEN
            step := 'changed';
        END IF;
        IF p.status = 'approved' AND e.recorded AND p.recording <> 'closed' THEN
            p.recording := 'done';
        ELSIF p.status = 'approved' AND e.token IS NULL AND reward_payment_is_open(was) THEN
            p.recording := coalesce(p.recording, 'due');
        END IF;
    WHEN 'close' THEN
        IF reward_payment_state_at(p, e.at_ms) = 'unrecorded' THEN
            SELECT 'closed', e.reason, 'changed' INTO p.recording, p.closed_reason, step;
        END IF;
        outcome := CASE p.recording WHEN 'closed' THEN 'recorded' ELSE 'final' END;
    WHEN 'supersede' THEN
        p.superseded := true;
    WHEN 'mark_due' THEN
        IF p.status = 'approved' AND coalesce(p.recording, 'unchecked') IN ('unchecked', 'uncertain') THEN
            SELECT 'due', 'changed' INTO p.recording, step;
        END IF;
    ELSE
        decided := reward_payment_advance(p, e);
        p := decided.p;
        step := decided.step;
        outcome := decided.outcome;
    END CASE;
END
$$;
