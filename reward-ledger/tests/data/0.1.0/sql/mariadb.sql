CREATE TABLE IF NOT EXISTS fence (
    resource VARBINARY(1024) NOT NULL PRIMARY KEY,
    token    BIGINT          NOT NULL CHECK (token > 0)
) ENGINE = InnoDB;
DELIMITER //
DROP PROCEDURE IF EXISTS fence_advance //
CREATE PROCEDURE fence_advance(wanted_resource VARBINARY(1024), shown BIGINT)
    MODIFIES SQL DATA
BEGIN
    DECLARE highest BIGINT;
    DECLARE words VARCHAR(128);
    IF shown IS NULL OR shown < 1 THEN
        SIGNAL SQLSTATE '45002' SET MESSAGE_TEXT = 'a fencing token is 1 or more';
    END IF;
    INSERT INTO fence (resource, token) VALUES (wanted_resource, shown)
        ON DUPLICATE KEY UPDATE token = GREATEST(token, shown);
    SELECT token INTO highest FROM fence WHERE resource = wanted_resource FOR UPDATE;
    IF highest > shown THEN
        SET words = CONCAT('stale fencing token ', shown, ': ', highest, ' was seen');
        SIGNAL SQLSTATE '45001' SET MESSAGE_TEXT = words;
    END IF;
END //
DROP PROCEDURE IF EXISTS fence_next //
CREATE PROCEDURE fence_next(wanted_resource VARBINARY(1024), OUT next_token BIGINT)
    MODIFIES SQL DATA
BEGIN
    INSERT INTO fence (resource, token) VALUES (wanted_resource, 1)
        ON DUPLICATE KEY UPDATE token = token + 1;
    SELECT token INTO next_token FROM fence WHERE resource = wanted_resource FOR UPDATE;
END //
DROP FUNCTION IF EXISTS event_id_looks_random //
CREATE FUNCTION event_id_looks_random(event_id VARCHAR(256)) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    RETURN event_id REGEXP '[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}'
        OR event_id REGEXP '(?<![0-9A-Fa-f])(?=[0-9A-Fa-f]{16})([0-9]+[A-Fa-f]|[A-Fa-f]+[0-9])'
        OR event_id REGEXP '(?<![0-9A-Za-z])(?=[0-9A-Za-z]{20})([0-9]+[A-Za-z]|[A-Za-z]+[0-9])';
END //
DROP FUNCTION IF EXISTS event_id_player //
CREATE FUNCTION event_id_player(event_id VARBINARY(1024)) RETURNS BIGINT
    DETERMINISTIC NO SQL
BEGIN
    DECLARE written VARBINARY(1024) DEFAULT SUBSTRING_INDEX(SUBSTRING_INDEX(event_id, ':', 2), ':player-', -1);
    DECLARE digits VARBINARY(1024) DEFAULT TRIM(LEADING '0' FROM TRIM(LEADING '+' FROM TRIM(LEADING '-' FROM written)));
    DECLARE highest VARBINARY(19) DEFAULT IF(written LIKE '-%', '9223372036854775808', '9223372036854775807');
    IF event_id NOT REGEXP '^[^:]*:player-[+-]?[0-9]+(:|$)' OR OCTET_LENGTH(digits) > 19
        OR (OCTET_LENGTH(digits) = 19 AND digits > highest) THEN
        RETURN NULL;
    END IF;
    RETURN CAST(written AS SIGNED);
END //
DROP FUNCTION IF EXISTS event_id_is_valid //
CREATE FUNCTION event_id_is_valid(event_id VARBINARY(1024)) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    DECLARE player BIGINT;
    IF OCTET_LENGTH(event_id) NOT BETWEEN 1 AND 256 OR event_id REGEXP '[^!-~]' THEN
        RETURN FALSE;
    END IF;
    IF event_id_looks_random(event_id) THEN
        RETURN FALSE;
    END IF;
    SET player = event_id_player(event_id);
    IF player IS NULL THEN
        RETURN TRUE;
    END IF;
    IF SUBSTRING_INDEX(SUBSTRING_INDEX(event_id, ':', 2), ':', -1) <> CONCAT('player-', player) THEN
        RETURN FALSE;
    END IF;
    RETURN event_id NOT REGEXP '^([^:]*:){3,}v[0-9]+$'
        OR (event_id REGEXP ':v([2-9]|[1-9][0-9]{1,9})$'
            AND LPAD(SUBSTRING_INDEX(event_id, ':v', -1), 10, '0') <= '4294967295');
END //
DROP FUNCTION IF EXISTS event_id_is_of //
CREATE FUNCTION event_id_is_of(event_id VARBINARY(1024), claimant BIGINT) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    RETURN event_id NOT REGEXP
            '^[a-z0-9_.-]+:player-[^:]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$'
        OR COALESCE(event_id_player(event_id) = claimant, TRUE);
