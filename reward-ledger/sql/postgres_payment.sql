-- A payment, guarded by postgres.sql: an order has one attempt that is not known to have failed. The gateway is called
-- with the attempt's id as its idempotency key, after the transaction that starts the attempt has committed.

CREATE TABLE IF NOT EXISTS order_payment (
    attempt_id    text        PRIMARY KEY,
    order_id      text        NOT NULL,
    amount        bigint      NOT NULL CHECK (amount > 0),
    status        text        NOT NULL DEFAULT 'READY' CHECK (status IN ('READY', 'unknown', 'approved', 'failed')),
    fencing_token bigint      NOT NULL,
    -- 'active' until it is known to have failed, then null: nulls do not conflict.
    active_key    text        DEFAULT 'active' CHECK (active_key = 'active'),
    started_at    timestamptz NOT NULL DEFAULT now(),
    UNIQUE (order_id, active_key),
    CHECK ((status = 'failed') = (active_key IS NULL))
);

-- One active attempt for all spellings of an order. Rows from before this index may break that rule; duplicate_id keeps the
-- later ones apart.
DO $$
BEGIN
    IF to_regclass('order_payment_spelled_once') IS NOT NULL THEN
        RETURN;
    END IF;
    ALTER TABLE order_payment
        ADD COLUMN IF NOT EXISTS duplicate_id   text    NOT NULL DEFAULT '',
        -- The gateway reported the opposite of the final status, and nobody has settled it yet.
        ADD COLUMN IF NOT EXISTS contradicted   boolean NOT NULL DEFAULT false,
        ADD COLUMN IF NOT EXISTS settled_reason text;
    UPDATE order_payment SET duplicate_id = attempt_id WHERE attempt_id IN (
        SELECT attempt_id FROM (
            SELECT attempt_id, row_number() OVER (PARTITION BY order_id_canonical(order_id) ORDER BY started_at) AS place
            FROM order_payment WHERE active_key = 'active'
        ) AS numbered WHERE place > 1);
    CREATE UNIQUE INDEX order_payment_spelled_once ON order_payment (order_id_canonical(order_id), active_key, duplicate_id);
END
$$;

ALTER TABLE order_payment
    -- A worker with a stale token reported the attempt as approved.
    ADD COLUMN IF NOT EXISTS stale_approval boolean NOT NULL DEFAULT false,
    ADD COLUMN IF NOT EXISTS approvals_kept integer NOT NULL DEFAULT 0;

-- A stale approval raises an error and is also evidence of a charge. Only a sequence outlasts the rollback, so the approval
-- waits in one of 32 slots until a later transaction collects it. A slot holds this hash of its attempt. Collecting changes
-- the hash, so the slot becomes free exactly when that transaction commits.
CREATE INDEX IF NOT EXISTS order_payment_by_slot ON order_payment (hashtextextended(attempt_id, approvals_kept));
DO $$
BEGIN
    IF to_regclass('order_payment_slot_1') IS NOT NULL THEN
        RETURN;
    END IF;
    FOR slot IN 1..32 LOOP
        EXECUTE format('CREATE SEQUENCE order_payment_slot_%s MINVALUE -9223372036854775808 OWNED BY order_payment.attempt_id', slot);
        -- A role that was granted only the tables must keep working.
        EXECUTE format('GRANT SELECT, UPDATE ON SEQUENCE order_payment_slot_%s TO PUBLIC', slot);
    END LOOP;
END
$$;

-- The values of the slots that have ever been used, which are the first ones.
CREATE OR REPLACE FUNCTION order_payment_slots() RETURNS bigint[]
LANGUAGE plpgsql AS $$
DECLARE
    hashes bigint[] := '{}';
    hash   bigint;
BEGIN
    FOR slot IN 1..32 LOOP
        hash := pg_sequence_last_value(('order_payment_slot_' || slot)::regclass);
        EXIT WHEN hash IS NULL;
        hashes := hashes || hash;
    END LOOP;
    RETURN hashes;
END
$$;

