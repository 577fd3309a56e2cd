/*M!999999\- enable the sandbox mode */ 

/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;
/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;
/*!40101 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */;
/*!40103 SET TIME_ZONE='+00:00' */;
/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
/*!40111 SET @OLD_SQL_NOTES=@@SQL_NOTES, SQL_NOTES=0 */;
DROP TABLE IF EXISTS `fence`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `fence` (
  `resource` varbinary(1024) NOT NULL,
  `token` bigint(20) NOT NULL CHECK (`token` > 0),
  PRIMARY KEY (`resource`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

LOCK TABLES `fence` WRITE;
/*!40000 ALTER TABLE `fence` DISABLE KEYS */;
INSERT INTO `fence` VALUES
('lock',7);
/*!40000 ALTER TABLE `fence` ENABLE KEYS */;
UNLOCK TABLES;
DROP TABLE IF EXISTS `order_payment`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `order_payment` (
  `attempt_id` varchar(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `order_id` varchar(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `amount` bigint(20) NOT NULL CHECK (`amount` > 0),
  `status` varchar(8) NOT NULL DEFAULT 'READY' CHECK (`status` in ('READY','unknown','approved','failed')),
  `fencing_token` bigint(20) NOT NULL,
  `active_key` varchar(6) DEFAULT 'active' CHECK (`active_key` = 'active'),
  `started_at` timestamp NOT NULL DEFAULT current_timestamp(),
  `order_key` varchar(128) CHARACTER SET ascii COLLATE ascii_bin DEFAULT NULL,
  `duplicate_id` varchar(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT '',
  `contradicted` tinyint(1) NOT NULL DEFAULT 0,
  `settled_reason` text CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci DEFAULT NULL,
  `stale_approval` tinyint(1) NOT NULL DEFAULT 0,
  `approvals_kept` int(11) NOT NULL DEFAULT 0,
  PRIMARY KEY (`attempt_id`),
  UNIQUE KEY `order_id` (`order_id`,`active_key`),
  UNIQUE KEY `order_payment_spelled_once` (`order_key`,`active_key`,`duplicate_id`),
  CONSTRAINT `CONSTRAINT_1` CHECK (`status` = 'failed' = (`active_key` is null))
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

LOCK TABLES `order_payment` WRITE;
/*!40000 ALTER TABLE `order_payment` DISABLE KEYS */;
INSERT INTO `order_payment` VALUES
('approved','order-approved',900,'approved',7,'active','2026-12-29 21:30:48','order-approved','',0,NULL,0,0),
('collected','order-collected',900,'READY',7,'active','2026-12-29 21:30:48','order-collected','',0,NULL,1,1),
('waiting','order-waiting',900,'READY',7,'active','2026-12-29 21:30:48','order-waiting','',0,NULL,0,0),
('waiting-failed','order-waiting-failed',900,'failed',7,NULL,'2026-12-29 21:30:48','order-waiting-failed','',0,NULL,0,0);
/*!40000 ALTER TABLE `order_payment` ENABLE KEYS */;
UNLOCK TABLES;
DROP TABLE IF EXISTS `order_payment_approval`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `order_payment_approval` (
  `attempt_id` varchar(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `order_key` varchar(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `approvals` int(11) NOT NULL,
  PRIMARY KEY (`attempt_id`),
  KEY `order_key` (`order_key`)
) ENGINE=Aria DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci PAGE_CHECKSUM=1 TRANSACTIONAL=1;
/*!40101 SET character_set_client = @saved_cs_client */;

LOCK TABLES `order_payment_approval` WRITE;
/*!40000 ALTER TABLE `order_payment_approval` DISABLE KEYS */;
INSERT INTO `order_payment_approval` VALUES
('collected','order-collected',1),
('waiting','order-waiting',1),
('waiting-failed','order-waiting-failed',1);
/*!40000 ALTER TABLE `order_payment_approval` ENABLE KEYS */;
UNLOCK TABLES;
DROP TABLE IF EXISTS `reward_grant`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `reward_grant` (
  `player_id` bigint(20) NOT NULL,
  `reward_event_id` varchar(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
  `amount` bigint(20) NOT NULL CHECK (`amount` > 0),
  `fence_token` bigint(20) NOT NULL,
  `granted_at` timestamp NOT NULL DEFAULT current_timestamp(),
  `event_key` varbinary(256) DEFAULT NULL,
  PRIMARY KEY (`player_id`,`reward_event_id`),
  UNIQUE KEY `reward_grant_spelled_once` (`player_id`,`event_key`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

LOCK TABLES `reward_grant` WRITE;
/*!40000 ALTER TABLE `reward_grant` DISABLE KEYS */;
INSERT INTO `reward_grant` VALUES
(42,'s34:player-42:Rank-1',500,7,'2026-12-29 21:30:48','s34:player-42:rank-1');
/*!40000 ALTER TABLE `reward_grant` ENABLE KEYS */;
UNLOCK TABLES;
DROP TABLE IF EXISTS `reward_grant_outbox`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `reward_grant_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `player_id` bigint(20) NOT NULL,
  `reward_event_id` varchar(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
  `state` varchar(16) NOT NULL DEFAULT 'pending',
  PRIMARY KEY (`id`),
  UNIQUE KEY `player_id` (`player_id`,`reward_event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

LOCK TABLES `reward_grant_outbox` WRITE;
/*!40000 ALTER TABLE `reward_grant_outbox` DISABLE KEYS */;
INSERT INTO `reward_grant_outbox` VALUES
(1,42,'s34:player-42:Rank-1','pending');
/*!40000 ALTER TABLE `reward_grant_outbox` ENABLE KEYS */;
UNLOCK TABLES;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `event_id_canonical` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `event_id_canonical`(event_id VARBINARY(1024)) RETURNS varbinary(1024)
    NO SQL
    DETERMINISTIC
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
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `event_id_is_of` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `event_id_is_of`(event_id VARBINARY(1024), claimant BIGINT) RETURNS tinyint(1)
    NO SQL
    DETERMINISTIC
BEGIN
    DECLARE id VARBINARY(1024) DEFAULT event_id_canonical(event_id);
    RETURN NOT event_id_is_structured(id) OR COALESCE(event_id_player(id) = claimant, TRUE);
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `event_id_is_structured` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `event_id_is_structured`(event_id VARBINARY(1024)) RETURNS tinyint(1)
    NO SQL
    DETERMINISTIC
BEGIN
    RETURN REGEXP_REPLACE(event_id, '[^ -~]', '_')
        REGEXP '^[a-z0-9_.-]+:player-[+-]?[0-9]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$';
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `event_id_is_valid` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `event_id_is_valid`(event_id VARBINARY(1024)) RETURNS tinyint(1)
    NO SQL
    DETERMINISTIC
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
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `event_id_looks_random` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `event_id_looks_random`(event_id VARCHAR(256)) RETURNS tinyint(1)
    NO SQL
    DETERMINISTIC
BEGIN
    RETURN event_id REGEXP '[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}'
        OR event_id REGEXP '(?<![0-9A-Fa-f])(?=[0-9A-Fa-f]{16})([0-9]+[A-Fa-f]|[A-Fa-f]+[0-9])'
        OR event_id REGEXP '(?<![0-9A-Za-z])(?=[0-9A-Za-z]{20})([0-9]+[A-Za-z]|[A-Za-z]+[0-9])';
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `event_id_player` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `event_id_player`(event_id VARBINARY(1024)) RETURNS bigint(20)
    NO SQL
    DETERMINISTIC
BEGIN
    DECLARE written VARBINARY(1024) DEFAULT SUBSTRING_INDEX(SUBSTRING_INDEX(event_id, ':', 2), ':player-', -1);
    DECLARE digits VARBINARY(1024) DEFAULT TRIM(LEADING '0' FROM TRIM(LEADING '+' FROM TRIM(LEADING '-' FROM written)));
    DECLARE highest VARBINARY(19) DEFAULT IF(written LIKE '-%', '9223372036854775808', '9223372036854775807');
    IF event_id NOT REGEXP '^[^:]*:player-[+-]?[0-9]+(:|$)' OR OCTET_LENGTH(digits) > 19
        OR (OCTET_LENGTH(digits) = 19 AND digits > highest) THEN
        RETURN NULL;
    END IF;
    RETURN CAST(written AS SIGNED);
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP FUNCTION IF EXISTS `order_id_canonical` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` FUNCTION `order_id_canonical`(order_id VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin) RETURNS varchar(128) CHARSET ascii COLLATE ascii_bin
    NO SQL
    DETERMINISTIC
BEGIN
    DECLARE word INT;
    SET order_id = TRIM(REGEXP_REPLACE(order_id, '[[:space:]]+', ' '));
    IF order_id REGEXP '[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' THEN
        SET order_id = CONCAT(LEFT(order_id, LENGTH(order_id) - 36), LOWER(RIGHT(order_id, 36)));
    END IF;
    SET word = LENGTH(REGEXP_SUBSTR(order_id, '^[A-Za-z]+(?=[^A-Za-z0-9])'));
    RETURN CONCAT(LOWER(LEFT(order_id, word)), SUBSTRING(order_id, word + 1));
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `fence_advance` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `fence_advance`(wanted_resource VARBINARY(1024), shown BIGINT)
    MODIFIES SQL DATA
BEGIN
    DECLARE highest BIGINT;
    DECLARE words VARCHAR(128);
    IF shown IS NULL OR shown < 1 THEN
        SIGNAL SQLSTATE '45002' SET MESSAGE_TEXT = 'fencing token must be 1 or more';
    END IF;
    
    INSERT INTO fence (resource, token) VALUES (wanted_resource, shown)
        ON DUPLICATE KEY UPDATE token = GREATEST(token, shown);
    
    SELECT token INTO highest FROM fence WHERE resource = wanted_resource FOR UPDATE;
    IF highest > shown THEN
        SET words = CONCAT('stale fencing token ', shown, ': ', highest, ' was seen');
        SIGNAL SQLSTATE '45001' SET MESSAGE_TEXT = words;
    END IF;
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `fence_next` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `fence_next`(wanted_resource VARBINARY(1024), OUT next_token BIGINT)
    MODIFIES SQL DATA
BEGIN
    INSERT INTO fence (resource, token) VALUES (wanted_resource, 1)
        ON DUPLICATE KEY UPDATE token = token + 1;
    SELECT token INTO next_token FROM fence WHERE resource = wanted_resource FOR UPDATE;
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `order_payment_collect` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `order_payment_collect`(wanted_order VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin)
    MODIFIES SQL DATA
BEGIN
    DECLARE wanted_key VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin DEFAULT order_id_canonical(wanted_order);
    
    FOR kept IN (SELECT attempt_id, approvals FROM order_payment_approval WHERE wanted_order IS NULL OR order_key = wanted_key) DO
        UPDATE order_payment
            SET stale_approval = TRUE, approvals_kept = kept.approvals, contradicted = (contradicted OR status = 'failed')
            WHERE attempt_id = kept.attempt_id AND approvals_kept < kept.approvals;
    END FOR;
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `order_payment_report` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `order_payment_report`(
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
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `order_payment_settle` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `order_payment_settle`(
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
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `order_payment_start` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `order_payment_start`(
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
        
        DECLARE CONTINUE HANDLER FOR 1062 SET outcome = 'existing';
        INSERT INTO order_payment (attempt_id, order_id, order_key, amount, fencing_token)
            VALUES (attempt, wanted_order, wanted_key, wanted_amount, shown);
    END;
    
    SELECT order_key, amount, status INTO of_order, of_amount, stands FROM order_payment
        WHERE attempt_id = attempt FOR UPDATE;
    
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
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION' */ ;
/*!50003 DROP PROCEDURE IF EXISTS `reward_grant_once` */;
/*!50003 SET @saved_cs_client      = @@character_set_client */ ;
/*!50003 SET @saved_cs_results     = @@character_set_results */ ;
/*!50003 SET @saved_col_connection = @@collation_connection */ ;
/*!50003 SET character_set_client  = utf8mb4 */ ;
/*!50003 SET character_set_results = utf8mb4 */ ;
/*!50003 SET collation_connection  = utf8mb4_general_ci */ ;
DELIMITER ;;
CREATE DEFINER=`root`@`localhost` PROCEDURE `reward_grant_once`(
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
        
        DECLARE CONTINUE HANDLER FOR 1062 SET outcome = 'replayed';
        INSERT INTO reward_grant (player_id, reward_event_id, event_key, amount, fence_token)
            VALUES (player, event, wanted_key, wanted_amount, shown);
    END;
    IF outcome = 'granted' THEN
        INSERT INTO reward_grant_outbox (player_id, reward_event_id) VALUES (player, event);
    END IF;
    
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
END
;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
/*!50003 SET character_set_client  = @saved_cs_client */ ;
/*!50003 SET character_set_results = @saved_cs_results */ ;
/*!50003 SET collation_connection  = @saved_col_connection */ ;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

