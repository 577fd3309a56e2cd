-- Fencing for services in any language: guards your own tables in your own transaction. MariaDB 10.6 or later. It is
-- not tested on MySQL.
--
-- Load it once (mariadb DATABASE < mariadb.sql). Then, first thing in the transaction that writes:
--
--     CALL fence_advance('lock:reward:player-42', 101);
--
-- fails with SQLSTATE 45001 if a higher token was seen for the resource; roll back then. Otherwise the token is the highest
-- now, and the row stays locked until you commit. An equal token passes, since the same holder writes more than once.

CREATE TABLE IF NOT EXISTS fence (
    resource VARBINARY(1024) NOT NULL PRIMARY KEY,
    token    BIGINT          NOT NULL CHECK (token > 0)
) ENGINE = InnoDB;

-- Routines keep the mode that they were created in, and the patterns below need backslash escapes.
SET @fence_sql_mode = @@sql_mode, sql_mode = REPLACE(@@sql_mode, 'NO_BACKSLASH_ESCAPES', '');

DELIMITER //

DROP PROCEDURE IF EXISTS fence_advance //
CREATE PROCEDURE fence_advance(wanted_resource VARBINARY(1024), shown BIGINT)
    MODIFIES SQL DATA
BEGIN
    DECLARE highest BIGINT;
    DECLARE words VARCHAR(128);
    IF shown IS NULL OR shown < 1 THEN
        SIGNAL SQLSTATE '45002' SET MESSAGE_TEXT = 'fencing token must be 1 or more';
    END IF;
    -- Makes the row, or raises it, and locks it either way.
    INSERT INTO fence (resource, token) VALUES (wanted_resource, shown)
        ON DUPLICATE KEY UPDATE token = GREATEST(token, shown);
    -- A locking read: what was committed last, whatever the transaction has read before.
    SELECT token INTO highest FROM fence WHERE resource = wanted_resource FOR UPDATE;
    IF highest > shown THEN
        SET words = CONCAT('stale fencing token ', shown, ': ', highest, ' was seen');
        SIGNAL SQLSTATE '45001' SET MESSAGE_TEXT = words;
    END IF;
END //

-- For teams that issue tokens from the database: the next token of a resource, to be taken together with the lease, in a
-- transaction of its own. Issue the tokens of a resource here or by a lease store, never by both.
DROP PROCEDURE IF EXISTS fence_next //
CREATE PROCEDURE fence_next(wanted_resource VARBINARY(1024), OUT next_token BIGINT)
    MODIFIES SQL DATA
BEGIN
    INSERT INTO fence (resource, token) VALUES (wanted_resource, 1)
        ON DUPLICATE KEY UPDATE token = token + 1;
    SELECT token INTO next_token FROM fence WHERE resource = wanted_resource FOR UPDATE;
END //

-- Whether an event id looks random, by the rules of the library: a UUID anywhere, or an unbroken run of 16 or more
-- hexadecimal digits, or of 20 or more letters and digits, with both letters and digits in it.
DROP FUNCTION IF EXISTS event_id_looks_random //
CREATE FUNCTION event_id_looks_random(event_id VARCHAR(256)) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    RETURN event_id REGEXP '[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}'
        OR event_id REGEXP '(?<![0-9A-Fa-f])(?=[0-9A-Fa-f]{16})([0-9]+[A-Fa-f]|[A-Fa-f]+[0-9])'
        OR event_id REGEXP '(?<![0-9A-Za-z])(?=[0-9A-Za-z]{20})([0-9]+[A-Za-z]|[A-Za-z]+[0-9])';
END //

-- The player in scope:player-N:.., however N is spelled; null where there is none. Ids are bytes here, so that upper case is
-- another letter whatever the collation.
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

