-- Checks fencing tokens inside your own transactions on MariaDB 10.6 or later. For MySQL, use mysql.sql.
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

DELIMITER //

DROP PROCEDURE IF EXISTS fence_advance //
CREATE PROCEDURE fence_advance(wanted_resource VARBINARY(1024), shown BIGINT)
    MODIFIES SQL DATA
BEGIN
    DECLARE highest BIGINT;
    DECLARE words VARCHAR(128);
    -- In autocommit mode, the fence would be unlocked before the caller's write.
    IF @@autocommit AND NOT @@in_transaction THEN
        SIGNAL SQLSTATE '25000' SET MESSAGE_TEXT = 'call fence_advance in the transaction that writes, not in autocommit mode';
    ELSEIF shown IS NULL OR shown < 1 THEN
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

DELIMITER ;
