-- Checks fencing tokens inside your own transactions on MySQL. Load it with: mysql DATABASE < mysql.sql
--
-- Loading it again keeps the stored tokens and the procedure's privileges.

-- The highest token that each lease has presented. Names are compared as bytes, as the store compares them.
CREATE TABLE IF NOT EXISTS fence (
    resource VARBINARY(1024) NOT NULL PRIMARY KEY,
    token    BIGINT          NOT NULL CHECK (token > 0)
) ENGINE = InnoDB;

DELIMITER //

-- Refuses a stale token. Otherwise it stores the token, and locks the fence until the transaction ends.
CREATE PROCEDURE IF NOT EXISTS fence_advance(lease_name VARBINARY(1024), lease_token BIGINT)
    MODIFIES SQL DATA
BEGIN
    DECLARE highest BIGINT;
    DECLARE message VARCHAR(128);
    -- In autocommit mode, the fence would be unlocked before the caller's write. A savepoint does not survive there.
    DECLARE no_such_savepoint CONDITION FOR 1305;
    DECLARE EXIT HANDLER FOR no_such_savepoint
        SIGNAL SQLSTATE '25000' SET MESSAGE_TEXT = 'call fence_advance in the transaction that writes, not in autocommit mode';
    SAVEPOINT fence_advance;
    RELEASE SAVEPOINT fence_advance;

    IF lease_token IS NULL OR lease_token < 1 THEN
        SIGNAL SQLSTATE '45002' SET MESSAGE_TEXT = 'fencing token must be 1 or more';
    END IF;
    INSERT INTO fence (resource, token) VALUES (lease_name, lease_token)
        ON DUPLICATE KEY UPDATE token = GREATEST(token, lease_token);
    -- A locking read returns the latest token, even if the transaction's snapshot is older.
    SELECT token INTO highest FROM fence WHERE resource = lease_name FOR UPDATE;
    IF highest > lease_token THEN
        SET message = CONCAT('stale fencing token ', lease_token, ': ', highest, ' was seen');
        SIGNAL SQLSTATE '45001' SET MESSAGE_TEXT = message;
    END IF;
END //

DELIMITER ;