-- Puts a stale approval into a free slot. Only order_payment_report calls it, just before it raises its error.
CREATE OR REPLACE FUNCTION order_payment_fill_slot(attempt text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    hashes    bigint[];
    hash      bigint;
    -- This transaction may be rolled back, so the slots that it has collected are not free.
    collected bigint[] := nullif(current_setting('order_payment.collected', true), '');
BEGIN
    PERFORM pg_advisory_xact_lock('order_payment'::regclass::oid::int, 0);
    hashes := order_payment_slots();
    SELECT hashtextextended(attempt_id, approvals_kept) INTO hash FROM order_payment
        WHERE attempt_id = attempt AND status <> 'approved';
    IF hash IS NULL OR hash = ANY (hashes) THEN
        RETURN;
    END IF;
    FOR slot IN 1..32 LOOP
        CONTINUE WHEN hashes[slot] = ANY (collected)
            OR EXISTS (SELECT FROM order_payment WHERE hashtextextended(attempt_id, approvals_kept) = hashes[slot]);
        PERFORM setval('order_payment_slot_' || slot, hash);
        RETURN;
    END LOOP;
    RAISE WARNING 'the approval of payment attempt % is not recorded, because 32 others are waiting', attempt
        USING HINT = 'Roll back, then call order_payment_keep_approval.';
END
$$;

-- Records an approval without a token. The status stays; the attempt is contradicted if it has failed or fails later.
CREATE OR REPLACE FUNCTION order_payment_keep_approval(attempt text) RETURNS void
LANGUAGE sql AS $$
    UPDATE order_payment
        SET stale_approval = true, approvals_kept = approvals_kept + 1, contradicted = contradicted OR status = 'failed'
        WHERE attempt_id = attempt
$$;

-- Moves the waiting approvals into order_payment. It skips locked rows, except those of the given order.
CREATE OR REPLACE FUNCTION order_payment_collect("order" text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    hashes  bigint[] := order_payment_slots();
    attempt text;
BEGIN
    PERFORM FROM order_payment WHERE hashtextextended(attempt_id, approvals_kept) = ANY (hashes)
        AND order_id_canonical(order_id) = order_id_canonical("order") FOR UPDATE;
    FOR attempt IN
        SELECT attempt_id FROM order_payment WHERE hashtextextended(attempt_id, approvals_kept) = ANY (hashes)
            FOR UPDATE SKIP LOCKED
    LOOP
        PERFORM order_payment_keep_approval(attempt), set_config('order_payment.collected', hashes::text, true);
    END LOOP;
END
$$;

-- 'started': call the gateway. 'existing': this attempt was started before, by whomever; its status says what to do, and it
-- is under the token shown from now on. 'approved' is paid and 'failed' wants an attempt with a new id; 'READY' and 'unknown'
-- may have been charged: ask the gateway for the attempt's status first. Raises FN001 for a stale token, FN003 where the
-- attempt is of another order or amount, and FN004 where another attempt of the order is active or contradicted.
CREATE OR REPLACE FUNCTION order_payment_start(
    lease text, shown bigint, "order" text, attempt text, wanted_amount bigint,
    OUT outcome text, OUT status text, OUT amount bigint)
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    same   order_payment;
    other  order_payment;
    made   bigint;
BEGIN
    PERFORM fence_advance(lease, shown);
    PERFORM order_payment_collect("order");
    INSERT INTO order_payment (attempt_id, order_id, amount, fencing_token) VALUES (attempt, "order", wanted_amount, shown)
        ON CONFLICT DO NOTHING;
    GET DIAGNOSTICS made = ROW_COUNT;
    -- A statement of its own: it sees the row that the first one has waited for.
    SELECT p.* INTO same FROM order_payment AS p WHERE p.attempt_id = attempt FOR UPDATE;
    IF NOT FOUND OR made = 1 THEN
        SELECT p.* INTO other FROM order_payment AS p
            WHERE order_id_canonical(p.order_id) = order_id_canonical("order") AND p.attempt_id <> attempt
                AND (p.active_key = 'active' OR p.contradicted)
            ORDER BY p.contradicted DESC;
        IF other.contradicted THEN
            RAISE EXCEPTION 'payment attempt % of order % was reported as both approved and failed', other.attempt_id, "order"
                USING ERRCODE = 'FN004', HINT = 'Check the gateway, then call order_payment_settle.';
        ELSIF FOUND OR made = 0 THEN
            RAISE EXCEPTION 'order % has another active payment attempt: %', "order", other.attempt_id USING ERRCODE = 'FN004';
        END IF;
    END IF;
    IF order_id_canonical(same.order_id) <> order_id_canonical("order") OR same.amount <> wanted_amount THEN
        RAISE EXCEPTION 'payment attempt % is of order % and amount %, not of order % and amount %',
            attempt, same.order_id, same.amount, "order", wanted_amount USING ERRCODE = 'FN003';
    END IF;
    IF same.fencing_token < shown THEN
        UPDATE order_payment AS p SET fencing_token = shown WHERE p.attempt_id = attempt;
    END IF;
    outcome := CASE made WHEN 1 THEN 'started' ELSE 'existing' END;
    status := same.status;
    amount := same.amount;
END
$$;

-- Records the gateway's result: 'approved', 'failed', or 'unknown' if its response was lost. Returns whether the status was set.
-- A final status is kept; the opposite result marks the attempt as contradicted, so commit whatever this returns.
--
-- A stale token raises FN001. A stale approval is kept even though the transaction is rolled back.
CREATE OR REPLACE FUNCTION order_payment_report(lease text, shown bigint, attempt text, finding text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    changed bigint;
BEGIN
    BEGIN
        PERFORM fence_advance(lease, shown);
    EXCEPTION WHEN SQLSTATE 'FN001' THEN
        IF finding = 'approved' THEN
            PERFORM order_payment_fill_slot(attempt);
        END IF;
        RAISE;
    END;
    PERFORM order_payment_collect((SELECT order_id FROM order_payment WHERE attempt_id = attempt));
    UPDATE order_payment SET status = finding, active_key = CASE finding WHEN 'failed' THEN NULL ELSE 'active' END,
            contradicted = (stale_approval AND finding = 'failed')
        WHERE attempt_id = attempt AND status IN ('READY', 'unknown');
    GET DIAGNOSTICS changed = ROW_COUNT;
    UPDATE order_payment SET contradicted = true
        WHERE attempt_id = attempt AND (status, finding) IN (('approved', 'failed'), ('failed', 'approved'));
    RETURN changed = 1;
END
$$;

-- Settles a contradiction as 'approved' or 'failed'. Raises FN006 without a contradiction, a result or a reason, and FN004 if
-- the order would have two active attempts.
CREATE OR REPLACE FUNCTION order_payment_settle(attempt text, finding text, reason text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    same order_payment;
BEGIN
    PERFORM order_payment_collect((SELECT order_id FROM order_payment WHERE attempt_id = attempt));
    SELECT * INTO same FROM order_payment WHERE attempt_id = attempt AND contradicted FOR UPDATE;
    IF (FOUND AND finding IN ('approved', 'failed') AND btrim(reason) <> '') IS NOT TRUE THEN
        RAISE EXCEPTION 'cannot settle payment attempt %: it must be contradicted, with a result of approved or failed and a reason',
            attempt USING ERRCODE = 'FN006';
    END IF;
    IF finding = 'approved' AND same.status = 'failed' AND EXISTS (
        SELECT FROM order_payment WHERE order_id_canonical(order_id) = order_id_canonical(same.order_id) AND active_key = 'active'
    ) THEN
        RAISE unique_violation;
    END IF;
    UPDATE order_payment SET status = finding, active_key = CASE finding WHEN 'approved' THEN 'active' END,
        contradicted = false, settled_reason = reason WHERE attempt_id = attempt;
EXCEPTION WHEN unique_violation THEN
    RAISE EXCEPTION 'order % has another active payment attempt', same.order_id
        USING ERRCODE = 'FN004', HINT = 'Cancel or refund one of the two, and record it as failed.';
END
$$;

COMMENT ON FUNCTION order_payment_start(text, bigint, text, text, bigint) IS 'Deprecated: use ledger_payment_step for new orders.';
COMMENT ON FUNCTION order_payment_report(text, bigint, text, text) IS 'Deprecated: use ledger_payment_step for new orders.';