-- Whether an event id is valid, by the rules of the library: 1 to 256 bytes of UTF-8 that do not look random. MariaDB cannot
-- normalize Unicode, so only visible ASCII, Hangul syllables, kana and CJK ideographs are accepted, which have one encoding
-- each. In scope:player-N:achievement[:kind][:vN], `+`, leading zeros and `v1` are refused.
DROP FUNCTION IF EXISTS event_id_is_valid //
CREATE FUNCTION event_id_is_valid(event_id VARBINARY(1024)) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    DECLARE player BIGINT;
    IF OCTET_LENGTH(event_id) NOT BETWEEN 1 AND 256 OR CAST(CONVERT(event_id USING utf8mb4) AS BINARY) <> event_id
        OR CONVERT(event_id USING utf8mb4) COLLATE utf8mb4_bin
            REGEXP '[^!-~\\x{3005}\\x{3041}-\\x{3096}\\x{30A1}-\\x{30FC}\\x{4E00}-\\x{9FFF}\\x{AC00}-\\x{D7A3}]' THEN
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

-- Whether a lower-case id has that form. Non-ASCII characters count as letters.
DROP FUNCTION IF EXISTS event_id_is_structured //
CREATE FUNCTION event_id_is_structured(event_id VARBINARY(1024)) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    RETURN REGEXP_REPLACE(event_id, '[^ -~]', '_')
        REGEXP '^[a-z0-9_.-]+:player-[+-]?[0-9]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$';
END //

-- The form in which event ids are compared. An id of that form loses upper case, extra colons, leading zeros and version 1.
-- Other ids are case-sensitive.
DROP FUNCTION IF EXISTS event_id_canonical //
CREATE FUNCTION event_id_canonical(event_id VARBINARY(1024)) RETURNS VARBINARY(1024)
    DETERMINISTIC NO SQL
BEGIN
    DECLARE id VARCHAR(1024) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin
        DEFAULT TRIM(BOTH ':' FROM REGEXP_REPLACE(LOWER(CONVERT(event_id USING utf8mb4)), '::+', ':'));
    IF NOT event_id_is_structured(id) THEN
        RETURN event_id;
    END IF;
    SET id = REGEXP_REPLACE(id, '^([^:]+:player-)(?:[+]|-(?=0+:))', '\\1');
    SET id = REGEXP_REPLACE(id, '^([^:]+:player--?)0+(?=[0-9])', '\\1');
    SET id = REGEXP_REPLACE(id, '^((?:[^:]+:){3,4}v)0+(?=[0-9]+$)', '\\1');
    RETURN REGEXP_REPLACE(id, '^((?:[^:]+:){2,3}[^:]+):v[01]$', '\\1');
END //

-- Whether a player may claim an event id: one of that form, in any spelling, is for the player that it names.
DROP FUNCTION IF EXISTS event_id_is_of //
CREATE FUNCTION event_id_is_of(event_id VARBINARY(1024), claimant BIGINT) RETURNS BOOLEAN
    DETERMINISTIC NO SQL
BEGIN
    DECLARE id VARBINARY(1024) DEFAULT event_id_canonical(event_id);
    RETURN NOT event_id_is_structured(id) OR COALESCE(event_id_player(id) = claimant, TRUE);
END //

-- The form in which order ids are compared: single spaces between words, and a leading word or a trailing UUID in lower case.
DROP FUNCTION IF EXISTS order_id_canonical //
CREATE FUNCTION order_id_canonical(order_id VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin)
    RETURNS VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin
    DETERMINISTIC NO SQL
BEGIN
    DECLARE word INT;
    SET order_id = TRIM(REGEXP_REPLACE(order_id, '[[:space:]]+', ' '));
    IF order_id REGEXP '[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' THEN
        SET order_id = CONCAT(LEFT(order_id, LENGTH(order_id) - 36), LOWER(RIGHT(order_id, 36)));
    END IF;
    SET word = LENGTH(REGEXP_SUBSTR(order_id, '^[A-Za-z]+(?=[^A-Za-z0-9])'));
    RETURN CONCAT(LOWER(LEFT(order_id, word)), SUBSTRING(order_id, word + 1));
END //

DELIMITER ;

SET sql_mode = @fence_sql_mode;
