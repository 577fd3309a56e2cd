-- A payment, guarded by mariadb.sql: an order has one attempt that is not known to have failed. The gateway is called with
-- the attempt's id as its idempotency key, after the transaction that starts the attempt has committed.

CREATE TABLE IF NOT EXISTS order_payment (
    attempt_id    VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
    order_id      VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    amount        BIGINT       NOT NULL CHECK (amount > 0),
    status        VARCHAR(8)   NOT NULL DEFAULT 'READY' CHECK (status IN ('READY', 'unknown', 'approved', 'failed')),
    fencing_token BIGINT       NOT NULL,
    -- 'active' until it is known to have failed, then null: nulls do not conflict.
    active_key    VARCHAR(6)   DEFAULT 'active' CHECK (active_key = 'active'),
    started_at    TIMESTAMP    NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE (order_id, active_key),
    CHECK ((status = 'failed') = (active_key IS NULL))
) ENGINE = InnoDB;

-- One active attempt for all spellings of an order. Rows from before this key may break that rule; duplicate_id keeps the later
-- ones apart.
ALTER TABLE order_payment
    ADD COLUMN IF NOT EXISTS order_key      VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin,
    ADD COLUMN IF NOT EXISTS duplicate_id   VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT '',
    -- The gateway reported the opposite of the final status, and nobody has settled it yet.
    ADD COLUMN IF NOT EXISTS contradicted   BOOLEAN NOT NULL DEFAULT FALSE,
    ADD COLUMN IF NOT EXISTS settled_reason TEXT CHARACTER SET utf8mb4,
    -- A worker with a stale token reported the attempt as approved.
    ADD COLUMN IF NOT EXISTS stale_approval BOOLEAN NOT NULL DEFAULT FALSE,
    ADD COLUMN IF NOT EXISTS approvals_kept INT NOT NULL DEFAULT 0,
    ADD UNIQUE IF NOT EXISTS order_payment_spelled_once (order_key, active_key, duplicate_id);
UPDATE IGNORE order_payment SET order_key = order_id_canonical(order_id) WHERE order_key IS NULL ORDER BY started_at;
UPDATE order_payment SET order_key = order_id_canonical(order_id), duplicate_id = attempt_id WHERE order_key IS NULL;

-- A stale approval raises an error and is also evidence of a charge. Aria has no rollback, so this table keeps it.
CREATE TABLE IF NOT EXISTS order_payment_approval (
    attempt_id VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
    order_key  VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    approvals  INT NOT NULL,
    KEY (order_key)
) ENGINE = Aria TRANSACTIONAL = 1;

DELIMITER //

-- Copies the new stale approvals of an order, or of all for NULL, into order_payment. The status stays; the attempt is
-- contradicted if it has failed or fails later.
DROP PROCEDURE IF EXISTS order_payment_collect //
CREATE PROCEDURE order_payment_collect(wanted_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin)
    MODIFIES SQL DATA
BEGIN
    DECLARE wanted_key VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin DEFAULT order_id_canonical(wanted_order);
    -- A join would hold Aria's table lock while it waits for a row.
    FOR kept IN (SELECT attempt_id, approvals FROM order_payment_approval WHERE wanted_order IS NULL OR order_key = wanted_key) DO
        UPDATE order_payment
            SET stale_approval = TRUE, approvals_kept = kept.approvals, contradicted = (contradicted OR status = 'failed')
            WHERE attempt_id = kept.attempt_id AND approvals_kept < kept.approvals;
    END FOR;
END //

-- 'started': call the gateway. 'existing': this attempt was started before, by whomever; its status says what to do, and it
-- is under the token shown from now on. 'approved' is paid and 'failed' wants an attempt with a new id; 'READY' and 'unknown'
-- may have been charged: ask the gateway for the attempt's status first. Fails with 45001 for a stale token, 45003 where the
-- attempt is of another order or amount, and 45004 where another attempt of the order is active or contradicted; roll back then.
DROP PROCEDURE IF EXISTS order_payment_start //
CREATE PROCEDURE order_payment_start(
    lease VARBINARY(1024), shown BIGINT, wanted_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin,
    attempt VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin, wanted_amount BIGINT,
    OUT outcome VARCHAR(8), OUT stands VARCHAR(8))
    MODIFIES SQL DATA