END //
DELIMITER ;
CREATE TABLE IF NOT EXISTS reward_grant (
    player_id       BIGINT       NOT NULL,
    reward_event_id VARCHAR(256) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    amount          BIGINT       NOT NULL CHECK (amount > 0),
    fence_token     BIGINT       NOT NULL,
    granted_at      TIMESTAMP    NOT NULL DEFAULT CURRENT_TIMESTAMP,
    PRIMARY KEY (player_id, reward_event_id)
) ENGINE = InnoDB;
CREATE TABLE IF NOT EXISTS reward_grant_outbox (
    id              BIGINT       NOT NULL AUTO_INCREMENT PRIMARY KEY,
    player_id       BIGINT       NOT NULL,
    reward_event_id VARCHAR(256) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    state           VARCHAR(16)  NOT NULL DEFAULT 'pending',
    UNIQUE (player_id, reward_event_id)
) ENGINE = InnoDB;
DELIMITER //
DROP PROCEDURE IF EXISTS reward_grant_once //
CREATE PROCEDURE reward_grant_once(
    lease VARBINARY(1024), shown BIGINT, player BIGINT, event VARCHAR(256) CHARACTER SET ascii COLLATE ascii_bin,
    wanted_amount BIGINT,
    OUT outcome VARCHAR(8), OUT granted_amount BIGINT, OUT granted_token BIGINT)
    MODIFIES SQL DATA
BEGIN
    CALL fence_advance(lease, shown);
    IF NOT (event_id_is_valid(event) AND event_id_is_of(event, player)) THEN
        SIGNAL SQLSTATE '45005' SET MESSAGE_TEXT = 'no valid event id for this player';
    END IF;
    SET outcome = 'granted';
    BEGIN
        DECLARE CONTINUE HANDLER FOR 1062 SET outcome = 'replayed';
        INSERT INTO reward_grant (player_id, reward_event_id, amount, fence_token)
            VALUES (player, event, wanted_amount, shown);
    END;
    IF outcome = 'granted' THEN
        INSERT INTO reward_grant_outbox (player_id, reward_event_id) VALUES (player, event);
    END IF;
    SELECT amount, fence_token INTO granted_amount, granted_token FROM reward_grant
        WHERE player_id = player AND reward_event_id = event FOR UPDATE;
    IF granted_amount <> wanted_amount THEN
        SIGNAL SQLSTATE '45003' SET MESSAGE_TEXT = 'the event was granted with another amount';
    END IF;
END //
DELIMITER ;
CREATE TABLE IF NOT EXISTS order_payment (
    attempt_id    VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
    order_id      VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    amount        BIGINT       NOT NULL CHECK (amount > 0),
    status        VARCHAR(8)   NOT NULL DEFAULT 'READY' CHECK (status IN ('READY', 'unknown', 'approved', 'failed')),
    fencing_token BIGINT       NOT NULL,
    active_key    VARCHAR(6)   DEFAULT 'active' CHECK (active_key = 'active'),
    started_at    TIMESTAMP    NOT NULL DEFAULT CURRENT_TIMESTAMP,
    UNIQUE (order_id, active_key),
    CHECK ((status = 'failed') = (active_key IS NULL))
) ENGINE = InnoDB;
DELIMITER //
DROP PROCEDURE IF EXISTS order_payment_start //
CREATE PROCEDURE order_payment_start(
    lease VARBINARY(1024), shown BIGINT, wanted_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin,
    attempt VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin, wanted_amount BIGINT,
    OUT outcome VARCHAR(8), OUT stands VARCHAR(8))
    MODIFIES SQL DATA
BEGIN
    DECLARE of_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin;
    DECLARE of_amount BIGINT;
    CALL fence_advance(lease, shown);
    SET outcome = 'started', stands = NULL;
    BEGIN
        DECLARE CONTINUE HANDLER FOR 1062 SET outcome = 'existing';
        INSERT INTO order_payment (attempt_id, order_id, amount, fencing_token)
            VALUES (attempt, wanted_order, wanted_amount, shown);
    END;
    SELECT order_id, amount, status INTO of_order, of_amount, stands FROM order_payment
        WHERE attempt_id = attempt FOR UPDATE;
    IF stands IS NULL THEN
        SIGNAL SQLSTATE '45004' SET MESSAGE_TEXT = 'the order has another active payment attempt';
    END IF;
    IF of_order <> wanted_order OR of_amount <> wanted_amount THEN
        SIGNAL SQLSTATE '45003' SET MESSAGE_TEXT = 'the payment attempt is of another order or amount';
    END IF;
    UPDATE order_payment SET fencing_token = shown WHERE attempt_id = attempt AND fencing_token < shown;
END //
DROP PROCEDURE IF EXISTS order_payment_report //
CREATE PROCEDURE order_payment_report(
    lease VARBINARY(1024), shown BIGINT, attempt VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin, finding VARCHAR(8))
    MODIFIES SQL DATA
BEGIN
    CALL fence_advance(lease, shown);
    UPDATE order_payment SET active_key = IF(finding = 'failed', NULL, 'active'), status = finding
        WHERE attempt_id = attempt AND status IN ('READY', 'unknown');
END //
DELIMITER ;
