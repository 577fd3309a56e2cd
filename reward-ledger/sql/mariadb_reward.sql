-- A reward, guarded by mariadb.sql: once a player and event, and never by a stale holder.

CREATE TABLE IF NOT EXISTS reward_grant (
    player_id       BIGINT       NOT NULL,
    reward_event_id VARCHAR(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
    amount          BIGINT       NOT NULL CHECK (amount > 0),
    fence_token     BIGINT       NOT NULL,
    granted_at      TIMESTAMP    NOT NULL DEFAULT CURRENT_TIMESTAMP,
    PRIMARY KEY (player_id, reward_event_id)
) ENGINE = InnoDB;

CREATE TABLE IF NOT EXISTS reward_grant_outbox (
    id              BIGINT       NOT NULL AUTO_INCREMENT PRIMARY KEY,
    player_id       BIGINT       NOT NULL,
    reward_event_id VARCHAR(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
    state           VARCHAR(16)  NOT NULL DEFAULT 'pending',
    UNIQUE (player_id, reward_event_id)
) ENGINE = InnoDB;

-- One grant for all spellings of an event. Rows from before this key may repeat an event; the later ones keep a null key.
ALTER TABLE reward_grant
    MODIFY reward_event_id VARCHAR(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
    ADD COLUMN IF NOT EXISTS event_key VARBINARY(256),
    ADD UNIQUE IF NOT EXISTS reward_grant_spelled_once (player_id, event_key);
ALTER TABLE reward_grant_outbox MODIFY reward_event_id VARCHAR(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL;
UPDATE IGNORE reward_grant SET event_key = event_id_canonical(reward_event_id) WHERE event_key IS NULL ORDER BY granted_at;

DELIMITER //

-- 'granted', or 'replayed' with what was granted first. Fails with 45001 for a stale token, 45003 where the event was granted with
-- another amount or spelling, and 45005 for an event id that is not valid for the player; roll back then. Fence, grant and
-- outbox row are written in the caller's transaction.
DROP PROCEDURE IF EXISTS reward_grant_once //
CREATE PROCEDURE reward_grant_once(
    lease VARBINARY(1024), shown BIGINT, player BIGINT, event VARCHAR(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin,
    wanted_amount BIGINT,
    OUT outcome VARCHAR(8), OUT granted_amount BIGINT, OUT granted_token BIGINT)
    MODIFIES SQL DATA
BEGIN
    DECLARE wanted_key VARBINARY(256);
    DECLARE words VARCHAR(512) CHARACTER SET utf8mb4;
    CALL fence_advance(lease, shown);
    IF NOT (event_id_is_valid(event) AND event_id_is_of(event, player)) THEN
        SIGNAL SQLSTATE '45005' SET MESSAGE_TEXT = 'the event id is invalid, looks random or names another player';
    END IF;
    SET outcome = 'granted', granted_amount = NULL, wanted_key = event_id_canonical(event);
    BEGIN
        -- Of this insert alone: the key is taken.
        DECLARE CONTINUE HANDLER FOR 1062 SET outcome = 'replayed';
        INSERT INTO reward_grant (player_id, reward_event_id, event_key, amount, fence_token)
            VALUES (player, event, wanted_key, wanted_amount, shown);
    END;
    IF outcome = 'granted' THEN
        INSERT INTO reward_grant_outbox (player_id, reward_event_id) VALUES (player, event);
    END IF;
    -- A locking read: what was committed last, whatever the transaction has read before.
    SELECT amount, fence_token INTO granted_amount, granted_token FROM reward_grant
        WHERE player_id = player AND reward_event_id = event FOR UPDATE;
    IF granted_amount IS NULL THEN
        SELECT CONCAT('the event id is another spelling of ', reward_event_id, ', which was already granted') INTO words
            FROM reward_grant WHERE player_id = player AND event_key = wanted_key FOR UPDATE;
        SIGNAL SQLSTATE '45003' SET MESSAGE_TEXT = words;
    END IF;
    IF granted_amount <> wanted_amount THEN
        SIGNAL SQLSTATE '45003' SET MESSAGE_TEXT = 'the event was granted with another amount';
    END IF;
END //

DELIMITER ;