BEGIN
    DECLARE of_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin;
    DECLARE of_amount BIGINT;
    DECLARE wanted_key VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin DEFAULT order_id_canonical(wanted_order);
    DECLARE others, contradictions INT;
    CALL fence_advance(lease, shown);
    CALL order_payment_collect(COALESCE(wanted_order, ''));
    SET outcome = 'started', stands = NULL;
    BEGIN
        -- Of this insert alone: the attempt is there, or another one of the order is active.
        DECLARE CONTINUE HANDLER FOR 1062 SET outcome = 'existing';
        INSERT INTO order_payment (attempt_id, order_id, order_key, amount, fencing_token)
            VALUES (attempt, wanted_order, wanted_key, wanted_amount, shown);
    END;
    -- A locking read: what was committed last, whatever the transaction has read before.
    SELECT order_key, amount, status INTO of_order, of_amount, stands FROM order_payment
        WHERE attempt_id = attempt FOR UPDATE;
    -- After the insert: locking a range that has no row yet would deadlock with starts of neighboring orders.
    IF outcome = 'started' THEN
        SELECT COUNT(*), SUM(contradicted) INTO others, contradictions FROM order_payment
            WHERE order_key = wanted_key AND attempt_id <> attempt AND (active_key = 'active' OR contradicted) FOR UPDATE;
    END IF;
    IF others > 0 THEN
        DELETE FROM order_payment WHERE attempt_id = attempt;
    END IF;
    IF contradictions > 0 THEN
        SIGNAL SQLSTATE '45004'
            SET MESSAGE_TEXT = 'an attempt of the order was reported as both approved and failed; call order_payment_settle';
    END IF;
    IF stands IS NULL OR others > 0 THEN
        SIGNAL SQLSTATE '45004' SET MESSAGE_TEXT = 'the order has another active payment attempt';
    END IF;
    IF of_order <> wanted_key OR of_amount <> wanted_amount THEN
        SIGNAL SQLSTATE '45003' SET MESSAGE_TEXT = 'the payment attempt is of another order or amount';
    END IF;
    UPDATE order_payment SET fencing_token = shown WHERE attempt_id = attempt AND fencing_token < shown;
END //

-- Records the gateway's result: 'approved', 'failed', or 'unknown' if its response was lost. A final status is kept; the opposite
-- result marks the attempt as contradicted.
--
-- A stale token fails with 45001. A stale approval is kept even if the transaction is rolled back.
DROP PROCEDURE IF EXISTS order_payment_report //
CREATE PROCEDURE order_payment_report(
    lease VARBINARY(1024), shown BIGINT, attempt VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin, finding VARCHAR(8))
    MODIFIES SQL DATA
BEGIN
    DECLARE of_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin;
    DECLARE EXIT HANDLER FOR SQLSTATE '45001'
    BEGIN
        IF finding = 'approved' THEN
            SET of_order = (SELECT order_id FROM order_payment WHERE attempt_id = attempt AND status <> 'approved' FOR UPDATE);
        END IF;
        IF of_order IS NOT NULL THEN
            INSERT INTO order_payment_approval VALUES (attempt, order_id_canonical(of_order), 1)
                ON DUPLICATE KEY UPDATE approvals = approvals + 1;
            CALL order_payment_collect(of_order);
        END IF;
        RESIGNAL;
    END;
    CALL fence_advance(lease, shown);
    SET of_order = (SELECT order_id FROM order_payment WHERE attempt_id = attempt FOR UPDATE);
    CALL order_payment_collect(COALESCE(of_order, ''));
    UPDATE order_payment SET active_key = IF(finding = 'failed', NULL, 'active'), status = finding,
            contradicted = (stale_approval AND finding = 'failed')
        WHERE attempt_id = attempt AND status IN ('READY', 'unknown');
    UPDATE order_payment SET contradicted = TRUE
        WHERE attempt_id = attempt AND (status, finding) IN (('approved', 'failed'), ('failed', 'approved'));
END //

-- Settles a contradiction as 'approved' or 'failed'. Fails with 45006 without a contradiction, a result or a reason, and with
-- 45004 if the order would have two active attempts.
DROP PROCEDURE IF EXISTS order_payment_settle //
CREATE PROCEDURE order_payment_settle(
    attempt VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin, finding VARCHAR(8) CHARACTER SET ascii COLLATE ascii_bin,
    reason TEXT CHARACTER SET utf8mb4)
    MODIFIES SQL DATA
BEGIN
    DECLARE of_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin;
    DECLARE stands VARCHAR(8);
    DECLARE others INT DEFAULT 0;
    DECLARE CONTINUE HANDLER FOR 1062 SET others = 1;
    SET of_order = (SELECT order_id FROM order_payment WHERE attempt_id = attempt FOR UPDATE);
    CALL order_payment_collect(COALESCE(of_order, ''));
    SELECT order_key, status INTO of_order, stands FROM order_payment WHERE attempt_id = attempt AND contradicted FOR UPDATE;
    IF (stands IS NOT NULL AND finding IN ('approved', 'failed') AND TRIM(reason) <> '') IS NOT TRUE THEN
        SIGNAL SQLSTATE '45006'
            SET MESSAGE_TEXT = 'cannot settle the attempt: it must be contradicted, with a result of approved or failed and a reason';
    END IF;
    IF finding = 'approved' AND stands = 'failed' THEN
        SELECT COUNT(*) INTO others FROM order_payment WHERE order_key = of_order AND active_key = 'active' FOR UPDATE;
    END IF;
    IF others = 0 THEN
        UPDATE order_payment SET active_key = IF(finding = 'failed', NULL, 'active'), status = finding,
            contradicted = FALSE, settled_reason = reason WHERE attempt_id = attempt;
    END IF;
    IF others > 0 THEN
        SIGNAL SQLSTATE '45004' SET MESSAGE_TEXT = 'the order has another active payment attempt; cancel or refund one of the two';
    END IF;
END //

DELIMITER ;
