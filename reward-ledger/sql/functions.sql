-- Generated from sql/functions by scripts/ledger-sql. Do not edit.

DO $$
BEGIN
    -- Existing functions keep their privileges.
    PERFORM set_config('reward.existing_functions', ARRAY(
        SELECT oid FROM pg_proc WHERE pronamespace = quote_ident(current_schema())::regnamespace)::text, true);
    -- The definitions unbind the wallet function. In a schema-only copy, no table has its name.
    PERFORM set_config('reward.bound_settings', '{}', true);
    IF to_regprocedure('reward_bound_settings()') IS NOT NULL THEN
        PERFORM set_config('reward.bound_settings', reward_bound_settings()::text, true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_default_lock_wait() RETURNS interval
LANGUAGE sql STABLE AS $$ SELECT interval '90 seconds' $$;

CREATE OR REPLACE FUNCTION reward_deadlock_wait() RETURNS interval
LANGUAGE sql STABLE AS $$ SELECT least(current_setting('deadlock_timeout')::interval + '250 ms', '5 seconds') $$;

CREATE OR REPLACE FUNCTION reward_set_lock_timeout(wait interval) RETURNS text
LANGUAGE sql AS $$
    SELECT set_config('lock_timeout', least(greatest(1, 1000 * date_part('epoch', wait)), 2147483647)::integer::text, true)
$$;

CREATE OR REPLACE FUNCTION reward_limit_lock_waits() RETURNS boolean
LANGUAGE sql AS $$
    SELECT CASE current_setting('lock_timeout') WHEN '0' THEN reward_set_lock_timeout(reward_default_lock_wait()) END IS NOT NULL
$$;

CREATE OR REPLACE FUNCTION reward_lift_lock_limit(limited boolean) RETURNS text
LANGUAGE sql AS $$ SELECT CASE WHEN limited THEN set_config('lock_timeout', '0', true) END $$;

CREATE OR REPLACE FUNCTION reward_ledger_lock() RETURNS bigint
LANGUAGE sql STABLE AS $$ SELECT x'7265776c00000000'::bigint + 'reward_migration'::regclass::oid::bigint $$;

CREATE OR REPLACE FUNCTION reward_now_ms() RETURNS bigint
LANGUAGE sql AS $$ SELECT floor(date_part('epoch', clock_timestamp()) * 1000)::bigint $$;

CREATE OR REPLACE FUNCTION reward_is_uncommitted(writer xid) RETURNS boolean
LANGUAGE sql AS $$
    SELECT txid_status(txid_current() + (writer::text::bigint - txid_current())::bit(32)::integer) = 'in progress'
$$;

CREATE OR REPLACE FUNCTION reward_begin(allow_fsync_off boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
    unsafe pg_catalog.text := CASE
        WHEN current_setting('fsync') = 'off' AND NOT allow_fsync_off THEN 'fsync'
        WHEN current_setting('synchronous_commit') = 'off' THEN 'synchronous_commit' END;
BEGIN
    IF unsafe IS NOT NULL THEN
        RAISE '% is off, so a crash could lose this transaction; turn it on', unsafe
            USING ERRCODE = '55000', CONSTRAINT = unsafe;
    END IF;
    -- An older snapshot would miss a void that was committed while its lock was awaited.
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'the ledger requires the isolation level READ COMMITTED' USING ERRCODE = '25000';
    END IF;
    -- Only a warning reports that the commit's wait for a standby was canceled.
    IF current_setting('client_min_messages') = 'error' THEN
        unused := set_config('client_min_messages', 'warning', true);
    END IF;
    unused := pg_advisory_xact_lock_shared(reward_ledger_lock());
    -- The trigger reward_void_inserted checks only these transactions, and so no restore.
    unused := set_config('reward.checks_voids', 'on', true);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_import() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM FROM reward_import WHERE one AND NOT is_finished;
    IF FOUND THEN
        RAISE 'an import into this ledger was not finished' USING ERRCODE = '55000', CONSTRAINT = 'import';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_sequence(highest bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF highest > coalesce(pg_sequence_last_value('reward_claim_number'), 0) THEN
        -- That function returns null after setval(.., false).
        IF highest > (SELECT last_value - (NOT is_called)::int FROM reward_claim_number) THEN
            RAISE 'the claim sequence is behind the highest claim id %; as its owner, run: SELECT setval(%, %);',
                highest, quote_literal((pg_identify_object('pg_class'::regclass, 'reward_claim_number'::regclass, 0)).identity), highest
                USING ERRCODE = '55000', CONSTRAINT = 'sequence';
        END IF;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_numbering() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM (SELECT reward_check_import() FROM reward_import WHERE one AND NOT is_finished),
        (SELECT reward_await_fill() FROM reward_setting WHERE name = 'balances'),
        reward_check_sequence((SELECT id FROM reward_ledger ORDER BY id DESC LIMIT 1));
END
$$;

CREATE OR REPLACE FUNCTION reward_subject_hash(subject text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT hashtextextended(subject COLLATE "C", 0) $$;

CREATE OR REPLACE FUNCTION reward_lock_subject(subject text) RETURNS void
LANGUAGE plpgsql STRICT AS $$
BEGIN
    INSERT INTO reward_subject_lock VALUES (reward_subject_hash(subject)) ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
END
$$;

CREATE OR REPLACE FUNCTION reward_lock_subjects(subjects text[]) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO reward_subject_lock SELECT DISTINCT reward_subject_hash(unnest(subjects)) ORDER BY 1
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
END
$$;

CREATE OR REPLACE FUNCTION reward_bigint(digits text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN digits !~ '^[+-]?[0-9]+$' THEN NULL
        WHEN octet_length(digits) < 19 THEN digits::bigint
        WHEN digits::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN digits::bigint END
$$;

CREATE OR REPLACE FUNCTION reward_is_plain_number(digits text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT digits ~ '^[1-9][0-9]*$' AND octet_length(digits) < 19 $$;

CREATE OR REPLACE FUNCTION reward_player_canonical(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
    bare pg_catalog.text;
BEGIN
    IF id ~ '^[0-9]+$' THEN
        id := CASE length(id) WHEN 32 THEN id ELSE coalesce(nullif(ltrim(id, '0'), ''), '0') END;
        IF length(id) <> 32 THEN
            RETURN id;
        END IF;
    END IF;
    bare := regexp_replace(lower(id COLLATE "C"), '^(?:[{](.*)[}]|urn:uuid:(.*))$', E'\\1\\2');
    RETURN CASE
        WHEN bare ~ '^([0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$' THEN bare::uuid::text
        WHEN id ~ '^[0-9A-Fa-f]{12,}$' THEN lpad(bare, greatest(16, length(bare)), '0')
        ELSE id END;
END
$$;

CREATE OR REPLACE FUNCTION reward_player_parse(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
    IF id ~ '^(0|-?[1-9][0-9]{0,18})$' THEN
        IF id::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN
            RETURN id;
        END IF;
    END IF;
    IF octet_length(id) > 64 OR id !~ '[A-Za-z0-9]' OR lower(id COLLATE "C") IN ('null', 'nil', 'none', 'undefined', 'nan')
        OR (id !~ '^[A-Za-z0-9_.:@|+=-]+$' AND (id !~ '^[{]' OR reward_player_canonical(id) = id))
        OR (id ~ '^[+-]?[0-9]+$' AND id !~ '^[0-9]{16,}$')
        OR (id ~ '[.+]' AND lower(id COLLATE "C") ~ '^[+-]?(([0-9]+[.]?[0-9]*|[.][0-9]+)(e[+-]?[0-9]+)?|inf|infinity|nan)$') THEN
        RETURN NULL;
    END IF;
    RETURN reward_player_canonical(id);
END
$$;

CREATE OR REPLACE FUNCTION reward_player_has_spellings(id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT reward_player_canonical(id) ~ '^([+-]?[0-9]+|[0-9a-f]{16,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$'
$$;

CREATE OR REPLACE FUNCTION reward_player_id_type() RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    stored pg_catalog.text;
BEGIN
    SELECT value INTO stored FROM reward_setting WHERE name = 'player_id_type';
    RETURN coalesce(stored, 'auto');
END
$$;

CREATE OR REPLACE FUNCTION reward_widened_id_type() RETURNS text
LANGUAGE sql STABLE AS $$ SELECT CASE reward_player_id_type() WHEN 'text' THEN 'text' ELSE 'auto' END $$;

CREATE OR REPLACE FUNCTION reward_player_of_type(id text, id_type text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
    CASE id_type
        WHEN 'auto' THEN
            RETURN reward_player_parse(id);
        WHEN 'integer' THEN
            IF id ~ '^(0|-?[1-9][0-9]{0,19})$' THEN
                RETURN CASE WHEN id::numeric BETWEEN -9223372036854775808 AND 18446744073709551615 THEN id END;
            END IF;
        WHEN 'uuid' THEN
            IF id !~ '^[0-9]{33}' THEN
                RETURN substring(reward_player_parse(id) FROM '^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$');
            END IF;
        WHEN 'text' THEN
            IF (octet_length(id) <= 64 AND id ~ '^[+-]?[0-9]+$') OR reward_player_parse(id) IS NOT NULL THEN
                RETURN id;
            END IF;
    END CASE;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_is_canonical_uuid(id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT id LIKE '________-____-____-____-____________' AND id ~ '^[0-9a-f]+(?:-[0-9a-f]+){4}$' $$;

CREATE OR REPLACE FUNCTION reward_balance_player(id text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN reward_is_plain_number(id) OR reward_is_canonical_uuid(id) THEN id
        WHEN reward_player_id_type() = 'text' THEN id ELSE reward_player_canonical(id) END
$$;

CREATE OR REPLACE FUNCTION reward_player(id text, id_type text, OUT canonical text, OUT key bigint)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    -- The usual spellings are canonical already.
    IF id_type <> 'uuid' AND reward_is_plain_number(id) THEN
        canonical := id;
        key := id::bigint;
        RETURN;
    ELSIF id_type <> 'integer' AND reward_is_canonical_uuid(id) THEN
        canonical := id;
    ELSE
        canonical := reward_player_of_type(id, id_type);
        key := CASE WHEN reward_bigint(canonical)::text = canonical THEN reward_bigint(canonical) END;
    END IF;
    IF canonical IS NULL THEN
        RAISE 'invalid player id %', concat(quote_nullable(left(id, 80)), ': the player ids of this ledger have the type ' || nullif(id_type, 'auto'))
            USING ERRCODE = '23514', CONSTRAINT = 'player_id', HINT = CASE id_type
                WHEN 'integer' THEN 'Send a 64-bit integer without a plus sign or leading zeros.'
                WHEN 'uuid' THEN 'Send all 32 hexadecimal digits of the UUID.'
                WHEN 'text' THEN 'Send 1 to 64 ASCII letters, digits and - _ . : @ | + ='
                ELSE 'Send an integer without leading zeros, a UUID, or 1 to 64 ASCII letters, digits and - _ . : @ | + =' END;
    END IF;
    key := coalesce(key, ('x' || left(encode(sha256(convert_to(canonical, 'UTF8')), 'hex'), 16))::bit(64)::bigint);
END
$$;

CREATE OR REPLACE FUNCTION reward_player(id text, OUT canonical text, OUT key bigint)
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text := pg_advisory_xact_lock_shared(reward_ledger_lock());
    parsed pg_catalog.record := reward_player(id, reward_player_id_type());
BEGIN
    canonical := parsed.canonical;
    key := parsed.key;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_player(player_id bigint, player_text text, id_type text) RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF (reward_player(coalesce(player_text, player_id::text), id_type)).key <> player_id THEN
        RAISE 'this process did not read player id % as the type %; upgrade it, or retry if the type has just changed',
            player_text, id_type USING ERRCODE = '23514', CONSTRAINT = 'player_id';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_player_spellings(player_key bigint) RETURNS text[]
LANGUAGE sql STABLE AS $$
    SELECT ARRAY(SELECT coalesce(player_text, player_id::text) FROM reward_claim WHERE player_id = player_key
        GROUP BY 1 ORDER BY min(claim_id))
$$;

CREATE OR REPLACE FUNCTION reward_wallet_spelling(id text) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    parsed pg_catalog.record := reward_player(id, 'uuid');
BEGIN
    IF reward_wallet() IS NULL OR EXISTS (SELECT FROM reward_claim WHERE player_id = parsed.key AND player_text = id) THEN
        RETURN id;
    END IF;
    RETURN coalesce((
        SELECT known FROM unnest(reward_player_spellings(parsed.key)) WITH ORDINALITY AS spellings (known, place)
        WHERE reward_player_canonical(known) = parsed.canonical ORDER BY known <> parsed.canonical, place LIMIT 1), id);
END
$$;

CREATE OR REPLACE FUNCTION reward_partition(player bigint) RETURNS smallint
LANGUAGE sql IMMUTABLE AS $$
    SELECT (mod((player & x'000fffffffffffff'::bigint) * 11400714819323198485, 4503599627370496)::bigint >> 48)::smallint
$$;

CREATE OR REPLACE FUNCTION ledger_check_schema(needed integer) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF (needed <= 3) IS NOT true THEN
        RAISE 'the ledger''s schema is older than this client; run reward-ledger migrate of the client''s release, or its SQL file'
            USING ERRCODE = '55000', CONSTRAINT = 'schema';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_lock_settings() RETURNS void
LANGUAGE plpgsql SET lock_timeout = '2s' AS $$
DECLARE
    owner pg_catalog.regrole := (SELECT relowner FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass);
BEGIN
    IF NOT pg_has_role(owner, 'USAGE') THEN
        RAISE 'only the owner of the ledger, role %, can change its settings', owner
            USING ERRCODE = 'insufficient_privilege', CONSTRAINT = 'settings';
    END IF;
    PERFORM pg_advisory_xact_lock(reward_ledger_lock());
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_player_id_type(id_type text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
    player text;
BEGIN
    IF (id_type IN ('auto', 'integer', 'uuid', 'text')) IS NOT true THEN
        RAISE 'the type of player id must be auto, integer, uuid or text, not %', quote_nullable(left(id_type, 80))
            USING ERRCODE = '23514';
    END IF;
    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import();
    changed := (id_type <> reward_player_id_type())::integer;
    IF changed = 0 THEN
        RETURN;
    END IF;

    -- The other types differ only in which ids they accept.
    IF 'text' IN (id_type, reward_player_id_type()) THEN
        SELECT id INTO player FROM (
            SELECT coalesce(player_text, player_id::text) FROM reward_claim
            UNION ALL
            SELECT player_text FROM reward_void) stored (id)
        WHERE reward_player_has_spellings(id) LIMIT 1;
        IF FOUND THEN
            RAISE 'the type of player id cannot change from % to %: the events of player % could be paid again under '
                'another spelling of that id', reward_player_id_type(), id_type, player
                USING ERRCODE = '55000', CONSTRAINT = 'settings';
        END IF;
    END IF;
    -- The row stays for auto too, because a running service may still assume the previous type.
    INSERT INTO reward_setting VALUES ('player_id_type', id_type) ON CONFLICT (name) DO UPDATE SET value = excluded.value;
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_name(ledger_name text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
BEGIN
    PERFORM reward_receipt_text('name', ledger_name, 1, 128), reward_lock_settings();
    INSERT INTO reward_setting AS s VALUES ('name', ledger_name)
    ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE s.value <> excluded.value;
    changed := FOUND::integer;
    -- An application may set its name at every start, also on a copy.
    PERFORM reward_record_key_origin() WHERE changed = 1;
END
$$;

CREATE OR REPLACE FUNCTION reward_fold_event(event text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    joiners    pg_catalog.text := $re$\u200C\u200D\uFE00-\uFE0F\U000E0100-\U000E01EF$re$;
    forbidden  pg_catalog.text := $re$\u0001-\u0020\u007F-\u00A0\u00AD\u034F\u061C\u115F\u1160\u1680\u17B4\u17B5\u180B-\u180F$re$
        || $re$\u2000-\u200B\u200E\u200F\u2028-\u202F\u205F-\u206F\u2800\u3000\u3164\uFEFF\uFFA0\uFFF0-\uFFFB\uFFFD$re$
        || $re$\U0001BCA0-\U0001BCA3\U0001D173-\U0001D17A\U000E0000-\U000E00FF\U000E01F0-\U000E0FFF$re$;
    -- Their normal forms were defined after Unicode 13, so they depend on the server's version.
    recent     pg_catalog.text := $re$\u0558\u058B\u058C\u209D-\u209F\uA7F1-\uA7F4\U000105C0-\U000105FF\U00010780-\U000107BF$re$
        || $re$\U00011380-\U000113CF\U00016100-\U0001613F\U00016D60-\U00016D6F\U0001B123-\U0001B126\U0001CCD6-\U0001CCF9$re$
        || $re$\U0001D6A6\U0001DF95\U0001DFCD-\U0001DFFF\U0001E030-\U0001E06F$re$;
    lookalikes pg_catalog.text := '"'
        || $json$\u2010\u2012\u2013\u2014\u2015\u2043\u2212\u02D7\u2018\u2019\u201A\u201B\u2032\u02BC\u201C\u201D\u201E$json$
        || $json$\u201F\u2236\uA789\u2044\u2215\u0391\u0410\u0392\u0412\u0421\u0395\u0415\u0397\u041D\u0399\u0406\u0408$json$
        || $json$\u039A\u041A\u039C\u041C\u039D\u039F\u041E\u03A1\u0420\u0405\u03A4\u0422\u03A7\u0425\u03A5\u0423\u0396$json$
        || $json$\u03B1\u0430\u0441\u0501\u0435\u03B9\u0456\u0458\u03BF\u043E\u03C1\u0440\u0455\u0445\u0443$json$ || '"';
BEGIN
    IF getdatabaseencoding() <> 'UTF8' OR current_setting('server_version_num')::integer < 130000 THEN
        RAISE 'the event id must have only visible ASCII characters; others need PostgreSQL 13 and the encoding UTF8, '
            'or the service''s POST /v1/claims' USING ERRCODE = '23514';
    ELSIF event ~ format('[%s]|(?:^|[ -~])[%s]', forbidden, joiners) THEN
        RAISE 'the event id must not contain whitespace, control characters or invisible characters' USING ERRCODE = '23514';
    ELSIF event ~ format('[%s]', recent) THEN
        RAISE 'the event id has a character that PostgreSQL may not normalize; use the service''s POST /v1/claims'
            USING ERRCODE = '23514';
    END IF;
    event := "normalize"(regexp_replace(event, format('[%s]', joiners), '', 'g'), 'NFKD');
    RETURN "normalize"(translate(event, lookalikes::jsonb #>> '{}',
        $ascii$--------''''''"""":://AABBCEEHHIIJKKMMNOOPPSTTXXYYZaacdeiijooppsxy$ascii$), 'NFC');
END
$$;

CREATE OR REPLACE FUNCTION reward_lower_case(folded text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF folded ~ '^[ -~]*$' THEN
        RETURN lower(folded COLLATE "C");
    END IF;
    -- Every `step`-th code point from `low` to `high` moves by `shift`.
    WITH run (low, high, step, shift) AS (VALUES
        (198, 208, 1, 32), (216, 222, 1, 32), (272, 294, 2, 1), (305, 305, 1, -200),
        (321, 321, 1, 1), (330, 358, 2, 1), (385, 385, 1, 210), (386, 388, 2, 1),
        (390, 390, 1, 206), (391, 391, 1, 1), (393, 394, 1, 205), (395, 395, 1, 1),
        (398, 398, 1, 79), (399, 399, 1, 202), (400, 400, 1, 203), (401, 401, 1, 1),
        (403, 403, 1, 205), (404, 404, 1, 207), (406, 406, 1, 211), (407, 407, 1, 209),
        (408, 408, 1, 1), (412, 412, 1, 211), (413, 413, 1, 213), (415, 415, 1, 214),
        (418, 420, 2, 1), (422, 422, 1, 218), (423, 423, 1, 1), (425, 425, 1, 218),
        (428, 428, 1, 1), (430, 430, 1, 218), (433, 434, 1, 217), (435, 437, 2, 1),
        (439, 439, 1, 219), (440, 440, 1, 1), (444, 444, 1, 1), (484, 484, 1, 1),
        (502, 502, 1, -97), (503, 503, 1, -56), (540, 540, 1, 1), (544, 544, 1, -130),
        (546, 548, 2, 1), (570, 570, 1, 10795), (571, 571, 1, 1), (573, 573, 1, -163),
        (574, 574, 1, 10792), (577, 577, 1, 1), (579, 579, 1, -195), (580, 580, 1, 69),
        (581, 581, 1, 71), (582, 590, 2, 1), (837, 837, 1, -732), (880, 886, 2, 1),
        (895, 895, 1, 116), (915, 928, 1, 32), (931, 937, 1, 32), (946, 946, 1, -848),
        (949, 949, 1, -848), (950, 950, 1, -828), (951, 951, 1, -847), (954, 956, 2, -847),
        (957, 957, 1, -847), (962, 962, 1, 1), (964, 964, 1, -848), (965, 965, 1, -844),
        (967, 967, 1, -847), (975, 975, 1, 8), (984, 1006, 2, 1), (1015, 1015, 1, 1),
        (1018, 1018, 1, 1), (1021, 1023, 1, -130), (1026, 1039, 1, 80), (1041, 1071, 1, 32),
        (1074, 1074, 1, -976), (1082, 1084, 2, -975), (1085, 1085, 1, -981), (1090, 1090, 1, -974),
        (1120, 1152, 2, 1), (1162, 1214, 2, 1), (1216, 1216, 1, 15), (1219, 1229, 2, 1),
        (1236, 1278, 2, 1), (1280, 1280, 1, -1180), (1282, 1326, 2, 1), (1329, 1366, 1, 48),
        (4256, 4293, 1, 7264), (4295, 4295, 1, 7264), (4301, 4301, 1, 7264), (5024, 5103, 1, 38864),
        (5104, 5109, 1, 8), (7296, 7296, 1, -7198), (7297, 7297, 1, -6221), (7298, 7298, 1, -7187),
        (7299, 7299, 1, -7200), (7300, 7300, 1, -7184), (7301, 7301, 1, -7185), (7302, 7302, 1, -6204),
        (7303, 7303, 1, -6180), (7304, 7304, 1, 35267), (7305, 7305, 1, 1), (7312, 7354, 1, -3008),
        (7357, 7359, 1, -3008), (7838, 7838, 1, -7615), (7930, 7934, 2, 1), (8498, 8498, 1, 28),
        (8579, 8579, 1, 1), (11264, 11311, 1, 48), (11360, 11360, 1, 1), (11362, 11362, 1, -10743),
        (11363, 11363, 1, -3814), (11364, 11364, 1, -10727), (11367, 11371, 2, 1), (11373, 11373, 1, -10780),
        (11374, 11374, 1, -10749), (11375, 11375, 1, -10783), (11376, 11376, 1, -10782), (11378, 11378, 1, 1),
        (11381, 11381, 1, 1), (11390, 11391, 1, -10815), (11392, 11490, 2, 1), (11499, 11501, 2, 1),
        (11506, 11506, 1, 1), (42560, 42604, 2, 1), (42624, 42650, 2, 1), (42786, 42798, 2, 1),
        (42802, 42862, 2, 1), (42873, 42875, 2, 1), (42877, 42877, 1, -35332), (42878, 42886, 2, 1),
        (42891, 42891, 1, 1), (42893, 42893, 1, -42280), (42896, 42898, 2, 1), (42902, 42920, 2, 1),
        (42922, 42922, 1, -42308), (42923, 42923, 1, -42319), (42924, 42924, 1, -42315), (42925, 42925, 1, -42305),
        (42926, 42926, 1, -42308), (42928, 42928, 1, -42258), (42929, 42929, 1, -42282), (42930, 42930, 1, -42261),
        (42931, 42931, 1, 928), (42932, 42946, 2, 1), (42948, 42948, 1, -48), (42949, 42949, 1, -42307),
        (42950, 42950, 1, -35384), (42951, 42953, 2, 1), (42955, 42955, 1, -42343), (42956, 42970, 2, 1),
        (42972, 42972, 1, -42561), (42997, 42997, 1, 1), (66560, 66599, 1, 40), (66736, 66771, 1, 40),
        (66928, 66938, 1, 39), (66940, 66954, 1, 39), (66956, 66962, 1, 39), (66964, 66965, 1, 39),
        (68736, 68786, 1, 64), (68944, 68965, 1, 32), (71840, 71871, 1, 32), (93760, 93791, 1, 32),
        (93856, 93880, 1, 27), (125184, 125217, 1, 34)
    )
    SELECT string_agg(chr(point + CASE WHEN point < 128 THEN 0 ELSE
        coalesce((SELECT shift FROM run WHERE point BETWEEN low AND high AND (point - low) % step = 0), 0) END), '' ORDER BY place)
    INTO folded FROM unnest(string_to_array("normalize"(folded, 'NFD'), NULL)) WITH ORDINALITY AS c (letter, place), ascii(letter) point;
    RETURN "normalize"(lower(folded COLLATE "C"), 'NFC');
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_key(player bigint, event text, event_key text) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE AS $$
DECLARE
    id pg_catalog.text;
BEGIN
    IF event_key IS NOT NULL THEN
        RETURN player::text || ' ' || event_key;
    END IF;
    id := btrim(regexp_replace(lower(event COLLATE "C"), '::+', ':', 'g'), ':');
    IF id !~ '^[a-z0-9_.-]+:player-[+-]?[0-9]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$' THEN
        RETURN player::text || ' ' || event;
    END IF;
    IF id ~ ':player-[+0-]|:v[01]' THEN
        id := regexp_replace(id, '^([^:]+:player-)(?:[+]|-(?=0+:))', E'\\1');
        id := regexp_replace(id, '^([^:]+:player--?)0+(?=[0-9])', E'\\1');
        id := regexp_replace(id, '^((?:[^:]+:){3,4}v)0+(?=[0-9]+$)', E'\\1');
        id := regexp_replace(id, '^((?:[^:]+:){2,3}[^:]+):v[01]$', E'\\1');
    END IF;
    RETURN player::text || ' ' || id;
END
$$;

CREATE OR REPLACE FUNCTION reward_event_structured(event text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    part  pg_catalog.text := '(?:[a-z0-9_.-]|[^ -~])+';
    parts pg_catalog.text[];
BEGIN
    IF event !~ ':[^:]{6}-[+-]?[0-9]+:' THEN
        RETURN NULL;
    END IF;
    parts := regexp_match(btrim(regexp_replace(reward_lower_case(event), '::+', ':', 'g'), ':'),
        format('^(%1$s):player-([+-]?[0-9]+):(%1$s(?::(?!v[0-9]+(?::|$))%1$s)?)(?::v([0-9]+))?$', part));
    RETURN parts[1] || ':player-' || parts[2]::numeric::text || ':' || parts[3]
        || CASE WHEN parts[4]::numeric > 1 THEN ':v' || parts[4]::numeric::text ELSE '' END;
END
$$;

CREATE OR REPLACE FUNCTION reward_event_respelled(event text, player text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    unpadded pg_catalog.text := CASE WHEN length(ltrim(player, '0')) BETWEEN 8 AND length(player) - 1 THEN ltrim(player, '0') END;
    form     pg_catalog.text;
    done     pg_catalog.text;
    place    integer;
BEGIN
    FOREACH form IN ARRAY CASE
        WHEN player ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'
            THEN ARRAY[replace(player, '-', ''), '{' || player || '}', 'urn:uuid:' || player, player]
        WHEN player ~ '^[0-9a-f]{16,}$' THEN array_remove(ARRAY[player, unpadded], NULL)
        ELSE '{}' END
    LOOP
        done := '';
        LOOP
            place := strpos(reverse(lower(event COLLATE "C")), reverse(form));
            EXIT WHEN place = 0;
            done := right(event, place - 1) || done;
            place := length(event) - place - length(form) + 1;
            -- After a letter or a digit, an unpadded id cannot be told from the end of a longer one.
            done := CASE WHEN form = unpadded AND left(event, place) ~ '[A-Za-z0-9]$'
                THEN substr(event, place + 1, length(form)) ELSE player END || done;
            event := left(event, place);
        END LOOP;
        event := event || done;
    END LOOP;
    RETURN event;
END
$$;

CREATE OR REPLACE FUNCTION reward_event_parse(event text, player text, allow_random_look boolean) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    is_text   boolean := reward_bigint(player)::text IS DISTINCT FROM player;
    digits    pg_catalog.text := CASE WHEN split_part(event, ':', 2) LIKE 'player-%' THEN substr(split_part(event, ':', 2), 8) END;
    folded    pg_catalog.text;
    respelled pg_catalog.text;
    head      pg_catalog.text;
    own       pg_catalog.text;
    canonical pg_catalog.text;
    named     pg_catalog.text;
    masked    pg_catalog.text;
    problem   pg_catalog.text;
BEGIN
    IF event IS NULL OR octet_length(event) NOT BETWEEN 1 AND 256 THEN
        RAISE 'the event id must be 1 to 256 bytes long' USING ERRCODE = '23514';
    END IF;
    folded := CASE WHEN event ~ '^[!-~]+$' THEN event ELSE reward_fold_event(event) END;
    respelled := CASE WHEN is_text THEN reward_event_respelled(folded, player) ELSE folded END;
    IF is_text THEN
        head := substring(respelled FROM '^:*[^:]+:+[^:].{6}');
        IF right(head, 7) ~ '^[ -~]+$' AND starts_with(respelled, head || player || ':') THEN
            own := reward_event_structured(head || '0' || substr(respelled, length(head || player) + 1));
        END IF;
    END IF;
    IF own IS NOT NULL THEN
        canonical := overlay(own PLACING player FROM strpos(own, ':') + 8 FOR 1);
    ELSE
        canonical := reward_event_structured(respelled);
        named := reward_bigint(substr(split_part(canonical, ':', 2), 8))::text;
        canonical := coalesce(canonical, respelled);
        IF named IS NULL AND is_text THEN
            named := substring(canonical FROM '^[^:]*:player-([0-9A-Fa-f-]+)(?::|$)');
            named := CASE WHEN length(replace(named, '-', '')) >= 16 AND named <> player THEN reward_player_parse(named) END;
        END IF;
    END IF;
    masked := CASE WHEN length(player) < 8 THEN folded ELSE replace(respelled, player, ':') END;

    IF named <> player THEN
        problem := format('names player %s, but the claim is for player %s', named, player);
    ELSIF reward_bigint(digits)::text <> digits AND digits <> player AND digits !~ '^[0-9]{16,}$' THEN
        problem := 'must name its player without a plus sign or leading zeros';
    ELSIF reward_bigint(digits) IS NOT NULL AND event ~ '^([^:]*:){3,}v[0-9]+$'
        AND (event ~ ':v(0[0-9]*|1)$' OR substring(event FROM '[0-9]+$')::numeric > 4294967295) THEN
        problem := 'must omit version 1, and write any other from v2 to v4294967295 without leading zeros';
    ELSIF octet_length(canonical) > 256 THEN
        problem := 'is longer than 256 bytes in its canonical spelling';
    ELSIF allow_random_look IS NOT true AND masked ~ '[0-9A-Za-z]{12}' THEN
        SELECT 'looks random, and a retry with a new id would be paid again; build it from what the reward is, '
            'or pass allow_random_look => true' INTO problem
        WHERE masked ~ '[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}' OR EXISTS (
            SELECT FROM unnest(ARRAY['[0-9A-Fa-f]{16,}', '[0-9A-Za-z]{20,}']) pattern, regexp_matches(masked, pattern, 'g') run
            WHERE run[1] ~ '[0-9]' AND run[1] ~ '[A-Za-z]');
    END IF;
    IF problem IS NOT NULL THEN
        RAISE 'the event id % %', event, problem USING ERRCODE = '23514';
    END IF;
    RETURN canonical;
END
$$;

CREATE OR REPLACE FUNCTION reward_event_key(event text, player text, allow_random_look boolean) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    rest pg_catalog.text := replace(event, ':player-' || player || ':', ':');
BEGIN
    IF octet_length(event) <= 256 AND rest ~ '^[a-z0-9_.-]+(?::[a-z0-9_.-]+)*(?:#[0-9]+)?$' AND rest NOT LIKE '%player-%'
        AND rest !~ ':v[0-9]|[a-z0-9]{12}' AND player !~ '^0[0-9a-f]*$|:' THEN
        RETURN event;
    END IF;
    RETURN reward_event_parse(event, player, allow_random_look);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_complete(what text, id text, may_be_random boolean, player text) RETURNS void
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    -- Most ids have none of the parts that the slower patterns below look for.
    IF ':' || id || ':' NOT LIKE ALL (
        ARRAY['%undefined%', '%NaN%', '%NULL%', '%None%', '%null%', '%<nil>%', '%-:%', E'%\\_:%', '%/:%', '%#:%', '%::%']
    ) THEN
        RETURN;
    END IF;
    IF id ~ '^:|:$|(?:^|[^A-Za-z])undefined(?:[^A-Za-z]|$)|(?:^|[^A-Za-z0-9])(?:NaN|null|NULL|None|<nil>)(?::|$)'
        OR (may_be_random IS NOT true AND replace(id, player, '0') ~ '[-_/#](?::|$)|(?:^|[^A-Za-z])(?:NaN|null)[^A-Za-z]+(?:[0-9]|$)') THEN
        RAISE 'the % % seems to be built from a missing value; check the variables in it', what, quote_literal(left(id, 256))
            USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_bundle_place(place integer, size integer) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN size > 1 THEN 256 * place + size END $$;

CREATE OR REPLACE FUNCTION reward_bundle_size(bundle integer) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(bundle % 256, 1) $$;

CREATE OR REPLACE FUNCTION reward_is_later_item(bundle integer) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(bundle / 256, 1) > 1 $$;

CREATE OR REPLACE FUNCTION reward_item_event(event text, place integer) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE place WHEN 1 THEN event ELSE event || '#' || place::text END $$;

CREATE OR REPLACE FUNCTION reward_bundle_event(event text, bundle integer) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN reward_is_later_item(bundle) THEN regexp_replace(event, '#[^#]*$', '') ELSE event END
$$;

CREATE OR REPLACE FUNCTION reward_cost_prefix() RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT E'cost\t' $$;

CREATE OR REPLACE FUNCTION reward_is_cost(item text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT starts_with(item, reward_cost_prefix()) $$;

CREATE OR REPLACE FUNCTION reward_item_name(item text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT replace(item, reward_cost_prefix(), '') $$;

CREATE OR REPLACE FUNCTION reward_wallet_amount(item text, amount bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN reward_is_cost(item) THEN -amount ELSE amount END $$;

CREATE OR REPLACE FUNCTION reward_spend_field(is_cost boolean) RETURNS bytea
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN is_cost THEN decode('06000101', 'hex') ELSE decode('06000102', 'hex') END $$;

CREATE OR REPLACE FUNCTION reward_spend_claim(r reward_request, is_cost boolean) RETURNS reward_request
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    r.receipt := set_byte(r.receipt, 0, 2) || reward_spend_field(is_cost);
    IF is_cost THEN
        r.item := reward_cost_prefix() || r.item;
    END IF;
    RETURN r;
END
$$;

CREATE OR REPLACE FUNCTION reward_cost_problem(balance bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN balance < 0 THEN 'the balance would be ' || balance::text END $$;

CREATE OR REPLACE FUNCTION reward_check_spends(wallet text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (wallet = reward_wallet_setting('wallet_spends')) IS NOT true THEN
        RAISE 'a spend and its void need a wallet function that subtracts a cost in full, even below zero; '
            'register it with ledger_set_wallet(%, spends => true)%', coalesce(quote_literal(wallet), 'its name'),
            CASE WHEN wallet IS NULL THEN ', or let the ledger keep the balances: ' || reward_keep_remedy() ELSE '' END
            USING ERRCODE = '55000', CONSTRAINT = 'spends';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_spend_reversed(claim reward_claim) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    event pg_catalog.text := reward_bundle_event(claim.reward_event_id, (reward_receipt_extras(claim.receipt)).bundle);
BEGIN
    PERFORM FROM reward_claim_of(claim.player_id, event) head, unnest(reward_claims_of_bundle(head.claim_id)) id
    WHERE (SELECT true FROM reward_reversal WHERE claim_id = id) IS NULL;
    IF FOUND THEN
        RAISE 'the cost and items of a spend are only reversed together; void the event %', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_receipt_text(what text, value text, min_bytes integer, max_bytes integer) RETURNS bytea
LANGUAGE plpgsql STABLE AS $$
DECLARE
    bytes pg_catalog.bytea := convert_to(value, 'UTF8');
BEGIN
    IF bytes IS NULL OR length(bytes) NOT BETWEEN min_bytes AND max_bytes THEN
        RAISE 'the % must be % to % bytes long', what, min_bytes, max_bytes USING ERRCODE = '23514';
    END IF;
    IF what <> 'resource' AND value !~ '^[ -~]*$' THEN
        IF encode(bytes, 'hex') ~ '^(..)*([01].|7f|c2[89].)' THEN
            RAISE 'the % must not contain control characters', what USING ERRCODE = '23514';
        END IF;
    END IF;
    RETURN int2send(length(bytes)::smallint) || bytes;
END
$$;

CREATE OR REPLACE FUNCTION reward_receipt_kind(receipt bytea) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT CASE substr(receipt, length(receipt) - 3)
        WHEN decode('06000101', 'hex') THEN 'spend'
        WHEN decode('06000102', 'hex') THEN 'spend'
        WHEN decode('06000103', 'hex') THEN 'partial_refund'
        ELSE 'grant' END
$$;

CREATE OR REPLACE FUNCTION reward_is_of_spend(receipt bytea) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT reward_receipt_kind(receipt) = 'spend' $$;

CREATE OR REPLACE FUNCTION reward_receipt_extras(receipt bytea, OUT source_key text, OUT source_once boolean, OUT bundle integer)
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    place integer := 41;
    -- The four texts before the first tag count as the values of tag 0.
    tag   integer := 0;
    value pg_catalog.bytea;
BEGIN
    source_once := false;
    WHILE substr(receipt, 1, 1) = decode('02', 'hex') LOOP
        FOR unused IN 1 .. CASE tag WHEN 0 THEN 4 WHEN 4 THEN 2 WHEN 5 THEN 0 ELSE 1 END LOOP
            EXIT WHEN place + 2 > length(receipt);
            value := substr(receipt, place + 3, get_byte(receipt, place) * 256 + get_byte(receipt, place + 1));
            place := place + 2 + length(value);
        END LOOP;
        IF tag = 2 THEN
            source_key := replace(encode(value, 'escape'), E'\\\\', E'\\');
        ELSIF tag = 3 AND length(value) = 2 THEN
            bundle := get_byte(value, 0) * 256 + get_byte(value, 1);
        ELSIF tag = 5 THEN
            source_once := true;
        END IF;
        EXIT WHEN place >= length(receipt);
        tag := get_byte(receipt, place);
        place := place + 1;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_receipt_metadata(receipt bytea, OUT metadata jsonb)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    place  integer := 41;
    tag    integer := 0;
    fields pg_catalog.bytea[];
BEGIN
    metadata := '{}';
    LOOP
        FOR field IN 1 .. CASE tag WHEN 0 THEN 4 WHEN 4 THEN 2 WHEN 5 THEN 0 ELSE 1 END LOOP
            fields[field] := substr(receipt, place + 3, get_byte(receipt, place) * 256 + get_byte(receipt, place + 1));
            place := place + 2 + length(fields[field]);
        END LOOP;
        IF tag = 4 THEN
            metadata := metadata || jsonb_build_object(convert_from(fields[1], 'UTF8'), convert_from(fields[2], 'UTF8'));
        END IF;
        EXIT WHEN place >= length(receipt);
        tag := get_byte(receipt, place);
        place := place + 1;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_metadata_fields(metadata jsonb, OUT tagged bytea)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    entries integer;
BEGIN
    IF jsonb_typeof(metadata) <> 'object' OR metadata @? 'strict $.* ? (@.type() != "string")' THEN
        RAISE 'metadata must be a JSON object whose values are strings' USING ERRCODE = '23514';
    END IF;
    SELECT count(*), coalesce(string_agg(
        decode('04', 'hex') || reward_receipt_text('metadata key', key, 1, 1024) || reward_receipt_text('metadata value', value, 0, 1024),
        '' ORDER BY convert_to(key, 'UTF8')), '')
    INTO entries, tagged FROM jsonb_each_text(metadata);
    -- Each entry has a tag and two lengths.
    IF entries > 16 OR length(tagged) - 5 * entries > 1024 THEN
        RAISE 'metadata must have at most 16 entries and 1024 bytes' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_receipt_id(receipt bytea) RETURNS bigint
LANGUAGE sql STABLE AS $$ SELECT ('x' || encode(substr(receipt, 2, 8), 'hex'))::bit(64)::bigint $$;

CREATE OR REPLACE FUNCTION reward_receipt_with_attempt(draft bytea, resource bytea, event text, item text, attempt text) RETURNS bytea
LANGUAGE sql STABLE AS $$
    SELECT overlay(draft PLACING int2send(length(attempt)::smallint) || convert_to(attempt, 'UTF8')
        FROM 48 + coalesce(length(resource), 0) + length(convert_to(event || reward_item_name(item), 'UTF8')) FOR 2)
$$;

CREATE OR REPLACE FUNCTION reward_receipt_draft(r reward_request, resource text, metadata jsonb) RETURNS bytea
LANGUAGE plpgsql STABLE AS $$
DECLARE
    tagged pg_catalog.bytea := '';
BEGIN
    IF r.player_text IS NOT NULL THEN
        tagged := decode('01', 'hex') || reward_receipt_text('player id', r.player_text, 1, 64);
    END IF;
    IF r.source_key IS NOT NULL THEN
        tagged := tagged || decode('02', 'hex') || reward_receipt_text('source key', r.source_key, 1, 512);
    END IF;
    IF r.bundle IS NOT NULL THEN
        tagged := tagged || decode('030002', 'hex') || int2send(r.bundle::smallint);
    END IF;
    IF metadata IS NOT NULL THEN
        tagged := tagged || reward_metadata_fields(metadata);
    END IF;
    IF r.source_once THEN
        tagged := tagged || decode('05', 'hex');
    END IF;
    RETURN decode(CASE tagged WHEN '' THEN '01' ELSE '02' END, 'hex')
        || int8send(0) || int8send(r.at_ms) || int8send(r.player_id) || int8send(r.amount) || int8send(r.token)
        || CASE r.token WHEN 0 THEN decode('0000', 'hex') ELSE reward_receipt_text('resource', resource, 1, 1024) END
        || reward_receipt_text('event id', r.event COLLATE "default", 1, 256) || reward_receipt_text('item', r.item, 0, 128)
        || CASE WHEN r.attempt IS NULL THEN decode('0000', 'hex')
            ELSE reward_receipt_text('attempt id', r.attempt COLLATE "default", 1, 128) END
        || tagged;
END
$$;

CREATE OR REPLACE FUNCTION reward_part_field() RETURNS bytea
LANGUAGE sql IMMUTABLE AS $$ SELECT decode('06000103', 'hex') $$;

CREATE OR REPLACE FUNCTION reward_is_part(receipt bytea) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT reward_receipt_kind(receipt) = 'partial_refund' $$;

CREATE OR REPLACE FUNCTION reward_may_have_parts(receipt bytea) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT get_byte(receipt, length(receipt) - 1) = 5 $$;

CREATE OR REPLACE FUNCTION reward_part_prefix(purchase bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'refund ' || purchase::text || ' ' $$;

CREATE OR REPLACE FUNCTION reward_parts_of(player bigint, purchase bigint) RETURNS TABLE (claim_id bigint, amount bigint)
LANGUAGE sql STABLE AS $$
    SELECT claim_id, amount FROM reward_claim
    WHERE player_id = player AND reward_event_id > reward_part_prefix(purchase) AND reward_event_id < reward_part_prefix(purchase) || ':'
        AND reward_is_part(receipt)
    ORDER BY length(reward_event_id), reward_event_id
$$;

CREATE OR REPLACE FUNCTION reward_parts_sum(player bigint, purchase bigint, receipt bytea) RETURNS bigint
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT reward_may_have_parts(receipt) THEN
        RETURN 0;
    END IF;
    RETURN (SELECT coalesce(sum(amount), 0) FROM reward_parts_of(player, purchase));
END
$$;

CREATE OR REPLACE FUNCTION reward_part_ids(claims bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN ARRAY(
        SELECT p.claim_id FROM reward_claim c, reward_parts_of(c.player_id, c.claim_id) p
        WHERE c.claim_id = ANY (claims) AND reward_may_have_parts(c.receipt));
END
$$;

CREATE OR REPLACE FUNCTION reward_refunded(claims bigint[]) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (
        SELECT jsonb_object_agg(c.item, taken::text)
        FROM reward_claim c, reward_parts_sum(c.player_id, c.claim_id, c.receipt) taken
        WHERE c.claim_id = ANY (claims) AND taken > 0 AND (SELECT true FROM reward_reversal v WHERE v.claim_id = c.claim_id) IS NULL);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_takes_parts(wallet text, event text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (wallet = reward_wallet_setting('wallet_spends')) IS NOT true THEN
        RAISE 'the event % was refunded in part, so taking it back needs kept balances, or a wallet function that is registered '
            'with spends => true', event USING ERRCODE = '55000', CONSTRAINT = 'spends';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_parts_to_return(player bigint, purchase bigint, event text, OUT parts bigint[])
LANGUAGE plpgsql AS $$
BEGIN
    parts := ARRAY(SELECT claim_id FROM reward_parts_of(player, purchase));
    IF parts = '{}' THEN
        RETURN;
    END IF;
    PERFORM reward_check_takes_parts(reward_wallet(), event);
    IF reward_outbox_state(purchase) <> 'delivered' THEN
        RAISE 'the event % was refunded in part, but its grant is not delivered; resolve the grant first', event USING ERRCODE = 'FN008';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_refund(wallet text, id bigint, claim reward_claim) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_is_of_spend(claim.receipt) THEN
        PERFORM reward_check_spends(wallet), reward_check_spend_reversed(claim);
    ELSIF NOT reward_is_part(claim.receipt) THEN
        PERFORM reward_check_takes_parts(wallet, claim.reward_event_id) WHERE reward_part_ids(ARRAY[claim.claim_id]) <> '{}';
    ELSIF id <> claim.claim_id THEN
        RAISE 'a partial refund is reversed only with its purchase; void the source key'
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSE
        PERFORM reward_check_takes_parts(wallet, reward_receipt_metadata(claim.receipt) ->> 'event');
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_token(resource text, token bigint, seen bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF token IS NULL OR token < 1 THEN
        RAISE 'fencing token must be 1 or more, not %', token USING ERRCODE = 'FN002';
    ELSIF seen > token THEN
        RAISE 'stale fencing token % for %: % was seen; the lease has had a newer holder, so acquire it again', token, resource, seen
            USING ERRCODE = 'FN001', HINT = 'Roll back, and do not retry under this lease.';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_fence_raise(resource bytea, token bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
    -- An upsert would leave its lock on the new row version. Locking that again after a savepoint creates a MultiXact.
    UPDATE resource_fence SET token = $2 WHERE resource = $1 AND token < $2;
    IF FOUND THEN
        RETURN $2;
    END IF;
    INSERT INTO resource_fence AS f (resource, token) VALUES ($1, $2)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    IF FOUND THEN
        RETURN $2;
    END IF;
    RETURN (SELECT f.token FROM resource_fence f WHERE f.resource = $1);
END
$$;

CREATE OR REPLACE FUNCTION reward_lock_named_player(resource text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text;
    place   integer := strpos(':' || translate(resource, '-_/.', '::::'), ':player:');
    player  bigint;
    -- In ledger_take_over, when the wait ends, and how long it lasts at least.
    wait_ms bigint[] := nullif(current_setting('reward.player_wait_ms', true), '');
BEGIN
    IF place = 0 THEN
        RETURN;
    END IF;
    BEGIN
        player := (reward_player(substr(resource, place + 7), reward_player_id_type())).key;
    EXCEPTION WHEN check_violation THEN
        RETURN;
    END;
    -- The short waits of ledger_take_over are for the fence. No takeover can free a player who is locked under another lease.
    IF wait_ms IS NOT NULL THEN
        unused := reward_set_lock_timeout(greatest(wait_ms[1] - reward_now_ms(), wait_ms[2]) * interval '1 millisecond');
    END IF;
    unused := reward_lock_subject(player::text);
END
$$;

CREATE OR REPLACE FUNCTION ledger_lock_player(player text, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(player_key), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    unused := reward_begin(true);
    player_key := (reward_player(player::text)).key;
    unused := reward_lock_subject(player_key::text);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_lock_player(player bigint, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(player_key), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    unused := reward_begin(true);
    player_key := (reward_player(player::text)).key;
    unused := reward_lock_subject(player_key::text);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_lock_player(player uuid, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(player_key), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    unused := reward_begin(true);
    player_key := (reward_player(player::text)).key;
    unused := reward_lock_subject(player_key::text);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_lock_player(player text, source_key text, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(player_key), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    player_key := ledger_lock_player(player);
    unused := reward_lock_subject(source_key);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_lock_player(player bigint, source_key text, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(player_key), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    player_key := ledger_lock_player(player);
    unused := reward_lock_subject(source_key);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_lock_player(player uuid, source_key text, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(player_key), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    player_key := ledger_lock_player(player);
    unused := reward_lock_subject(source_key);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_fence_enter(resource text, token bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text := reward_check_token(resource, token, NULL);
    name    pg_catalog.bytea := substr(reward_receipt_text('resource', resource, 1, 1024), 3);
    highest bigint;
BEGIN
    unused := reward_begin(true);
    unused := reward_check_import();
    highest := reward_fence_raise(name, token);
    IF highest = token THEN
        unused := reward_lock_named_player(resource);
    END IF;
    RETURN highest;
END
$$;

CREATE OR REPLACE FUNCTION ledger_fence(resource text, token bigint, OUT highest ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(highest), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    highest := reward_fence_enter(resource, token);
    unused := reward_check_token(resource, token, highest);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_mark_hash(resource text) RETURNS bigint
LANGUAGE sql STABLE AS $$
    SELECT ('x' || encode(sha256(int8send(reward_ledger_lock()) || convert_to(resource, 'UTF8')), 'hex'))::bit(64)::bigint
$$;

CREATE OR REPLACE FUNCTION reward_takeovers() RETURNS integer
LANGUAGE sql AS $$ SELECT coalesce(nullif(current_setting('reward.takeovers', true), '')::integer, 0) $$;

CREATE OR REPLACE FUNCTION reward_marked_transactions(hash bigint) RETURNS TABLE (pid integer, lowest bigint, highest bigint)
LANGUAGE sql AS $$
    WITH half AS MATERIALIZED (
        SELECT l.pid, l.virtualtransaction, l.classid::bigint AS hash_half, l.objid::bigint AS token_half FROM pg_locks l
        WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.mode = 'ShareLock' AND l.pid <> pg_backend_pid()
            AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    )
    SELECT pid, min(high.token_half << 32 | low.token_half), max(high.token_half << 32 | low.token_half)
    FROM half high JOIN half low USING (pid, virtualtransaction)
    WHERE high.hash_half = (hash >> 32) & 4294967295 AND low.hash_half = hash & 4294967295
    GROUP BY pid
$$;

CREATE OR REPLACE FUNCTION reward_end_earlier_holders(resource text, token bigint, hash bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    other pg_catalog.record;
BEGIN
    FOR other IN SELECT * FROM reward_marked_transactions(hash) ORDER BY lowest DESC LOOP
        PERFORM reward_check_token(resource, token, other.lowest);
        CONTINUE WHEN other.highest >= token;
        BEGIN
            -- Ending one session can let the next one finish, so its mark is read again.
            PERFORM pg_terminate_backend(pid) FROM reward_marked_transactions(hash) WHERE pid = other.pid AND highest < token;
        EXCEPTION WHEN insufficient_privilege THEN
            RAISE 'process % holds the fence of % under the stale token %, and role % may not end it; '
                'run all workers as one role that is not a superuser, or run: GRANT pg_signal_backend TO %;',
                other.pid, resource, other.highest, current_user, quote_ident(current_user)
                USING ERRCODE = 'FN007', DETAIL = SQLERRM;
        END;
        PERFORM set_config('reward.takeovers', (reward_takeovers() + 1)::text, true);
        RAISE LOG 'token % took over % from token % in process %', token, quote_literal(resource), other.highest, other.pid;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_take_over(resource text, token bigint, wait interval, allow_stale boolean, OUT highest bigint)
LANGUAGE plpgsql SET lock_timeout = '500ms' AS $$
DECLARE
    unused pg_catalog.text;
    began  pg_catalog.timestamptz := clock_timestamp();
    hash   bigint := reward_mark_hash(resource);
    waited boolean := false;
BEGIN
    unused := pg_advisory_xact_lock_shared((hash >> 32)::integer, (token >> 32)::integer);
    unused := pg_advisory_xact_lock_shared(hash::bit(32)::integer, token::bit(32)::integer);
    LOOP
        BEGIN
            IF waited THEN
                PERFORM reward_end_earlier_holders(resource, token, hash);
                PERFORM reward_set_lock_timeout(greatest(least(began + wait - clock_timestamp(), reward_deadlock_wait()), '500 ms'));
            END IF;
            highest := ledger_fence(resource, token);
            RETURN;
        EXCEPTION
            WHEN SQLSTATE 'FN001' THEN
                IF allow_stale THEN
                    RETURN;
                END IF;
                RAISE;
            WHEN lock_not_available THEN
                EXIT WHEN waited AND (clock_timestamp() < began + wait) IS NOT true;
                waited := true;
        END;
    END LOOP;
    RAISE 'the fence of % is still locked: by a transaction with the same token, one that did not call ledger_take_over, '
        'one that locked its player, or a migration; retry, or end that transaction', resource USING ERRCODE = 'FN007';
END
$$;

CREATE OR REPLACE FUNCTION ledger_take_over(resource text, token bigint, wait interval DEFAULT '5 seconds',
    allow_stale boolean DEFAULT false, OUT highest ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused      text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(highest), 0)).schema || ', pg_temp', true);
    lock_wait   interval := coalesce(nullif(current_setting('lock_timeout'), '0')::interval, reward_default_lock_wait());
    player_wait interval;
BEGIN
    -- The end of a longer wait might not fit a timestamp.
    wait := least(greatest(wait, '0'), '100 years');
    -- By default, a player is awaited as in every other function. Released clients pass the default explicitly.
    player_wait := CASE wait WHEN '5 seconds' THEN lock_wait ELSE wait END;
    -- For reward_lock_named_player.
    unused := set_config('reward.player_wait_ms', ARRAY[reward_now_ms() + 1000 * date_part('epoch', player_wait),
        least(500, 1000 * date_part('epoch', lock_wait))]::bigint[]::text, true);
    highest := reward_take_over(resource, token, wait, allow_stale);
    unused := set_config('reward.player_wait_ms', '', true);
END
$$;

CREATE OR REPLACE FUNCTION reward_conflict_fields() RETURNS text[]
LANGUAGE sql IMMUTABLE AS $$ SELECT '{resource,player_id,reward_event_id,item,amount,source_key,items}'::text[] $$;

CREATE OR REPLACE FUNCTION reward_conflict_in(field text, differs boolean DEFAULT true) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT differs::integer << (array_position(reward_conflict_fields(), field) - 1) $$;

CREATE OR REPLACE FUNCTION reward_claim_of(player bigint, event text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM (
        SELECT * FROM reward_claim WHERE (player_id, reward_event_id) >= (player, event) AND player_id <= player
        ORDER BY player_id, reward_event_id LIMIT 1) c
    WHERE reward_event_id = event
$$;

CREATE OR REPLACE FUNCTION reward_claim_exists(player bigint, event text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true FROM (
        SELECT reward_event_id FROM reward_claim WHERE (player_id, reward_event_id) >= (player, event) AND player_id <= player
        ORDER BY player_id, reward_event_id LIMIT 1) c
    WHERE reward_event_id = event
$$;

CREATE OR REPLACE FUNCTION reward_claim_first(player bigint, canonical text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate LIMIT 1
$$;

CREATE OR REPLACE FUNCTION reward_event_is_known(player bigint, canonical text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate
    UNION ALL
    SELECT true FROM reward_void WHERE player_id = player AND event_key = canonical
$$;

CREATE OR REPLACE FUNCTION reward_claim_is_new(player bigint, event text, canonical text, attempt text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true WHERE coalesce(
        (SELECT true FROM claim_attempt WHERE attempt_id = attempt),
        (SELECT true FROM reward_claim_exists(player, event)),
        (SELECT true FROM reward_event_is_known(player, canonical) LIMIT 1)) IS NULL
$$;

CREATE OR REPLACE FUNCTION reward_claim_decide(r reward_request, OUT d reward_decision)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    player   pg_catalog.text := coalesce(r.player_text, r.player_id::text);
    granted  pg_catalog.record;
    redeemed pg_catalog.record;
    extras   pg_catalog.record;
    bound    pg_catalog.record;
    answer   pg_catalog.record;
    holder   pg_catalog.text;
    -- The fields in which the claim contradicts the extras of the grant.
    contradicted smallint := 0;
BEGIN
    SELECT c.claim_id, coalesce(c.player_text, c.player_id::text) AS player, c.item, c.amount, c.receipt INTO granted
    FROM reward_claim_of(r.player_id, r.event) c;
    IF FOUND THEN
        d.receipt := granted.receipt;
        extras := reward_receipt_extras(granted.receipt);
        contradicted := reward_conflict_in('source_key', r.source_key IS NOT NULL AND r.source_key IS DISTINCT FROM extras.source_key)
            | reward_conflict_in('items', r.bundle IS DISTINCT FROM extras.bundle);
        SELECT v.reversal_id, v.at_ms, v.reason INTO d.reversal_id, d.at_ms, d.reason
        FROM reward_reversal v WHERE v.claim_id = granted.claim_id;
    ELSE
        SELECT c.reward_event_id INTO d.earlier FROM reward_claim_first(r.player_id, r.event_key) c;
        -- A void of pack#2 concerns another purchase, not the second item of the bundle pack.
        SELECT v.player_text, v.reward_event_id, v.at_ms, v.reason INTO d.void_player, d.void_event, d.at_ms, d.reason
        FROM reward_void v WHERE v.player_id = r.player_id AND v.event_key = r.event_key AND NOT reward_is_later_item(r.bundle);
        IF NOT FOUND AND r.source_key IS NOT NULL THEN
            SELECT player, r.event, v.at_ms, v.reason INTO d.void_player, d.void_event, d.at_ms, d.reason
            FROM reward_void v WHERE v.player_id = 0 AND v.event_key = 'source_key ' || r.source_key;
        END IF;
    END IF;

    -- Two players whose ids have the same hash cannot both use one event id.
    holder := coalesce(granted.player, d.void_player, player);
    IF holder <> player AND reward_player_canonical(holder) <> reward_player_canonical(player) THEN
        d.outcome := 'conflict';
        d.fields := reward_conflict_in('player_id');
        RETURN;
    END IF;

    SELECT * INTO bound FROM claim_attempt a WHERE a.attempt_id = r.attempt;
    d.binds := NOT FOUND;
    IF FOUND THEN
        SELECT * INTO answer FROM claim_answer w WHERE w.attempt_id = r.attempt AND w.fence_token = r.token
            AND bound.player_id = r.player_id AND bound.reward_event_id = r.event;
        IF (answer.outcome = 'accepted' OR answer.receipt_shown) AND d.receipt IS NULL THEN
            RAISE 'attempt % refers to a missing claim', r.attempt USING ERRCODE = 'XX001';
        END IF;
        d.fields := reward_conflict_in('resource', bound.resource IS DISTINCT FROM r.resource)
            | reward_conflict_in('player_id', bound.player_id <> r.player_id)
            | reward_conflict_in('reward_event_id', bound.reward_event_id <> r.event)
            | reward_conflict_in('item', bound.item <> r.item)
            | reward_conflict_in('amount', bound.amount <> r.amount)
            | CASE answer.outcome WHEN 'accepted' THEN contradicted ELSE 0 END;
        IF d.fields <> 0 THEN
            d.outcome := 'attempt';
            d.bound_event := CASE bound.player_id WHEN r.player_id THEN bound.reward_event_id END;
            RETURN;
        ELSIF answer.outcome IS NOT NULL THEN
            d.outcome := replace(answer.outcome, 'accepted', 'replayed');
            d.fields := answer.fields;
            d.seen := answer.seen;
            d.receipt := CASE WHEN answer.receipt_shown IS NOT false THEN d.receipt END;
            RETURN;
        END IF;
    END IF;

    SELECT f.token INTO d.seen FROM resource_fence f WHERE f.resource = r.resource AND f.token > r.token;
    IF d.seen IS NOT NULL THEN
        d.outcome := 'stale';
        d.answers := true;
        RETURN;
    END IF;

    d.raises := true;
    IF granted.claim_id IS NOT NULL THEN
        d.fields := nullif(contradicted
            | reward_conflict_in('item', granted.item <> r.item)
            | reward_conflict_in('amount', granted.amount <> r.amount), 0);
        d.outcome := CASE WHEN d.fields IS NULL THEN 'replayed' ELSE 'conflict' END;
        d.answers := true;
        RETURN;
    ELSIF d.earlier IS NOT NULL THEN
        d.outcome := 'spelling';
        RETURN;
    ELSIF d.void_event IS NOT NULL THEN
        d.outcome := 'voided';
        RETURN;
    END IF;

    -- A source key pays one player. If this claim or the first grant has source_once, it also pays one event or bundle.
    IF r.source_key IS NOT NULL THEN
        SELECT coalesce(c.player_text, c.player_id::text) AS player, c.player_id, c.reward_event_id, c.receipt INTO redeemed
        FROM reward_claim c WHERE c.redeemed_source = r.source_key;
        d.redeems := NOT FOUND;
        d.fields := CASE
            WHEN d.redeems THEN NULL
            WHEN redeemed.player_id <> r.player_id OR reward_player_canonical(redeemed.player) <> reward_player_canonical(player)
                THEN reward_conflict_in('player_id')
            WHEN (r.source_once OR (reward_receipt_extras(redeemed.receipt)).source_once)
                AND redeemed.reward_event_id <> reward_bundle_event(r.event, r.bundle)
                THEN reward_conflict_in('reward_event_id') END;
        IF d.fields IS NOT NULL THEN
            d.outcome := 'source';
            RETURN;
        END IF;
    END IF;
    d.outcome := 'applied';
    d.answers := true;
END
$$;

CREATE OR REPLACE FUNCTION reward_forget_refusals(before_ms bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    attempts pg_catalog.text[] := ARRAY(SELECT attempt_id FROM claim_attempt WHERE attempt_id = ANY (ARRAY(
        SELECT attempt_id FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < before_ms ORDER BY at_ms LIMIT 1024))
        FOR UPDATE SKIP LOCKED);
BEGIN
    DELETE FROM claim_answer WHERE attempt_id = ANY (attempts) AND outcome <> 'accepted' AND at_ms < before_ms;
    DELETE FROM claim_attempt a WHERE attempt_id = ANY (attempts)
        AND (SELECT true FROM claim_answer w WHERE w.attempt_id = a.attempt_id LIMIT 1) IS NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_answer(d reward_decision)
RETURNS TABLE (outcome text, seen bigint, receipt_shown boolean, fields smallint)
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN d.outcome IN ('applied', 'replayed') THEN 'accepted' ELSE d.outcome END, d.seen,
        CASE d.outcome WHEN 'stale' THEN d.receipt IS NOT NULL END, CASE d.outcome WHEN 'conflict' THEN d.fields END
    WHERE d.answers
$$;

CREATE OR REPLACE FUNCTION reward_derived_attempt(claim_id bigint, at_ms bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'sql.' || to_hex(at_ms) || '.' || claim_id::text $$;

CREATE OR REPLACE FUNCTION reward_store_derived_attempt(attempt text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    WITH claim AS (
        SELECT * FROM reward_claim WHERE claim_id = reward_bigint(split_part(attempt, '.', 3)) AND attempt_id = attempt
    ), stored AS (
        INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
        SELECT attempt, resource, player_id, reward_event_id, item, amount FROM claim ON CONFLICT DO NOTHING RETURNING true
    )
    INSERT INTO claim_answer (attempt_id, fence_token, outcome, at_ms)
    SELECT attempt, coalesce(fence_token, 0), 'accepted', recorded_at_ms FROM claim, stored;
END
$$;

CREATE OR REPLACE FUNCTION reward_record_attempts(requests reward_request[], decisions reward_decision[]) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    unbound  requests%TYPE := '{}';
    inserted integer;
BEGIN
    FOR place IN 1 .. cardinality(requests) LOOP
        IF (decisions[place]).answers AND (decisions[place]).binds THEN
            unbound := unbound || requests[place];
        END IF;
    END LOOP;
    INSERT INTO claim_attempt (attempt_id, resource, player_id, reward_event_id, item, amount)
    SELECT attempt, resource, player_id, event, item, amount FROM unnest(unbound) ON CONFLICT (attempt_id) DO NOTHING;
    GET DIAGNOSTICS inserted = ROW_COUNT;
    IF inserted < cardinality(unbound) THEN
        RETURN false;
    END IF;
    INSERT INTO claim_answer (attempt_id, fence_token, at_ms, outcome, seen, receipt_shown, fields)
    SELECT (r).attempt, (r).token, (r).at_ms, a.* FROM (SELECT unnest(requests) AS r, unnest(decisions) AS d) pairs, reward_answer(d) a;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION reward_outbox_move_heads() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Because of the SET clause above, this lasts only until the function returns.
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);

    -- An older snapshot would miss a new claim, and take away the head that it needs.
    IF TG_OP <> 'INSERT' AND current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'change reward_outbox at the isolation level READ COMMITTED';
    END IF;

    -- With a wallet, nothing would deliver an open row, and its writer may or may not have credited it. A writer that
    -- credits such rows before it commits says so in this setting.
    IF TG_OP <> 'DELETE' AND current_setting('reward.credits_wallet', true) IS DISTINCT FROM 'on' THEN
        PERFORM FROM changed WHERE due_ms IS NOT NULL AND (SELECT reward_wallet()) IS NOT NULL LIMIT 1;
        IF FOUND THEN
            RAISE 'this ledger credits the wallet function %, which an open row of reward_outbox would bypass', reward_wallet()
                USING ERRCODE = '55000', CONSTRAINT = 'wallet';
        END IF;
    END IF;

    -- Moves each head back to the first changed row, if that lies before it, and locks it either way; in the order of players.
    -- A dead letter whose player has no head was not open, and a head for each would leave versions that the next must walk through.
    INSERT INTO reward_outbox_head AS head (player_id, part, claim_id, due_ms)
    SELECT DISTINCT ON (player_id) player_id, part, claim_id, coalesce(due_ms, 0) FROM changed
    WHERE due_ms IS NOT NULL
        OR (TG_OP <> 'INSERT' AND (state <> 'dead' OR (SELECT true FROM reward_outbox_head h WHERE h.player_id = changed.player_id)))
    ORDER BY player_id, claim_id
    ON CONFLICT (player_id) DO UPDATE SET part = excluded.part, claim_id = excluded.claim_id, due_ms = excluded.due_ms
    WHERE excluded.claim_id < head.claim_id OR (excluded.claim_id = head.claim_id AND excluded.part <> head.part);
    IF TG_OP = 'INSERT' THEN
        RETURN NULL;
    END IF;

    -- Moves it on to the first open row. A statement of its own, so that it sees what was committed while it waited for the
    -- locks. Whole keys are compared, so that no other index than reward_outbox_open gives the order.
    WITH moved AS (
        SELECT head.player_id, head.part, first.claim_id, first.due_ms
        FROM reward_outbox_head head LEFT JOIN LATERAL (
            SELECT o.claim_id, o.due_ms FROM reward_outbox o
            WHERE o.part = head.part AND o.due_ms IS NOT NULL
                AND (o.player_id, o.claim_id) >= (head.player_id, head.claim_id) AND o.player_id <= head.player_id
            ORDER BY o.player_id, o.claim_id LIMIT 1
        ) first ON true
        WHERE head.player_id = ANY (ARRAY(SELECT player_id FROM changed))
    ), emptied AS (
        DELETE FROM reward_outbox_head WHERE player_id = ANY (ARRAY(SELECT player_id FROM moved WHERE claim_id IS NULL))
    )
    INSERT INTO reward_outbox_head (player_id, part, claim_id, due_ms)
    SELECT * FROM moved WHERE claim_id IS NOT NULL
    ON CONFLICT (player_id) DO UPDATE SET claim_id = excluded.claim_id, due_ms = excluded.due_ms;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_outbox_state_row(id bigint) RETURNS SETOF text
LANGUAGE sql STABLE AS $$
    SELECT coalesce(
        (SELECT state FROM reward_outbox WHERE claim_id = id),
        (SELECT CASE WHEN first_id <= id THEN 'delivered' END FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1),
        'discarded')
$$;

CREATE OR REPLACE FUNCTION reward_outbox_state(id bigint) RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT * FROM reward_outbox_state_row(id));
END
$$;

CREATE OR REPLACE FUNCTION reward_stored_entry(id bigint, c reward_claim) RETURNS ledger_entry
LANGUAGE sql STABLE AS $$
    SELECT ROW(id, coalesce(c.player_text, c.player_id::text), c.reward_event_id, reward_item_name(c.item),
        CASE id WHEN c.claim_id THEN reward_wallet_amount(c.item, c.amount)
            ELSE reward_parts_sum(c.player_id, c.claim_id, c.receipt) - reward_wallet_amount(c.item, c.amount) END)::ledger_entry
$$;

CREATE OR REPLACE FUNCTION reward_entries(ids bigint[])
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE sql STABLE AS $$
    SELECT wanted::ledger_number, (e).player_id, (e).event_id, (e).item, (e).amount
    FROM unnest(ids) wanted, LATERAL (
        SELECT reward_stored_entry(wanted, c) FROM reward_claim c
        WHERE claim_id = coalesce((SELECT claim_id FROM reward_reversal WHERE reversal_id = wanted), wanted) LIMIT 1) stored (e)
    ORDER BY wanted
$$;

CREATE OR REPLACE FUNCTION reward_outbox_hold(id bigint, problem text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE reward_outbox SET state = 'dead', note = reward_note(problem) WHERE claim_id = id AND reward_is_uncommitted(xmin);
END
$$;

CREATE OR REPLACE FUNCTION reward_outbox_close(ids bigint[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    is_reversal boolean;
BEGIN
    -- The grants go first, so that their reversals see what became of them.
    FOREACH is_reversal IN ARRAY ARRAY[false, true] LOOP
        UPDATE reward_outbox o SET first_sent_ms = coalesce(first_sent_ms, since_ms), ended_ms = reward_now_ms(), due_ms = NULL,
            owner = NULL, since_ms = NULL, (state, note, in_doubt) = (
                SELECT CASE WHEN problem IS NULL THEN 'delivered' ELSE 'dead' END, coalesce(problem, 'credited'),
                    problem IS NOT NULL AND (o.in_doubt OR o.state = 'leased')
                FROM (SELECT CASE
                    -- A retry with a reason clears first_sent_ms.
                    WHEN o.state = 'leased' OR (o.in_doubt AND o.first_sent_ms IS NOT NULL)
                        THEN 'held: it may have been applied already; retry it with a reason, or discard it'
                    WHEN grant_state <> 'delivered' AND (grant_state <> 'discarded' OR o.resend_reason IS NULL)
                        THEN reward_undelivered_grant_note() END
                    FROM (SELECT CASE WHEN is_reversal THEN reward_outbox_state(o.about) END OFFSET 0) g (grant_state)) p (problem))
        WHERE claim_id = ANY (ids) AND state IN ('pending', 'leased') AND (about <> claim_id) = is_reversal;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_undelivered_grant_note() RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'held: the grant was not delivered; resolve the grant, then retry or discard this reversal' $$;

CREATE OR REPLACE FUNCTION reward_outbox_mark_credited(ids bigint[], OUT marked bigint)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_begin(true), reward_check_import();
    PERFORM reward_check_own_wallet(reward_wallet());
    PERFORM FROM reward_outbox_head WHERE player_id = ANY (ARRAY(SELECT player_id FROM reward_outbox WHERE claim_id = ANY (ids)))
    ORDER BY player_id FOR UPDATE;
    UPDATE reward_outbox SET state = 'delivered', note = 'credited', in_doubt = false, ended_ms = reward_now_ms(), due_ms = NULL
    WHERE claim_id = ANY (ids) AND state IN ('pending', 'dead');
    GET DIAGNOSTICS marked = ROW_COUNT;
END
$$;

CREATE OR REPLACE FUNCTION ledger_mark_credited(ids bigint[], OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(marked), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    marked := reward_outbox_mark_credited(ids);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_kept_wallet() RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'reward_credit_kept_balances' $$;

CREATE OR REPLACE FUNCTION reward_bound_settings() RETURNS jsonb
LANGUAGE sql STABLE AS $$ SELECT '{}'::jsonb $$;

CREATE OR REPLACE FUNCTION reward_unbound_wallet(wallet text, entries ledger_entry[], path text, OUT balances bigint[])
LANGUAGE plpgsql AS $$
DECLARE
    call   pg_catalog.text;
    unused pg_catalog.text;
BEGIN
    IF wallet = reward_kept_wallet() THEN
        balances := reward_credit_kept_balances(entries);
        RETURN;
    END IF;
    -- The name may come from an imported file, so it is quoted again.
    call := format('SELECT ARRAY(SELECT %I.%I(pg_catalog.unnest($1))::bigint)', VARIADIC parse_ident(wallet));
    unused := set_config('search_path', path, true);
    EXECUTE call INTO balances USING entries;
END
$$;

CREATE OR REPLACE FUNCTION reward_bound_wallet(wallet text, entries ledger_entry[], path text) RETURNS bigint[]
LANGUAGE sql AS $$ SELECT reward_unbound_wallet(wallet, entries, path) $$;

CREATE OR REPLACE FUNCTION reward_bind_wallet(wallet text, wallet_spends text, waiver text, outbox text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    settings pg_catalog.jsonb := jsonb_strip_nulls(jsonb_build_object('wallet', wallet, 'wallet_spends', wallet_spends,
        'wallet_guard', waiver, 'outbox', CASE WHEN wallet IS NULL THEN outbox END));
    body     pg_catalog.text := $body$
        DECLARE
            unused   pg_catalog.text;
            balances bigint[];
        BEGIN
            IF wallet <> %L THEN
                RETURN reward_unbound_wallet(wallet, entries, path);
            END IF;
            unused := set_config('search_path', path, true);
            FOR place IN 1 .. cardinality(entries) LOOP
                balances[place] := %I.%I(entries[place]);
            END LOOP;
            RETURN balances;
        END $body$;
BEGIN
    IF settings = reward_bound_settings() THEN
        RETURN;
    END IF;
    EXECUTE format('CREATE OR REPLACE FUNCTION reward_bound_settings() RETURNS jsonb LANGUAGE sql STABLE AS %L',
        format('SELECT %L::jsonb', settings));
    IF wallet <> reward_kept_wallet() THEN
        EXECUTE format('CREATE OR REPLACE FUNCTION reward_bound_wallet(wallet text, entries ledger_entry[], path text) '
            'RETURNS bigint[] LANGUAGE plpgsql AS %L', format(body, VARIADIC wallet || parse_ident(wallet)));
    END IF;
EXCEPTION WHEN insufficient_privilege THEN
    -- An owner without CREATE on the schema can do without the copy, but must not leave a wrong one.
    IF reward_bound_settings() <> '{}' THEN
        RAISE;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_setting(setting text) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    stored pg_catalog.text;
BEGIN
    SELECT value INTO stored FROM reward_setting WHERE name = setting;
    RETURN coalesce(stored, reward_bound_settings() ->> setting);
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet() RETURNS text
LANGUAGE sql AS $$ SELECT reward_wallet_setting('wallet') $$;

CREATE OR REPLACE FUNCTION reward_store_wallet(wallet text, wallet_spends text, waiver text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM reward_setting WHERE name IN ('wallet', 'wallet_spends', 'wallet_guard', 'outbox');
    INSERT INTO reward_setting
    SELECT * FROM (VALUES ('wallet', wallet), ('wallet_spends', wallet_spends), ('wallet_guard', waiver)) settings (name, value)
    WHERE value IS NOT NULL;
    PERFORM reward_bind_wallet(wallet, wallet_spends, waiver, NULL);
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_candidates() RETURNS TABLE (schema text, name text)
LANGUAGE sql STABLE AS $$
    SELECT nspname::text, proname::text FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
    WHERE proargtypes[0] = 'ledger_entry'::regtype AND pronargs - pronargdefaults <= 1
        AND prorettype <> ALL ('{void,boolean}'::regtype[])
$$;

CREATE OR REPLACE FUNCTION reward_restore_wallet() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_wallet() IS NOT NULL THEN
        PERFORM reward_store_wallet(reward_wallet(), reward_wallet_setting('wallet_spends'), reward_wallet_setting('wallet_guard'));
    ELSIF EXISTS (SELECT FROM reward_wallet_candidates()) THEN
        PERFORM reward_store_wallet(format('%I.%I', current_schema(), 'not in the dump; call ledger_set_wallet'), NULL);
        RAISE WARNING 'the dump does not name the wallet function; entries are refused until you call ledger_set_wallet'
            USING ERRCODE = '01FN0';
    ELSIF reward_wallet_setting('outbox') IS NOT NULL THEN
        PERFORM reward_store_outbox();
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_problem() RETURNS text
LANGUAGE sql AS $$
    SELECT format('the wallet function %s does not exist; create it, or register another with ledger_set_wallet', wallet)
    FROM reward_wallet() wallet
    WHERE wallet <> reward_kept_wallet()
        AND NOT EXISTS (SELECT FROM reward_wallet_candidates() WHERE ARRAY[schema, name] = parse_ident(wallet))
$$;

CREATE OR REPLACE FUNCTION reward_resolve_wallet(wallet text, entry_type regtype, path text) RETURNS text
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    signature text := format('%s(%s)', wallet, entry_type);
    unused    text := set_config('search_path', path, true);
    routine   record;
BEGIN
    PERFORM parse_ident(wallet);
    SELECT * INTO routine FROM pg_proc WHERE oid = to_regprocedure(signature) AND pronamespace <> pg_my_temp_schema();
    IF NOT FOUND THEN
        RAISE 'function % does not exist', signature USING ERRCODE = 'undefined_function';
    ELSIF routine.prorettype <> ALL ('{bigint,integer}'::regtype[]) OR routine.proretset OR routine.provolatile <> 'v' THEN
        RAISE 'function % must be VOLATILE, and return the new balance as one bigint', signature
            USING ERRCODE = 'invalid_function_definition';
    END IF;
    RETURN format('%s.%I', routine.pronamespace::regnamespace, routine.proname);
END
$$;

CREATE OR REPLACE FUNCTION reward_credit_backlog(ids bigint[], path text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_credit_outbox(ids, path);
    IF EXISTS (SELECT FROM reward_outbox WHERE claim_id = ANY (ids) AND state = 'dead') THEN
        RAISE WARNING 'some rows could not be credited, and became dead letters; see reward-ledger outbox list';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_set_wallet(wallet text, spends boolean, guarded boolean, pending text, path text, OUT closed bigint)
LANGUAGE plpgsql AS $$
DECLARE
    resolved pg_catalog.text := reward_resolve_wallet(wallet, 'ledger_entry', path);
    spender  pg_catalog.text := CASE WHEN coalesce(spends, resolved = reward_wallet_setting('wallet_spends')) THEN resolved END;
    waiver   pg_catalog.text := CASE WHEN NOT guarded AND resolved IS NOT NULL THEN 'waived'
        WHEN guarded IS NULL AND resolved = reward_wallet() THEN reward_wallet_setting('wallet_guard') END;
    ids      bigint[] := '{}';
BEGIN
    IF pending NOT IN ('credit', 'skip') THEN
        RAISE 'pending must be credit or skip, not %', quote_literal(pending) USING ERRCODE = '23514';
    END IF;
    -- The waiver is not carried over, and a ledger that pays must not find that out at its next entry.
    IF guarded IS NULL AND resolved <> reward_wallet() AND starts_with(reward_guard_state(reward_wallet()), 'waived') THEN
        RAISE '%', reward_unguarded_message(resolved) USING ERRCODE = '55000';
    END IF;
    -- A program may register its wallet at every start, which must not stall the other writers.
    IF (resolved, spender, waiver)
            IS DISTINCT FROM (reward_wallet(), reward_wallet_setting('wallet_spends'), reward_wallet_setting('wallet_guard'))
        OR resolved IS DISTINCT FROM (SELECT value FROM reward_setting WHERE name = 'wallet')
        OR (resolved IS NOT NULL AND EXISTS (SELECT FROM reward_outbox_head)) THEN
        PERFORM reward_lock_settings(), reward_begin(true);
        PERFORM reward_check_import();
        PERFORM reward_stop_keeping_balances() WHERE reward_keeps_balances();
        IF resolved IS NULL THEN
            PERFORM reward_store_outbox();
        ELSE
            PERFORM reward_store_wallet(resolved, spender, waiver);
        END IF;
        ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE due_ms IS NOT NULL AND resolved IS NOT NULL);
    END IF;
    closed := cardinality(ids);
    IF closed > 0 AND pending IS NULL THEN
        RAISE 'the outbox has undelivered rows (% in all), which your application may have credited already; deliver them first, '
            'or pass pending => ''credit'' to credit them now, or pending => ''skip'' if they are all in the wallet', closed
            USING ERRCODE = '55000', CONSTRAINT = 'pending';
    ELSIF closed > 0 THEN
        PERFORM reward_outbox_mark_credited(ids) WHERE pending = 'skip';
        PERFORM reward_credit_backlog(ids, path);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_wallet(wallet text, pending text DEFAULT NULL, guarded boolean DEFAULT NULL,
    OUT closed ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(closed), 0)).schema || ', pg_temp', true);
BEGIN
    closed := reward_set_wallet(wallet, NULL, guarded, pending, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_set_wallet(wallet text, spends boolean, pending text DEFAULT NULL, guarded boolean DEFAULT NULL,
    OUT closed ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(closed), 0)).schema || ', pg_temp', true);
BEGIN
    closed := reward_set_wallet(wallet, spends, guarded, pending, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_has_wallet(OUT registered ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(registered), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    unused := pg_advisory_xact_lock_shared(reward_ledger_lock());
    registered := num_nonnulls(reward_wallet());
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_outbox() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_wallet_setting('outbox') IS NULL THEN
        RAISE 'this ledger would credit nobody; as its owner, choose kept balances (keepBalances or ledger_keep_balances), '
            'a wallet function (ledger_set_wallet) or the outbox (useOutbox, ledger_use_outbox or reward-ledger settings --outbox)'
            USING ERRCODE = '55000', CONSTRAINT = 'destination';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_store_outbox() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM reward_setting WHERE name IN ('wallet', 'wallet_spends', 'wallet_guard', 'outbox');
    INSERT INTO reward_setting VALUES ('outbox', 'on');
    PERFORM reward_bind_wallet(NULL, NULL, NULL, 'on');
END
$$;

CREATE OR REPLACE FUNCTION ledger_use_outbox(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused    text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
    is_chosen boolean := reward_bound_settings() ->> 'outbox' IS NOT NULL;
BEGIN
    changed := 0;
    -- Any role may call this at every start, which must not stall the other writers.
    IF has_table_privilege('reward_setting', 'SELECT') THEN
        is_chosen := ARRAY(SELECT name FROM reward_setting WHERE name IN ('outbox', 'wallet', 'balances')) = '{outbox}';
    END IF;
    IF is_chosen THEN
        RETURN;
    END IF;

    PERFORM reward_lock_settings(), reward_begin(true);
    IF reward_keeps_balances() OR EXISTS (SELECT FROM reward_setting WHERE name = 'balances') THEN
        RAISE 'this ledger keeps balances, which the outbox does not replace' USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF reward_wallet() IS NOT NULL THEN
        RAISE 'the wallet function % gets the entries of this ledger, and is not replaced', reward_wallet()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    changed := (reward_wallet_setting('outbox') IS NULL)::integer;
    PERFORM reward_store_outbox();
END
$$;

CREATE OR REPLACE FUNCTION reward_delivery(wallet text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN wallet IS NULL THEN 'outbox' ELSE 'wallet' END $$;

CREATE OR REPLACE FUNCTION reward_entry(id bigint, r reward_request) RETURNS ledger_entry
LANGUAGE sql IMMUTABLE AS $$
    SELECT ROW(id, coalesce(r.player_text, r.player_id::text), r.event,
        reward_item_name(r.item), reward_wallet_amount(r.item, r.amount))::ledger_entry
$$;

CREATE OR REPLACE FUNCTION ledger_entry_kind() RETURNS text
LANGUAGE sql STABLE AS $$ SELECT nullif(pg_catalog.current_setting('reward.entry_kind', true), '') $$;

CREATE OR REPLACE FUNCTION reward_choose_wallet_path(wallet text, path text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    home text := (parse_ident(wallet))[1];
BEGIN
    path := set_config('search_path', path, true);
    IF home IS NULL OR home = current_schema() THEN
        RETURN path;
    ELSIF starts_with(path, '"$user", public') OR EXISTS (
        SELECT FROM pg_catalog.pg_db_role_setting JOIN pg_catalog.pg_database d ON setdatabase IN (0, d.oid)
        WHERE datname = current_database() AND setrole = 0 AND 'search_path=' || path = ANY (setconfig)
    ) THEN
        RETURN concat_ws(', ', substring(path FROM '^"[$]user"'), quote_ident(home), path);
    END IF;
    RETURN path;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_path(wallet text, path text) RETURNS text
LANGUAGE sql AS $$
    SELECT CASE WHEN wallet = reward_kept_wallet() OR (path = '"$user", public' AND starts_with(wallet, 'public.')) THEN path
        ELSE reward_choose_wallet_path(wallet, path) END
$$;

CREATE OR REPLACE FUNCTION reward_check_deferred(mode text, path text) RETURNS void
LANGUAGE plpgsql STRICT AS $$
DECLARE
    unused pg_catalog.text := set_config('search_path', path, true);
BEGIN
    IF mode = 'settle' THEN
        SET CONSTRAINTS ALL IMMEDIATE;
        SET CONSTRAINTS ALL DEFERRED;
        RETURN;
    END IF;
    BEGIN
        SET CONSTRAINTS ALL IMMEDIATE;
        RAISE SQLSTATE 'FN0OK';
    EXCEPTION WHEN SQLSTATE 'FN0OK' THEN
        NULL;
    END;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_stops_at_zero(wallet text, cost ledger_entry, path text, OUT stops boolean)
LANGUAGE plpgsql AS $$
BEGIN
    cost.id := -cost.id;
    cost.event_id := cost.event_id || '#0';
    stops := (reward_bound_wallet(wallet, ARRAY[cost], path))[1] >= 0;
    RAISE SQLSTATE 'FN0OK';
EXCEPTION WHEN OTHERS OR assert_failure THEN
    stops := stops IS true;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_failure(wallet text, cost ledger_entry, code text, message text, violated text,
    OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
BEGIN
    -- These classes concern objects, privileges, connections and the server, whatever the entry.
    result.is_broken := left(code, 2) IN ('08', '0A', '25', '28', '2D', '3D', '3F', '42', '54', '55', 'F0', 'HV', 'XX');
    -- A negative balance, a check violation, or null.
    IF cost.amount IS NOT NULL AND code IN ('FN010', '23514', '22004') THEN
        result.error_code := 'FN010';
        result.error_constraint := cost.item;
        result.error_message := format('insufficient balance of %s: player %s cannot pay %s (%s)',
            to_json(cost.item), cost.player_id, -cost.amount, message);
    ELSE
        result.error_code := 'FN008';
        result.error_constraint := CASE WHEN result.is_broken THEN 'wallet_function' ELSE violated END;
        result.error_message := format('the wallet function %s rejected an entry: %s (SQLSTATE %s)', wallet, message, code);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_apply(wallet text, entries ledger_entry[], kinds text[], path text, deferred text,
    OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    unused     pg_catalog.text;
    own_path   pg_catalog.text := current_setting('search_path');
    -- A wallet function may call the ledger itself.
    outer_kind pg_catalog.text := current_setting('reward.entry_kind', true);
    -- The refusal of a spend must name its item, so those entries are passed singly. The others all have one kind.
    has_spend  boolean := 'spend' = ANY (kinds);
    step       integer := CASE WHEN has_spend THEN 1 ELSE cardinality(entries) END;
    balances   bigint[];
    cost_place integer;
    problem    pg_catalog.text;
    violated   pg_catalog.text;
BEGIN
    FOR place IN 1 .. cardinality(entries) BY step LOOP
        IF has_spend THEN
            cost_place := CASE WHEN kinds[place] = 'spend' AND (entries[place]).amount < 0 THEN place END;
        END IF;
        unused := set_config('reward.entry_kind', kinds[place], true);
        balances := balances || reward_bound_wallet(wallet, entries[place:place + step - 1], path);
        unused := set_config('search_path', own_path, true);
        IF array_position(balances, NULL, place) IS NOT NULL THEN
            RAISE 'it returned null instead of the new balance' USING ERRCODE = 'null_value_not_allowed';
        END IF;
        CONTINUE WHEN cost_place IS NULL;
        problem := reward_cost_problem(balances[cost_place]);
        IF problem IS NOT NULL THEN
            RAISE '%', problem USING ERRCODE = 'FN010';
        ELSIF balances[cost_place] = 0 THEN
            IF reward_wallet_stops_at_zero(wallet, entries[cost_place], path) THEN
                RAISE 'it stops at zero, but must subtract a cost in full' USING ERRCODE = 'invalid_function_definition';
            END IF;
        END IF;
    END LOOP;
    cost_place := NULL;
    IF reward_awaits_fill() THEN
        PERFORM reward_prove_filled(wallet, entries, balances, path);
    END IF;
    unused := reward_check_deferred(deferred, path);
    unused := set_config('search_path', own_path, true);
    unused := set_config('reward.entry_kind', outer_kind, true);
    result.balances := balances;
EXCEPTION
    WHEN lock_not_available OR transaction_rollback OR insufficient_resources OR operator_intervention OR system_error THEN
        RAISE;
    WHEN OTHERS OR assert_failure THEN
        GET STACKED DIAGNOSTICS violated = CONSTRAINT_NAME;
        IF SQLSTATE = '55000' AND violated = 'balances' THEN
            RAISE;
        END IF;
        result := reward_wallet_failure(wallet, entries[cost_place], SQLSTATE, SQLERRM, violated);
        IF reward_awaits_fill() AND NOT result.is_broken THEN
            PERFORM reward_compare_filled(entries, NULL);
        END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_applied(result reward_wallet_result) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF result.error_code IS NOT NULL THEN
        RAISE USING ERRCODE = result.error_code, MESSAGE = result.error_message, CONSTRAINT = result.error_constraint;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_holdable(result reward_wallet_result, kind text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF result.is_broken THEN
        RAISE '%; nothing was stored, so repair the function or its privileges, and repeat the call', result.error_message
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    ELSIF kind = 'spend_reversal' THEN
        PERFORM reward_check_applied(result);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_apply_with_defaults(wallet text, entries ledger_entry[], kind text, path text DEFAULT NULL)
RETURNS reward_wallet_result
LANGUAGE plpgsql SET enable_seqscan = on SET enable_bitmapscan = on SET enable_hashjoin = on SET enable_mergejoin = on
SET jit = off SET plan_cache_mode = auto AS $$
BEGIN
    IF wallet = reward_kept_wallet() THEN
        IF reward_may_write_balances() THEN
            RETURN reward_add_to_balances(entries, kind);
        END IF;
    END IF;
    PERFORM reward_check_guarded(wallet);
    PERFORM set_config(name, NULL, true)
    FROM unnest('{enable_seqscan,enable_bitmapscan,enable_hashjoin,enable_mergejoin,jit,plan_cache_mode}'::text[]) name;
    RETURN reward_wallet_apply(wallet, entries, array_fill(kind, ARRAY[cardinality(entries)]), reward_wallet_path(wallet, path),
        CASE WHEN path IS NULL THEN 'settle' END);
END
$$;

CREATE OR REPLACE FUNCTION reward_credit_run(wallet text, entries ledger_entry[], kind text, path text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    result pg_catalog.record;
BEGIN
    IF entries IS NULL THEN
        RETURN false;
    END IF;
    result := reward_wallet_apply_with_defaults(wallet, entries, kind, path);
    IF result.error_code IS NULL THEN
        RETURN false;
    END IF;
    PERFORM reward_check_holdable(result, kind);
    IF cardinality(entries) = 1 THEN
        PERFORM reward_outbox_hold((entries[1]).id, result.error_message);
    ELSE
        -- Kept balances do not undo the other entries.
        PERFORM reward_check_applied(result) WHERE wallet = reward_kept_wallet();
        PERFORM reward_credit_run(wallet, ARRAY[entry], kind, path) FROM unnest(entries) entry;
    END IF;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION reward_credit_closed(ids bigint[], path text DEFAULT NULL, OUT run ledger_entry[])
LANGUAGE plpgsql AS $$
DECLARE
    wallet       pg_catalog.text := reward_wallet();
    next         pg_catalog.record;
    run_kind     pg_catalog.text;
    has_rejected boolean := false;
BEGIN
    FOR next IN
        SELECT id, o.about, o.state, c.* FROM unnest(ids) id, LATERAL (SELECT * FROM reward_outbox WHERE claim_id = id LIMIT 1) o, LATERAL (
            SELECT reward_stored_entry(id, c) AS entry,
                CASE WHEN reward_is_of_spend(receipt) THEN 'spend_reversal'
                    WHEN id <> claim_id OR reward_is_part(receipt) THEN 'reversal' ELSE 'grant' END AS kind,
                CASE WHEN reward_is_of_spend(receipt) OR reward_is_part(receipt) OR (id <> claim_id AND reward_may_have_parts(receipt))
                    THEN reward_check_refund(wallet, id, c) END
            FROM reward_claim c WHERE claim_id = o.about LIMIT 1) c
        ORDER BY id
    LOOP
        CONTINUE WHEN next.state <> 'delivered';
        -- The limit bounds the work that a rejection repeats.
        IF next.kind <> run_kind OR cardinality(run) = 100 THEN
            has_rejected := reward_credit_run(wallet, run, run_kind, path) OR has_rejected;
            run := NULL;
        END IF;
        IF has_rejected AND next.id <> next.about THEN
            PERFORM reward_outbox_hold(next.id, reward_undelivered_grant_note()) WHERE reward_outbox_state(next.about) = 'dead';
            CONTINUE WHEN FOUND;
        END IF;
        run := run || next.entry;
        run_kind := next.kind;
    END LOOP;
    PERFORM reward_credit_run(wallet, run, run_kind, path);
END
$$;

CREATE OR REPLACE FUNCTION reward_credit_outbox(ids bigint[], path text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE claim_id = ANY (ids) AND state IN ('pending', 'leased'));
    IF reward_wallet() IS NOT NULL THEN
        PERFORM reward_lock_subjects(ARRAY(SELECT player_id::text FROM reward_outbox WHERE claim_id = ANY (ids)));
        PERFORM reward_outbox_close(ids);
    END IF;
    PERFORM reward_credit_closed(ids, path);
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_lock(requests reward_request[], first_round_end integer, OUT created bytea[])
LANGUAGE plpgsql AS $$
BEGIN
    IF (requests[1]).attempt IS NULL THEN
        -- Such claims are never answered from an earlier attempt, so they raise existing fences at once too.
        INSERT INTO resource_fence AS f (resource, token)
        SELECT DISTINCT ON (resource) resource, token FROM unnest(requests) WHERE resource IS NOT NULL ORDER BY resource, token DESC
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    ELSE
        WITH inserted AS (
            INSERT INTO resource_fence (resource, token)
            SELECT DISTINCT ON (resource) resource, CASE WHEN ordinality <= first_round_end THEN token ELSE 0 END
            FROM unnest(requests) WITH ORDINALITY WHERE resource IS NOT NULL ORDER BY resource, ordinality
            ON CONFLICT (resource) DO UPDATE SET token = 0 WHERE false
            RETURNING resource
        )
        SELECT ARRAY(SELECT resource FROM inserted) INTO created;
    END IF;

    -- As reward_lock_subject. A replay does not wait for the other claims of its player or source key. An unfenced one waits for
    -- its player, because some row lock must make its commit wait for a synchronous standby.
    INSERT INTO reward_subject_lock
    SELECT DISTINCT ON (1) reward_subject_hash(player_id::text) FROM unnest(requests) r
    WHERE resource IS NULL OR (SELECT true FROM reward_claim_exists(r.player_id, r.event)) IS NULL ORDER BY 1
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
    FOR place IN 1 .. cardinality(requests) LOOP
        CONTINUE WHEN (requests[place]).source_key IS NULL;
        INSERT INTO reward_subject_lock
        SELECT DISTINCT reward_subject_hash(source_key) FROM unnest(requests) r
        WHERE source_key IS NOT NULL AND (SELECT true FROM reward_claim_exists(r.player_id, r.event)) IS NULL ORDER BY 1
        ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
        EXIT;
    END LOOP;

    -- A known attempt is locked so that it is not forgotten meanwhile.
    IF (requests[1]).attempt IS NOT NULL THEN
        PERFORM (SELECT true FROM claim_attempt a WHERE a.attempt_id = r.attempt FOR KEY SHARE),
            CASE WHEN r.attempt LIKE 'sql.%' THEN reward_store_derived_attempt(r.attempt) END
        FROM unnest(requests) r;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_lock_alone(r reward_request) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    is_raised boolean;
BEGIN
    INSERT INTO resource_fence AS f (resource, token) VALUES (r.resource, r.token)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    is_raised := FOUND;
    PERFORM FROM reward_claim_exists(r.player_id, r.event);
    IF FOUND THEN
        RETURN false;
    END IF;
    INSERT INTO reward_subject_lock VALUES (reward_subject_hash(r.player_id::text))
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
    -- A claim that was committed during the wait has this canonical event id.
    PERFORM FROM reward_event_is_known(r.player_id, r.event_key);
    RETURN is_raised AND NOT FOUND;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_insert(requests reward_request[], decisions reward_decision[], ids bigint[], delivery text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    new_ids   bigint[] := array_remove(ids, NULL);
    run_start integer := 1;
BEGIN
    WITH numbered AS (
        SELECT *, ids[ordinality] AS id, reward_derived_attempt(ids[ordinality], at_ms) AS derived
        FROM unnest(requests) WITH ORDINALITY WHERE ids[ordinality] IS NOT NULL OFFSET 0
    ), claims AS (
        INSERT INTO reward_claim (claim_id, player_id, reward_event_id, resource, fence_token, item, amount, attempt_id,
            recorded_at_ms, updated_at, receipt, event_key, player_text, redeemed_source)
        SELECT id, player_id, event, resource, nullif(token, 0), item, amount, coalesce(attempt, derived),
            at_ms, timestamptz 'epoch' + at_ms * interval '1 millisecond',
            overlay(CASE WHEN attempt IS NULL THEN reward_receipt_with_attempt(receipt, resource, event, item, derived) ELSE receipt END
                PLACING int8send(id) FROM 2),
            event_key, player_text, CASE WHEN (decisions[ordinality]).redeems THEN source_key END
        FROM numbered
        RETURNING claim_id, player_id, reward_event_id, item, amount, updated_at
    )
    INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at) SELECT * FROM claims;

    IF delivery = 'outbox' THEN
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, epoch, tries, in_doubt, note)
        SELECT ids[ordinality], player_id, event, ids[ordinality], coalesce(part, reward_partition(player_id)), 'pending', at_ms,
            0, 0, false, ''
        FROM unnest(requests) WITH ORDINALITY WHERE ids[ordinality] IS NOT NULL;
    ELSIF delivery = 'caller' THEN
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, ended_ms, epoch, tries, in_doubt, note)
        SELECT ids[ordinality], player_id, event, ids[ordinality], reward_partition(player_id), 'delivered', at_ms, 0, 0, false, 'credited'
        FROM unnest(requests) WITH ORDINALITY WHERE ids[ordinality] IS NOT NULL;
    ELSE
        -- One row for each run of consecutive ids records that they are credited.
        FOR place IN 1 .. cardinality(new_ids) LOOP
            CONTINUE WHEN new_ids[place + 1] = new_ids[place] + 1;
            INSERT INTO reward_outbox_pruned (first_id, last_id, delivered_by_ms, credited)
            VALUES (new_ids[run_start], new_ids[place], (requests[array_position(ids, new_ids[place])]).at_ms, true);
            run_start := place + 1;
        END LOOP;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_void_unused_source(r reward_request, reason text, requests reward_request[], decisions reward_decision[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF r.source_key IN (SELECT source_key FROM unnest(requests) WITH ORDINALITY WHERE (decisions[ordinality]).redeems) THEN
        RAISE 'two requests have the source key %', r.source_key USING ERRCODE = '23505';
    END IF;
    INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason)
    SELECT 0, 'source_key ' || r.source_key, '', '', r.at_ms, reason
    WHERE (SELECT true FROM reward_claim WHERE redeemed_source = r.source_key) IS NULL
    ON CONFLICT DO NOTHING;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_store(requests reward_request[], decisions reward_decision[], delivery text, OUT ids bigint[])
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
BEGIN
    -- The copy of the setting is a constant, so a ledger that has it reads no table.
    IF delivery = 'outbox' AND reward_bound_settings() ->> 'outbox' IS NULL THEN
        unused := reward_check_outbox();
    END IF;
    -- The numbers are drawn in quick succession, so that they form few runs.
    FOR place IN 1 .. cardinality(requests) LOOP
        ids[place] := CASE WHEN (decisions[place]).outcome <> 'applied' THEN NULL ELSE nextval('reward_claim_number') END;
    END LOOP;
    IF array_position(ids, NULL) IS NOT NULL THEN
        FOR place IN 1 .. cardinality(requests) LOOP
            CONTINUE WHEN ((decisions[place]).outcome = 'voided' AND (requests[place]).source_once) IS NOT true;
            unused := reward_void_unused_source(requests[place], (decisions[place]).reason, requests, decisions);
        END LOOP;
    END IF;
    IF 0 < ANY (ids) THEN
        unused := reward_claim_insert(requests, decisions, ids, delivery);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_write(requests reward_request[], created bytea[], delivery text,
    OUT ids bigint[], OUT decisions reward_decision[], OUT r reward_request, OUT granted reward_decision)
LANGUAGE plpgsql AS $$
DECLARE
    decided      pg_catalog.record;
    moves_fences boolean := false;
BEGIN
    granted.outcome := 'applied';
    granted.raises := true;
    granted.answers := true;
    granted.binds := true;
    LOOP
        decisions := '{}';
        FOR decided IN
            SELECT c.resource, c.token > f.token AS is_higher, CASE
                WHEN c.source_key IS NULL AND c.token >= coalesce(f.token, 0)
                    AND (SELECT true FROM reward_claim_is_new(c.player_id, c.event, c.event_key, c.attempt))
                THEN granted ELSE reward_claim_decide(c) END AS d
            FROM unnest(requests) c LEFT JOIN LATERAL (SELECT token FROM resource_fence WHERE resource = c.resource LIMIT 1) f ON true
        LOOP
            decisions := decisions || decided.d;
            moves_fences := moves_fences OR CASE WHEN (decided.d).raises THEN decided.is_higher ELSE decided.resource = ANY (created) END;
        END LOOP;
        EXIT WHEN (requests[1]).attempt IS NULL;
        EXIT WHEN reward_record_attempts(requests, decisions);
    END LOOP;

    -- Raises fences, and clears a new one that no claim was entitled to raise.
    IF moves_fences THEN
        INSERT INTO resource_fence AS f (resource, token)
        SELECT (c).resource, max(CASE WHEN (d).raises THEN (c).token ELSE 0 END)
        FROM (SELECT unnest(requests) AS c, unnest(decisions) AS d) pairs
        WHERE (c).resource IS NOT NULL AND ((d).raises OR (c).resource = ANY (created)) GROUP BY 1
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token OR excluded.token = 0;
    END IF;
    ids := reward_claim_store(requests, decisions, delivery);
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_write_plain(requests reward_request[], delivery text,
    OUT ids bigint[], OUT decisions reward_decision[])
LANGUAGE plpgsql AS $$
BEGIN
    decisions := ARRAY(
        SELECT CASE
            WHEN c.source_key IS NULL AND c.token >= coalesce((SELECT token FROM resource_fence WHERE resource = c.resource), 0)
                AND (SELECT true FROM reward_claim_is_new(c.player_id, c.event, c.event_key, NULL))
            THEN NULL ELSE reward_claim_decide(c) END
        FROM unnest(requests) c);
    ids := reward_claim_store(requests, decisions, delivery);
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_rounds(requests reward_request[], round_ends integer[], forget_before_ms bigint,
    delivery text, OUT ids bigint[], OUT decisions reward_decision[])
LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashagg = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    unused      pg_catalog.text := reward_check_numbering();
    round_start integer := 1;
    round_end   integer;
    created     pg_catalog.bytea[];
    written     pg_catalog.record;
BEGIN
    PERFORM reward_check_player(r.player_id, r.player_text, s.value) FROM reward_setting s, unnest(requests) r WHERE s.name = 'player_id_type';
    PERFORM reward_forget_refusals(forget_before_ms) FROM claim_answer WHERE outcome <> 'accepted' AND at_ms < forget_before_ms LIMIT 1;
    created := reward_claim_lock(requests, round_ends[1]);
    FOREACH round_end IN ARRAY round_ends LOOP
        written := reward_claim_write(requests[round_start:round_end], created, delivery);
        ids := ids || written.ids;
        decisions := decisions || written.decisions;
        round_start := round_end + 1;
        created := NULL;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_and_credit(requests reward_request[], round_ends integer[], forget_before_ms bigint,
    allow_fsync_off boolean)
RETURNS TABLE (claim_id bigint, decision reward_decision)
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text := reward_begin(allow_fsync_off);
    wallet  pg_catalog.text := reward_wallet();
    written pg_catalog.record := reward_claim_rounds(requests, round_ends, forget_before_ms, reward_delivery(wallet));
BEGIN
    IF wallet IS NOT NULL THEN
        PERFORM reward_check_applied(reward_wallet_apply_with_defaults(wallet, array_agg(reward_entry(id, r)), 'grant'))
        FROM (SELECT unnest(written.ids) AS id, unnest(requests) AS r) pairs WHERE id IS NOT NULL HAVING count(*) > 0;
    END IF;
    RETURN QUERY SELECT unnest(written.ids), unnest(written.decisions);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_source_key(source_key text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (octet_length(source_key) <= 512 AND source_key ~ '^[!-~]+$') IS NOT true THEN
        RAISE 'the source key must be 1 to 512 visible ASCII characters' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_refuse(resource text, token bigint, event text, d reward_decision) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    differing pg_catalog.text;
BEGIN
    PERFORM reward_check_token(resource, token, d.seen);
    SELECT string_agg(name, ', ' ORDER BY place) INTO differing
    FROM unnest(reward_conflict_fields()) WITH ORDINALITY AS f (name, place)
    WHERE d.fields & reward_conflict_in(name) <> 0;
    RAISE USING ERRCODE = 'FN003',
        CONSTRAINT = CASE d.outcome WHEN 'source' THEN 'source_key' WHEN 'voided' THEN 'void' ELSE 'reward_event_id' END,
        MESSAGE = CASE d.outcome
            WHEN 'source' THEN format('the source key was already redeemed with a different %s', differing)
            WHEN 'voided' THEN format('the event %s was voided: %s', event, d.reason)
            WHEN 'spelling' THEN format('%s is another spelling of %s, which was already granted; use that id', event, d.earlier)
            ELSE format('the event id %s was already used with a different %s', event, differing) END;
END
$$;

CREATE OR REPLACE FUNCTION reward_item_names(items jsonb, OUT names jsonb)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    names := jsonb_path_query_array(items, 'strict $.keyvalue().key', silent => true);
    IF coalesce(jsonb_array_length(names), 0) NOT BETWEEN 1 AND 32 THEN
        RAISE 'items must be a JSON object with 1 to 32 entries, such as {"gold": 500}' USING ERRCODE = '23514';
    ELSIF jsonb_array_length(names) > 1 THEN
        SELECT jsonb_agg(name ORDER BY convert_to(name, 'UTF8')) INTO names FROM jsonb_object_keys(items) name;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_item_amount(items jsonb, item text, OUT amount bigint)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    digits pg_catalog.text := items ->> item;
BEGIN
    IF reward_is_plain_number(digits) THEN
        amount := digits::bigint;
        RETURN;
    END IF;
    amount := reward_bigint(digits);
    IF amount IS NULL THEN
        RAISE 'the amount of % must be a 64-bit integer', quote_literal(left(item, 128)) USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_request(resource text, token bigint, player text, id_type text, event text, item text,
    amount bigint, source_key text, source_once boolean, allow_random_look boolean, bundle integer, metadata jsonb, OUT r reward_request)
LANGUAGE plpgsql AS $$
DECLARE
    unused    pg_catalog.text;
    parsed    pg_catalog.record;
    canonical pg_catalog.text;
    key       bigint;
    spelling  pg_catalog.text;
BEGIN
    -- For the usual number, the call would cost more than its work.
    IF id_type <> 'uuid' AND reward_is_plain_number(player) THEN
        canonical := player;
        key := player::bigint;
    ELSE
        parsed := reward_player(player, id_type);
        canonical := parsed.canonical;
        key := parsed.key;
        spelling := nullif(player, key::text);
    END IF;
    IF amount IS NULL OR amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', amount USING ERRCODE = '23514';
    ELSIF source_key IS NOT NULL THEN
        unused := reward_check_source_key(source_key);
    ELSIF source_once THEN
        RAISE 'source_once requires a source key' USING ERRCODE = '23514';
    END IF;
    r := ROW(convert_to(resource, 'UTF8'), token, key, spelling, NULL,
        event, reward_event_key(event, canonical, allow_random_look), item, amount, NULL,
        source_key, source_once IS true, bundle, reward_now_ms(), NULL)::reward_request;
    r.receipt := reward_receipt_draft(r, resource, metadata);
END
$$;

CREATE OR REPLACE FUNCTION reward_is_spend(request jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT request -> 'cost' IS NOT NULL $$;

CREATE OR REPLACE FUNCTION reward_spend_entries(request jsonb, OUT names jsonb, OUT amounts jsonb, OUT costs integer)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    items pg_catalog.jsonb := request -> 'items';
BEGIN
    amounts := request -> 'cost';
    IF jsonb_typeof(amounts) <> 'object' OR amounts = '{}' THEN
        RAISE 'cost must be a JSON object with at least one entry, such as {"gold": 100}' USING ERRCODE = '23514';
    ELSIF request ->> 'source_key' IS NOT NULL THEN
        RAISE 'a spend cannot have a source key' USING ERRCODE = '23514';
    END IF;
    names := reward_item_names(amounts);
    costs := jsonb_array_length(names);
    IF items IS NULL OR items IN ('null', '{}') THEN
        RETURN;
    END IF;
    FOR place IN 0 .. costs - 1 LOOP
        IF items -> (names ->> place) IS NOT NULL THEN
            RAISE 'the item % is in both cost and items', left((names -> place)::text, 130) USING ERRCODE = '23514';
        END IF;
    END LOOP;
    names := names || reward_item_names(items);
    amounts := amounts || items;
    IF jsonb_array_length(names) > 32 THEN
        RAISE 'cost and items must have at most 32 entries together' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_claims(request jsonb, id_type text, OUT claims reward_request[])
LANGUAGE plpgsql AS $$
DECLARE
    unused        pg_catalog.text;
    resource      pg_catalog.text := request ->> 'resource';
    token         bigint := request ->> 'token';
    player        pg_catalog.text := request ->> 'player';
    event         pg_catalog.text := request ->> 'event';
    source_key    pg_catalog.text := request ->> 'source_key';
    source_once   boolean := coalesce((request ->> 'source_once')::boolean, source_key IS NOT NULL);
    is_spend      boolean := reward_is_spend(request);
    -- A source key that pays once also stops a retry under a new event id. A spend is often named by its order's UUID.
    may_be_random boolean := source_once OR is_spend OR (request ->> 'allow_random_look')::boolean;
    amounts       pg_catalog.jsonb := request -> 'items';
    names         pg_catalog.jsonb;
    size          integer;
    item          pg_catalog.text;
    spend         pg_catalog.record;
    unknown       pg_catalog.jsonb := request
        - '{player,event,cost,items,resource,token,unfenced,source_key,source_once,metadata,allow_random_look,blocked_ms}'::text[];
BEGIN
    IF is_spend THEN
        spend := reward_spend_entries(request);
        names := spend.names;
        amounts := spend.amounts;
    ELSE
        names := reward_item_names(amounts);
    END IF;
    IF unknown <> '{}' THEN
        RAISE 'the grant has unknown fields: %', left(unknown::text, 200) USING ERRCODE = '23514';
    ELSIF amounts -> 'undefined' IS NOT NULL THEN
        RAISE 'the item name undefined seems to be built from a missing value' USING ERRCODE = '23514';
    ELSIF token IS NOT NULL THEN
        unused := reward_check_token(resource, token, NULL);
    ELSIF (request ->> 'unfenced')::boolean THEN
        resource := NULL;
        token := 0;
    ELSE
        RAISE 'a grant needs the resource and token of its lease, or unfenced => true' USING ERRCODE = 'FN002';
    END IF;
    unused := reward_check_complete('event id', event, may_be_random, player);
    -- A random id may end in a hyphen, but hardly after nothing but lower-case words.
    IF is_spend AND event ~ '^[a-z:_/-]*[-_/#]$' THEN
        unused := reward_check_complete('event id', event, false, '');
    END IF;
    IF source_key IS NOT NULL THEN
        unused := reward_check_complete('source key', source_key, true, NULL);
    END IF;
    IF id_type = 'uuid' THEN
        player := CASE WHEN NOT reward_is_canonical_uuid(player) THEN reward_wallet_spelling(player) ELSE player END;
    END IF;

    size := jsonb_array_length(names);
    FOR place IN 1 .. size LOOP
        item := names ->> (place - 1);
        claims[place] := reward_claim_request(resource, token, player, id_type,
            event => reward_item_event(event, place),
            item => item,
            amount => reward_item_amount(amounts, item),
            source_key => source_key,
            source_once => source_once,
            allow_random_look => may_be_random,
            bundle => reward_bundle_place(place, size),
            metadata => nullif(request -> 'metadata', 'null'));
        IF is_spend THEN
            claims[place] := reward_spend_claim(claims[place], is_cost => place <= spend.costs);
        END IF;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_outcome(r reward_request, d reward_decision) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF d.outcome = 'replayed' AND d.reversal_id IS NOT NULL THEN
        d.outcome := 'voided';
    END IF;
    IF d.outcome NOT IN ('applied', 'replayed', 'voided') OR (d.outcome = 'voided' AND reward_is_cost(r.item)) THEN
        PERFORM reward_claim_refuse(convert_from(r.resource, 'UTF8'), greatest(r.token, 1), r.event, d);
    END IF;
    RETURN d.outcome;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_grant(requests jsonb, OUT size ledger_number, OUT outcomes text[], OUT claim_ids bigint[],
    OUT wallet text, OUT entries ledger_entry[], OUT owners integer[], OUT claims reward_request[])
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused       text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
    -- The planner builds and frees these 512 KiB once in a session. glibc then keeps twice as much free memory (M_MMAP_THRESHOLD in
    -- mallopt(3)). Otherwise it returns a grant's memory to the kernel at each commit, and the next grant faults it in again.
    ballast      integer := octet_length(repeat(repeat(' ', 1024), 512));
    id_type      text;
    -- The claims to write next, and the positions of their requests.
    round        claims%TYPE;
    places       integer[];
    -- A bundle's first item decides whether it is voided, so its other items wait for a second round.
    later        claims%TYPE;
    later_places integer[];
    place        integer;
    request      jsonb;
    claim        record;
    split        record;
    -- Whether the round is known to have only a new grant.
    is_new       boolean;
    written      record;
    ids          bigint[];
    id           bigint;
    kind         text := 'grant';
    added        record;
BEGIN
    unused := reward_begin(true);
    unused := reward_check_numbering();
    wallet := reward_wallet();
    id_type := reward_player_id_type();
    size := jsonb_array_length(requests);
    FOR place IN 1 .. size LOOP
        request := requests -> (place - 1);
        IF reward_has_ordered_cost(request) THEN
            claims := ARRAY[reward_unsplit_claim(request, id_type)];
        ELSE
            claims := reward_grant_claims(request, id_type);
        END IF;
        claim := claims[1];
        round := round || claim;
        places := places || place;
        CONTINUE WHEN cardinality(claims) = 1;
        later := later || claims[2:];
        later_places := later_places || array_fill(place, ARRAY[cardinality(claims) - 1]);
    END LOOP;
    IF size = 1 AND claim.token > 0 AND claim.source_key IS NULL THEN
        is_new := reward_claim_lock_alone(claim);
    ELSE
        unused := reward_claim_lock(round, 0);
    END IF;
    IF jsonb_path_exists(requests, '$[*].cost') THEN
        IF reward_has_ordered_cost(requests) THEN
            split := reward_split_costs(requests, id_type, round, later, later_places);
            round := split.round;
            later := split.later;
            later_places := split.later_places;
        END IF;
        unused := reward_check_spends(wallet);
        kind := 'spend';
    END IF;

    LOOP
        IF is_new THEN
            ids := reward_claim_store(round, NULL, reward_delivery(wallet));
        ELSE
            written := reward_claim_write_plain(round, reward_delivery(wallet));
            ids := written.ids;
        END IF;
        FOR item IN 1 .. cardinality(round) LOOP
            place := places[item];
            claim := round[item];
            id := ids[item];
            IF id IS NOT NULL THEN
                outcomes[place] := 'applied';
                entries := entries || reward_entry(id, claim);
                owners := owners || place;
            ELSE
                -- A bundle counts as replayed while any of its items is not reversed.
                outcomes[place] := coalesce(
                    nullif(reward_grant_outcome(claim, written.decisions[item]), 'voided'), outcomes[place], 'voided');
                id := reward_receipt_id((written.decisions[item]).receipt);
            END IF;
            claim_ids[place] := coalesce(claim_ids[place], id);
        END LOOP;
        EXIT WHEN later IS NULL;
        is_new := false;
        round := NULL;
        places := NULL;
        FOR item IN 1 .. cardinality(later) LOOP
            CONTINUE WHEN claim_ids[later_places[item]] IS NULL;
            round := round || later[item];
            places := places || later_places[item];
        END LOOP;
        later := NULL;
        EXIT WHEN round IS NULL;
    END LOOP;

    -- The wallet gets one request after another, so that each sees the balances that it would see alone.
    IF later_places IS NOT NULL AND size > 1 THEN
        SELECT array_agg(entries[n]), array_agg(owners[n]) INTO entries, owners
        FROM (SELECT n FROM generate_subscripts(owners, 1) n ORDER BY owners[n], n) ordered;
    END IF;
    IF wallet <> reward_kept_wallet() AND owners IS NOT NULL THEN
        unused := reward_check_guarded(wallet);
    ELSIF wallet = reward_kept_wallet() AND owners IS NOT NULL THEN
        added := reward_add_to_balances(entries, kind);
        IF added.error_code IS NOT NULL THEN
            unused := reward_refuse_additions(added, entries, owners);
        END IF;
        unused := set_config('reward.new_balances', added.balances::text, true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_refusal(code text, message text, violated text) RETURNS reward_grant_result
LANGUAGE sql AS $$ SELECT ROW('refused', NULL, NULL, NULL, code, message, nullif(violated, ''), 0)::reward_grant_result $$;

CREATE OR REPLACE FUNCTION reward_grant_together(requests jsonb, path text, deferred text,
    OUT results reward_grant_result[], OUT applied reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    granted  pg_catalog.record := ledger_internal_grant(requests);
    owners   integer[] := granted.owners;
    owner    integer;
    kinds    pg_catalog.text[];
    entry    pg_catalog.record;
    place    integer := 0;
    outcome  pg_catalog.text;
    balances pg_catalog.jsonb[];
BEGIN
    IF granted.wallet IS NOT NULL AND owners IS NOT NULL THEN
        IF granted.wallet = reward_kept_wallet() THEN
            applied.balances := current_setting('reward.new_balances')::bigint[];
        ELSE
            FOREACH owner IN ARRAY owners LOOP
                kinds := kinds || CASE WHEN reward_is_spend(requests -> (owner - 1)) THEN 'spend' ELSE 'grant' END;
            END LOOP;
            path := reward_wallet_path(granted.wallet, path);
            applied := reward_wallet_apply(granted.wallet, granted.entries, kinds, path, deferred);
            IF applied.error_code IS NOT NULL THEN
                IF granted.size > 1 THEN
                    results := reward_wallet_refusals(granted.wallet, granted.entries, kinds, owners, path, deferred);
                END IF;
                RETURN;
            END IF;
        END IF;
        FOREACH entry IN ARRAY granted.entries LOOP
            place := place + 1;
            owner := owners[place];
            balances[owner] := coalesce(balances[owner], '{}') || jsonb_build_object(entry.item, applied.balances[place]::text);
        END LOOP;
    END IF;
    IF reward_has_ordered_cost(requests) THEN
        balances := reward_balances_with_splits(balances);
    END IF;
    FOR place IN 1 .. granted.size LOOP
        outcome := granted.outcomes[place];
        results := results || ROW(outcome, granted.claim_ids[place],
            CASE outcome WHEN 'applied' THEN reward_delivery(granted.wallet) END,
            balances[place], NULL, NULL, NULL, 0)::reward_grant_result;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_one(request jsonb, path text) RETURNS reward_grant_result
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text;
    limited boolean := reward_limit_lock_waits();
    granted pg_catalog.record;
BEGIN
    IF request ->> 'token' IS NOT NULL THEN
        unused := ledger_take_over(request ->> 'resource', (request ->> 'token')::bigint);
    END IF;
    granted := reward_grant_together(jsonb_build_array(request), path, NULL);
    unused := reward_check_applied(granted.applied);
    unused := reward_lift_lock_limit(limited);
    RETURN granted.results[1];
END
$$;

CREATE OR REPLACE FUNCTION ledger_grant(player text, event text, items jsonb,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    source_key text DEFAULT NULL, source_once boolean DEFAULT NULL, metadata jsonb DEFAULT NULL, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object(
        'player', player, 'event', event, 'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced,
        'source_key', source_key, 'source_once', source_once, 'metadata', metadata, 'allow_random_look', allow_random_look), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_grant(player bigint, event text, items jsonb,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    source_key text DEFAULT NULL, source_once boolean DEFAULT NULL, metadata jsonb DEFAULT NULL, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object(
        'player', player, 'event', event, 'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced,
        'source_key', source_key, 'source_once', source_once, 'metadata', metadata, 'allow_random_look', allow_random_look), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_grant(player uuid, event text, items jsonb,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    source_key text DEFAULT NULL, source_once boolean DEFAULT NULL, metadata jsonb DEFAULT NULL, allow_random_look boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object(
        'player', player, 'event', event, 'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced,
        'source_key', source_key, 'source_once', source_once, 'metadata', metadata, 'allow_random_look', allow_random_look), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend(player text, event text, cost jsonb, items jsonb DEFAULT NULL,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false, metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event, 'cost', reward_plain_cost(cost),
        'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend(player bigint, event text, cost jsonb, items jsonb DEFAULT NULL,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false, metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event, 'cost', reward_plain_cost(cost),
        'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend(player uuid, event text, cost jsonb, items jsonb DEFAULT NULL,
    resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false, metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event, 'cost', reward_plain_cost(cost),
        'items', items, 'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := result.balances;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_record_paid(player text, event text, items jsonb DEFAULT NULL,
    cost jsonb DEFAULT NULL, source_key text DEFAULT NULL, adopted boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
    request jsonb := jsonb_build_object('player', player, 'event', event, 'items', items, 'source_key', source_key,
        'unfenced', true, 'allow_random_look', true, 'metadata', CASE WHEN adopted THEN '{"ledger.adopted": "true"}'::jsonb END);
    granted record;
BEGIN
    IF cost IS NOT NULL THEN
        request := request || jsonb_build_object('cost', reward_plain_cost(cost));
    END IF;
    granted := ledger_internal_grant(jsonb_build_array(request));
    IF granted.wallet IS NULL THEN
        RAISE 'the outbox would deliver this event again; first register the wallet function with ledger_set_wallet'
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
    unused := reward_check_own_wallet(granted.wallet);
    outcome := granted.outcomes[1];
    claim_id := granted.claim_ids[1];
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_record_paid(player bigint, event text, items jsonb DEFAULT NULL,
    cost jsonb DEFAULT NULL, source_key text DEFAULT NULL, adopted boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
    request jsonb := jsonb_build_object('player', player, 'event', event, 'items', items, 'source_key', source_key,
        'unfenced', true, 'allow_random_look', true, 'metadata', CASE WHEN adopted THEN '{"ledger.adopted": "true"}'::jsonb END);
    granted record;
BEGIN
    IF cost IS NOT NULL THEN
        request := request || jsonb_build_object('cost', reward_plain_cost(cost));
    END IF;
    granted := ledger_internal_grant(jsonb_build_array(request));
    IF granted.wallet IS NULL THEN
        RAISE 'the outbox would deliver this event again; first register the wallet function with ledger_set_wallet'
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
    unused := reward_check_own_wallet(granted.wallet);
    outcome := granted.outcomes[1];
    claim_id := granted.claim_ids[1];
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_record_paid(player uuid, event text, items jsonb DEFAULT NULL,
    cost jsonb DEFAULT NULL, source_key text DEFAULT NULL, adopted boolean DEFAULT false,
    OUT outcome text, OUT claim_id ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
    request jsonb := jsonb_build_object('player', player, 'event', event, 'items', items, 'source_key', source_key,
        'unfenced', true, 'allow_random_look', true, 'metadata', CASE WHEN adopted THEN '{"ledger.adopted": "true"}'::jsonb END);
    granted record;
BEGIN
    IF cost IS NOT NULL THEN
        request := request || jsonb_build_object('cost', reward_plain_cost(cost));
    END IF;
    granted := ledger_internal_grant(jsonb_build_array(request));
    IF granted.wallet IS NULL THEN
        RAISE 'the outbox would deliver this event again; first register the wallet function with ledger_set_wallet'
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
    unused := reward_check_own_wallet(granted.wallet);
    outcome := granted.outcomes[1];
    claim_id := granted.claim_ids[1];
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_trial(wallet text, entries ledger_entry[], kinds text[], owners integer[], places integer[],
    path text, deferred text, OUT refusals reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    request pg_catalog.record;
    result  pg_catalog.record;
BEGIN
    FOR request IN
        SELECT owners[n] AS place, array_agg(entries[n] ORDER BY n) AS entries, array_agg(kinds[n]) AS kinds
        FROM generate_subscripts(owners, 1) n WHERE owners[n] = ANY (places) GROUP BY 1 ORDER BY 1
    LOOP
        result := reward_wallet_apply(wallet, request.entries, request.kinds, path, deferred);
        IF result.error_code IS NOT NULL THEN
            refusals[request.place] := reward_grant_refusal(result.error_code, result.error_message, result.error_constraint);
        END IF;
    END LOOP;
    RAISE SQLSTATE 'FN0OK';
EXCEPTION WHEN SQLSTATE 'FN0OK' THEN
    NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_refusals(wallet text, entries ledger_entry[], kinds text[], owners integer[], path text,
    deferred text, OUT refusals reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    in_turn refusals%TYPE := reward_wallet_trial(wallet, entries, kinds, owners, owners, path, deferred);
    alone   refusals%TYPE;
BEGIN
    FOR place IN 1 .. coalesce(array_upper(in_turn, 1), 0) LOOP
        CONTINUE WHEN (in_turn[place]).outcome IS NULL;
        alone := reward_wallet_trial(wallet, entries, kinds, owners, ARRAY[place], path, deferred);
        IF (alone[place]).error_code = (in_turn[place]).error_code
            AND (alone[place]).error_constraint IS NOT DISTINCT FROM (in_turn[place]).error_constraint THEN
            refusals[place] := alone[place];
        END IF;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_take_over(request jsonb, OUT takeovers integer, OUT error_code text, OUT error_message text)
LANGUAGE plpgsql AS $$
DECLARE
    earlier integer := reward_takeovers();
BEGIN
    takeovers := 0;
    IF (request ->> 'blocked_ms')::numeric >= 500 AND request ->> 'token' IS NOT NULL THEN
        PERFORM reward_end_earlier_holders(request ->> 'resource', (request ->> 'token')::bigint, reward_mark_hash(request ->> 'resource'));
        takeovers := reward_takeovers() - earlier;
    END IF;
EXCEPTION WHEN SQLSTATE 'FN000' OR data_exception THEN
    error_code := SQLSTATE;
    error_message := SQLERRM;
END
$$;

CREATE OR REPLACE FUNCTION reward_raise_fences(requests jsonb, OUT results reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
    fence  pg_catalog.record;
BEGIN
    FOR fence IN
        SELECT request, place FROM jsonb_array_elements(requests) WITH ORDINALITY listed (request, place)
        WHERE request @> '{"raise_fence": true}' ORDER BY request ->> 'resource' COLLATE "C"
    LOOP
        IF fence.request - '{raise_fence,resource,token,blocked_ms}'::text[] <> '{}' THEN
            RAISE 'a request with raise_fence has only the fields resource, token and blocked_ms' USING ERRCODE = '23514';
        END IF;
        unused := ledger_fence(fence.request ->> 'resource', (fence.request ->> 'token')::bigint);
        results[fence.place] := ROW('applied', NULL, NULL, NULL, NULL, NULL, NULL, 0)::reward_grant_result;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_group(requests jsonb, path text, deferred text, OUT results reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    unused   pg_catalog.text;
    size     integer := jsonb_array_length(requests);
    granted  pg_catalog.record;
    hint     pg_catalog.text;
    detail   pg_catalog.text;
    violated pg_catalog.text;
    -- The requests that have no result yet, with their positions and results.
    rest     pg_catalog.jsonb;
    places   integer[];
    retried  results%TYPE;
BEGIN
    BEGIN
        IF requests @> '[{"raise_fence": true}]' THEN
            results := reward_raise_fences(requests);
        ELSE
            granted := reward_grant_together(requests, path, deferred);
            results := granted.results;
            IF (granted.applied).error_code IS NULL THEN
                RETURN;
            END IF;
            unused := reward_check_applied(granted.applied);
        END IF;
    EXCEPTION
        WHEN lock_not_available OR deadlock_detected THEN
            -- The caller's transaction keeps its earlier locks, so repeating only the request would deadlock again.
            IF SQLSTATE = '40P01' AND deferred IS NULL THEN
                RAISE;
            END IF;
            -- From now on the statement collects locks one request at a time, so it must not wait for more. 0 would mean no limit.
            unused := set_config('lock_timeout', '1ms', true);
            IF size = 1 THEN
                results := ARRAY(
                    SELECT ROW(CASE WHEN error_code IS NULL THEN 'blocked' ELSE 'refused' END, NULL, NULL, NULL,
                        error_code, error_message, NULL, takeovers)::reward_grant_result
                    FROM reward_grant_take_over(requests -> 0));
                RETURN;
            END IF;
        WHEN SQLSTATE 'FN000' OR data_exception OR integrity_constraint_violation OR program_limit_exceeded
            OR SQLSTATE '55000' THEN
            GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, detail = PG_EXCEPTION_DETAIL, violated = CONSTRAINT_NAME;
            IF starts_with(SQLSTATE, '55') AND violated NOT IN ('spends', 'balances') THEN
                RAISE;
            ELSIF size = 1 THEN
                results[1] := reward_grant_refusal(SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), violated);
                RETURN;
            ELSIF SQLSTATE = 'FN010' AND detail <> '' THEN
                -- From reward_refuse_additions.
                results := detail;
            END IF;
    END;

    IF results IS NULL THEN
        FOR place IN 1 .. size LOOP
            results[place] := (reward_grant_group(jsonb_build_array(requests -> (place - 1)), path, deferred))[1];
        END LOOP;
        RETURN;
    END IF;

    SELECT jsonb_agg(requests -> (place - 1) ORDER BY place), array_agg(place ORDER BY place) INTO rest, places
    FROM generate_series(1, size) place WHERE (results[place]).outcome IS NULL;
    IF rest IS NOT NULL THEN
        retried := reward_grant_group(rest, path, deferred);
        FOR n IN 1 .. cardinality(places) LOOP
            results[places[n]] := retried[n];
        END LOOP;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_grant_after_writes(requests jsonb, path text, OUT results reward_grant_result[])
LANGUAGE plpgsql AS $$
BEGIN
    results := reward_grant_group(requests, path, NULL);
    IF (results[1]).outcome <> 'blocked' OR (results[1]).takeovers > 0 THEN
        RETURN;
    END IF;
    PERFORM FROM reward_marked_transactions(reward_mark_hash(requests -> 0 ->> 'resource'))
    WHERE highest < reward_bigint(requests -> 0 ->> 'token');
    IF NOT FOUND THEN
        PERFORM reward_set_lock_timeout(reward_deadlock_wait());
        results := reward_grant_group(requests, path, NULL);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_grant_many(requests jsonb)
RETURNS TABLE (outcome text, claim_id ledger_number, delivery text, balances jsonb,
    error_code text, error_message text, error_constraint text, takeovers integer)
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    size   integer := CASE jsonb_typeof(requests) WHEN 'array' THEN jsonb_array_length(requests) ELSE 0 END;
    -- A single request may be part of the caller's transaction, whose earlier writes need not satisfy deferred constraints yet.
    checks text := CASE WHEN size > 1 THEN 'settle' WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
BEGIN
    IF size NOT BETWEEN 1 AND 1000 THEN
        RAISE 'requests must be a JSON array of 1 to 1000 grants' USING ERRCODE = '23514';
    END IF;
    FOREACH outcome, claim_id, delivery, balances, error_code, error_message, error_constraint, takeovers
        IN ARRAY CASE WHEN checks IS NULL THEN reward_grant_after_writes(requests, path) ELSE reward_grant_group(requests, path, checks) END
    LOOP
        RETURN NEXT;
    END LOOP;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_reverse(claim_ids bigint[], reason text, at_ms bigint, credited boolean DEFAULT false)
RETURNS SETOF bigint LANGUAGE plpgsql AS $$
DECLARE
    ids         bigint[];
    conflicting bigint;
BEGIN
    WITH claims AS MATERIALIZED (
        SELECT place, c.claim_id, c.player_id, c.reward_event_id, c.item, c.amount,
            CASE WHEN reward_is_cost(c.item) THEN reward_check_spends(reward_wallet()) END,
            (SELECT reward_check_outbox() WHERE reward_bound_settings() = '{}' AND reward_wallet() IS NULL),
            CASE WHEN reward_may_have_parts(c.receipt) THEN reward_parts_to_return(c.player_id, c.claim_id, c.reward_event_id) END AS parts,
            CASE WHEN credited IS NOT true THEN 'pending' WHEN grant_state = 'delivered' THEN 'delivered' ELSE 'dead' END AS state
        FROM (SELECT id, min(ordinality) AS place FROM unnest(claim_ids) WITH ORDINALITY id GROUP BY id) wanted,
            LATERAL (SELECT * FROM reward_claim WHERE claim_id = id LIMIT 1) c, reward_outbox_state_row(id) grant_state
        WHERE (SELECT true FROM reward_reversal v WHERE v.claim_id = id) IS NULL
    ), numbered AS (
        SELECT nextval('reward_claim_number') AS id, * FROM (
            SELECT place, NULL AS nth_part, claim_id, player_id, reward_event_id, item, amount, state FROM claims
            UNION ALL
            SELECT place, ordinality, p.claim_id, p.player_id, p.reward_event_id, p.item, p.amount, 'delivered'
            FROM claims, unnest(parts) WITH ORDINALITY part, LATERAL (SELECT * FROM reward_claim WHERE claim_id = part LIMIT 1) p
            WHERE parts <> '{}'
            ORDER BY place, nth_part NULLS LAST) ordered
    ), reversals AS (
        INSERT INTO reward_reversal (claim_id, reversal_id, player_id, reward_event_id, at_ms, reason)
        SELECT claim_id, id, player_id, reward_event_id, at_ms, reason FROM numbered
    ), deliveries AS (
        INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part, state, due_ms, ended_ms, epoch, tries, in_doubt, note)
        SELECT id, player_id, reward_event_id, claim_id, reward_partition(player_id), state,
            CASE WHEN state = 'pending' THEN at_ms END, CASE WHEN state <> 'pending' THEN reward_now_ms() END, 0, 0, false,
            CASE state WHEN 'pending' THEN '' WHEN 'delivered' THEN 'credited' ELSE reward_undelivered_grant_note() END
        FROM numbered
    ), inserted AS (
        INSERT INTO reward_ledger (id, player_id, reward_event_id, item, amount, created_at)
        SELECT id, player_id, reward_event_id, item, -amount, timestamptz 'epoch' + at_ms * interval '1 millisecond' FROM numbered
        ON CONFLICT DO NOTHING RETURNING id
    )
    SELECT ARRAY(SELECT id FROM numbered WHERE nth_part IS NULL),
        (SELECT min(claim_id) FROM numbered WHERE id NOT IN (SELECT id FROM inserted))
    INTO ids, conflicting;
    IF conflicting IS NOT NULL THEN
        RAISE 'the reversal of claim % conflicts with a ledger row', conflicting USING ERRCODE = 'XX001';
    END IF;
    RETURN QUERY SELECT unnest(ids);
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_spelled(player bigint, event text, canonical text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM (SELECT * FROM reward_claim_of(player, event) UNION ALL SELECT * FROM reward_claim_first(player, canonical)) c
    ORDER BY c.reward_event_id <> event LIMIT 1
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_bundle(first_id bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN first_id || ARRAY(
        SELECT c.claim_id FROM reward_claim head, reward_receipt_extras(head.receipt) extras,
            reward_bundle_size(extras.bundle) size, generate_series(2, size) place,
            reward_claim_of(head.player_id, reward_item_event(head.reward_event_id, place)) c
        WHERE head.claim_id = first_id AND (reward_receipt_extras(c.receipt)).bundle = reward_bundle_place(place, size)
        ORDER BY place);
END
$$;

CREATE OR REPLACE FUNCTION reward_void_event(player text, event text, reason text, credited boolean DEFAULT false) RETURNS SETOF bigint
LANGUAGE plpgsql AS $$
DECLARE
    parsed    pg_catalog.record := reward_player(player);
    canonical pg_catalog.text := reward_event_key(event, parsed.canonical, true);
    granted   pg_catalog.record;
    holder    pg_catalog.text;
BEGIN
    PERFORM reward_receipt_text('reason', reason, 1, 256), reward_begin(true), reward_check_numbering();
    PERFORM reward_lock_subject(parsed.key::text);
    SELECT c.*, (reward_receipt_extras(c.receipt)).bundle INTO granted FROM reward_claim_spelled(parsed.key, event, canonical) c;
    holder := coalesce(granted.player_text, granted.player_id::text,
        (SELECT player_text FROM reward_void WHERE player_id = parsed.key AND event_key = canonical));

    IF reward_player_canonical(holder) <> reward_player_canonical(player) THEN
        RAISE 'the event id % was already used with a different player_id', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSIF reward_is_later_item(granted.bundle) THEN
        RAISE 'the event id % belongs to one item of a bundle; void the bundle', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSIF granted.claim_id IS NOT NULL THEN
        RETURN QUERY SELECT reward_reverse(reward_claims_of_bundle(granted.claim_id), reason, reward_now_ms(), credited);
    ELSIF holder IS NULL THEN
        INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason)
        VALUES (parsed.key, canonical, player, event, reward_now_ms(), reason);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_source(source_key text) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE AS $$
DECLARE
    first pg_catalog.record;
    next  pg_catalog.record;
    after pg_catalog.text;
    ids   bigint[];
BEGIN
    SELECT claim_id, player_id, reward_event_id || '#' AS prefix, (reward_receipt_extras(receipt)).source_once INTO first
    FROM reward_claim WHERE redeemed_source = source_key;
    IF first.source_once THEN
        -- The size of the first one's bundle is no limit: 0.8.0 could claim the items of a larger bundle one by one.
        after := first.prefix;
        LOOP
            SELECT claim_id, reward_event_id, receipt INTO next FROM reward_claim
            WHERE (player_id, reward_event_id) > (first.player_id, after) AND player_id <= first.player_id
            ORDER BY player_id, reward_event_id LIMIT 1;
            EXIT WHEN starts_with(next.reward_event_id, first.prefix) IS NOT true;
            IF (reward_receipt_extras(next.receipt)).source_key = source_key THEN
                ids := ids || next.claim_id;
            END IF;
            after := next.reward_event_id;
        END LOOP;
        RETURN QUERY SELECT unnest(ids || first.claim_id) ORDER BY 1;
    ELSIF FOUND THEN
        -- Whole keys are compared, so that no other index than reward_ledger_player gives the order.
        RETURN QUERY
            SELECT l.id FROM reward_ledger l, LATERAL (
                SELECT receipt FROM reward_claim WHERE claim_id = l.id AND position(convert_to(source_key, 'UTF8') IN receipt) > 0 LIMIT 1) c
            WHERE (l.player_id, l.id) >= (first.player_id, first.claim_id) AND l.player_id <= first.player_id
                AND (reward_receipt_extras(c.receipt)).source_key = source_key
            ORDER BY l.player_id, l.id;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_lock_source(source_key text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_lock_subject(player_id::text) FROM reward_claim WHERE redeemed_source = source_key;
    IF FOUND THEN
        PERFORM reward_lock_subject(source_key);
        RETURN;
    END IF;
    BEGIN
        PERFORM reward_lock_subject(source_key);
        IF EXISTS (SELECT FROM reward_claim WHERE redeemed_source = source_key) THEN
            RAISE SQLSTATE 'FN0OK';
        END IF;
    EXCEPTION WHEN SQLSTATE 'FN0OK' THEN
        -- The key was redeemed meanwhile. The rollback has released it, so that its player comes first.
        PERFORM reward_lock_source(source_key);
    END;
END
$$;

CREATE OR REPLACE FUNCTION reward_void_source(source_key text, reason text, credited boolean DEFAULT false) RETURNS SETOF bigint
LANGUAGE plpgsql AS $$
DECLARE
    now_ms bigint;
BEGIN
    PERFORM reward_check_source_key(source_key), reward_receipt_text('reason', reason, 1, 256);
    PERFORM reward_begin(true), reward_check_numbering();
    PERFORM reward_lock_source(source_key);
    now_ms := reward_now_ms();
    INSERT INTO reward_void (player_id, event_key, player_text, reward_event_id, at_ms, reason)
    VALUES (0, 'source_key ' || source_key, '', '', now_ms, reason) ON CONFLICT DO NOTHING;
    RETURN QUERY SELECT reward_reverse(ARRAY(SELECT reward_claims_of_source(source_key)), reason, now_ms, credited);
END
$$;

CREATE OR REPLACE FUNCTION reward_void_kind(entries ledger_entry[]) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN (entries[1]).amount > 0 THEN 'spend_reversal' ELSE 'reversal' END
$$;

CREATE OR REPLACE FUNCTION reward_refund_entries(wallet text, ids bigint[], OUT entries ledger_entry[])
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
    added  pg_catalog.record;
BEGIN
    entries := ARRAY(SELECT ROW(e.*)::ledger_entry FROM reward_entries(ids) e);
    IF wallet <> reward_kept_wallet() AND ids <> '{}' THEN
        unused := reward_check_guarded(wallet);
    ELSIF wallet = reward_kept_wallet() AND ids <> '{}' THEN
        added := reward_add_to_balances(entries, reward_void_kind(entries));
        unused := reward_check_holdable(added, reward_void_kind(entries));
        unused := set_config('reward.new_balances', added.balances::text, true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_void(by_source boolean, subject text, event text, reason text,
    OUT wallet text, OUT entries ledger_entry[], OUT held ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(held), 0)).schema || ', pg_temp', true);
    ids    bigint[];
BEGIN
    unused := reward_begin(true);
    wallet := reward_wallet();
    -- Older calls may have granted an incomplete id, which must remain voidable.
    IF by_source THEN
        PERFORM reward_check_complete('source key', subject, true, NULL)
        WHERE NOT EXISTS (SELECT FROM reward_claim WHERE redeemed_source = subject);
        ids := ARRAY(SELECT reward_void_source(subject, reason, wallet IS NOT NULL));
    ELSE
        PERFORM reward_check_complete('event id', event, true, NULL)
        FROM reward_player(subject) p WHERE NOT EXISTS (SELECT FROM reward_claim_of(p.key, event));
        ids := ARRAY(SELECT reward_void_event(subject, event, reason, wallet IS NOT NULL));
    END IF;
    held := cardinality(ids);
    ids := ARRAY(SELECT id FROM unnest(ids) id WHERE (SELECT state FROM reward_outbox WHERE claim_id = id) <> 'dead');
    held := held - cardinality(ids);
    entries := reward_refund_entries(wallet, ids);
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_hold(reversal bigint, problem text, OUT id ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
BEGIN
    IF reward_keeps_balances() THEN
        RAISE 'only the ledger may write its balances, and it has applied that reversal' USING ERRCODE = 'FN011';
    END IF;
    unused := reward_outbox_hold(reversal, problem);
    id := reversal;
END
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_subject(by_source boolean, subject text, event text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF by_source THEN
        RETURN ARRAY(SELECT reward_claims_of_source(subject));
    END IF;
    RETURN reward_claims_of_event(subject, event);
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_reversals(by_source boolean, subject text, event text,
    OUT reversals ledger_number, OUT delivery text, OUT problem text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(reversals), 0)).schema || ', pg_temp', true);
    claims bigint[] := reward_claims_of_subject(by_source, subject, event);
    ids    bigint[] := reward_refunds_of(claims);
BEGIN
    reversals := cardinality(ids);
    delivery := reward_least_delivery(ids);
    IF delivery = 'delivered' THEN
        delivery := 'outbox';
    ELSIF delivery IN ('dead_letter', 'discarded') THEN
        problem := coalesce(
            (SELECT 'still owed: ' || string_agg(format('%s %s', -amount, item), ', ' ORDER BY first) || '; ' || min(cause)
                FROM (SELECT o.item, sum(o.amount), min(o.id), min(o.problem) FROM reward_owed(ids) o GROUP BY 1) sums (item, amount, first, cause)),
            (SELECT min(note) FROM reward_outbox WHERE claim_id = ANY (ids) AND state = 'dead'),
            'the reversal was discarded');
        delivery := 'dead_letter';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_take_back(wallet text, entries ledger_entry[], path text, deferred text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    kind   pg_catalog.text := reward_void_kind(entries);
    result pg_catalog.record;
BEGIN
    path := reward_wallet_path(wallet, path);
    FOR place IN 1 .. cardinality(entries) LOOP
        result := reward_wallet_apply(wallet, entries[place:place], ARRAY[kind], path, deferred);
        IF result.error_code IS NULL THEN
            balances := coalesce(balances, '{}') || jsonb_build_object((entries[place]).item, result.balances[1]::text);
        ELSE
            PERFORM reward_check_holdable(result, kind), ledger_internal_hold((entries[place]).id, result.error_message);
        END IF;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_apply_refunds(wallet text, entries ledger_entry[], path text, deferred text, OUT balances jsonb)
LANGUAGE plpgsql AS $$
BEGIN
    IF wallet = reward_kept_wallet() THEN
        SELECT jsonb_object_agg(e.item, (current_setting('reward.new_balances')::text[])[e.ordinality] ORDER BY e.ordinality)
        INTO balances FROM unnest(entries) WITH ORDINALITY e;
    ELSIF wallet IS NOT NULL THEN
        balances := reward_take_back(wallet, entries, path, deferred);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund(by_source boolean, subject text, event text, reason text, wait interval, path text,
    OUT outcome text, OUT reversals bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused pg_catalog.text := reward_set_lock_timeout(wait);
    -- The caller's own earlier writes may not satisfy their deferred constraints yet.
    checks pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    voided pg_catalog.record;
    owed   pg_catalog.record;
BEGIN
    voided := ledger_internal_void(by_source, subject, event, reason);
    reversals := cardinality(voided.entries) + voided.held;
    balances := reward_apply_refunds(voided.wallet, voided.entries, path, checks);
    outcome := CASE reversals WHEN 0 THEN 'voided' ELSE 'reversed' END;
    owed := ledger_internal_reversals(by_source, subject, event);
    delivery := owed.delivery;
    problem := owed.problem;
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_event(player text, event text, reason text, wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT reversals ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(reversals), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT * INTO outcome, reversals, delivery, balances, problem FROM reward_refund(false, player::text, event, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_event(player bigint, event text, reason text, wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT reversals ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(reversals), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT * INTO outcome, reversals, delivery, balances, problem FROM reward_refund(false, player::text, event, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_event(player uuid, event text, reason text, wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT reversals ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(reversals), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT * INTO outcome, reversals, delivery, balances, problem FROM reward_refund(false, player::text, event, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_source_key(source_key text, reason text, wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT reversals ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(reversals), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT * INTO outcome, reversals, delivery, balances, problem FROM reward_refund(true, source_key, NULL, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_take_part(purchase reward_claim, refunded bigint, price bigint, reason text,
    OUT entry ledger_entry, OUT r reward_request)
LANGUAGE plpgsql AS $$
DECLARE
    extras pg_catalog.record := reward_receipt_extras(purchase.receipt);
BEGIN
    -- The operator / would round the share up to its scale.
    SELECT div(purchase.amount::numeric * refunded, price) - coalesce(sum(p.amount), 0),
        reward_part_prefix(purchase.claim_id) || (count(*) + 1)::text
    INTO r.amount, r.event FROM reward_parts_of(purchase.player_id, purchase.claim_id) p;
    IF r.amount <= 0 THEN
        RETURN;
    END IF;
    r.token := 0;
    r.player_id := purchase.player_id;
    r.player_text := purchase.player_text;
    r.event_key := r.event;
    r.item := purchase.item;
    r.source_key := extras.source_key;
    r.at_ms := reward_now_ms();
    r.receipt := reward_receipt_draft(r, NULL, jsonb_build_object('event', reward_bundle_event(purchase.reward_event_id, extras.bundle),
        'price', price::text, 'reason', reason, 'refunded', refunded::text)) || reward_part_field();
    r.item := reward_cost_prefix() || r.item;
    -- Only an entry with an outbox row can become a dead letter.
    entry := reward_entry((reward_claim_store(ARRAY[r], NULL, 'caller'))[1], r);
END
$$;

CREATE OR REPLACE FUNCTION reward_refundable_claims(source_key text) RETURNS SETOF reward_claim
LANGUAGE plpgsql STABLE AS $$
DECLARE
    first pg_catalog.record;
    claim pg_catalog.record;
BEGIN
    IF EXISTS (SELECT FROM reward_void WHERE player_id = 0 AND event_key = 'source_key ' || source_key) THEN
        RETURN;
    END IF;
    SELECT claim_id, (reward_receipt_extras(receipt)).source_once INTO first FROM reward_claim WHERE redeemed_source = source_key;
    IF NOT FOUND THEN
        RAISE 'no purchase with the source key % has been granted; send the refund again after its grant', source_key
            USING ERRCODE = 'FN012';
    ELSIF NOT first.source_once THEN
        RAISE 'the source key % may pay for several events, so it has no one price; void the key or one of its events', source_key
            USING ERRCODE = 'FN003', CONSTRAINT = 'source_key';
    END IF;
    FOR claim IN
        SELECT c.* FROM unnest(reward_claims_of_bundle(first.claim_id)) WITH ORDINALITY AS item (id, place),
            LATERAL (SELECT * FROM reward_claim WHERE claim_id = id LIMIT 1) c
        WHERE (SELECT true FROM reward_reversal v WHERE v.claim_id = id) IS NULL ORDER BY place
    LOOP
        IF reward_outbox_state(claim.claim_id) <> 'delivered' THEN
            RAISE 'the purchase with the source key % has not reached the wallet; retry its dead letter, and send the refund again',
                source_key USING ERRCODE = 'FN012';
        END IF;
        RETURN NEXT claim;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_refund_part(source_key text, refunded bigint, price bigint, reason text,
    OUT outcome text, OUT wallet text, OUT entries ledger_entry[], OUT size ledger_number, OUT balances bigint[])
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
    added  record;
BEGIN
    IF price IS NULL OR price < 1 THEN
        RAISE 'the price must be 1 or more, not %', price USING ERRCODE = '23514';
    ELSIF refunded IS NULL OR refunded NOT BETWEEN 0 AND price - 1 THEN
        RAISE 'refunded must be from 0 to the price, not %; pass the total that has been refunded so far', refunded
            USING ERRCODE = '23514';
    END IF;
    PERFORM reward_check_source_key(source_key), reward_receipt_text('reason', reason, 1, 256);
    PERFORM reward_begin(true), reward_check_numbering();
    PERFORM reward_check_complete('source key', source_key, true, NULL)
    WHERE NOT EXISTS (SELECT FROM reward_claim WHERE redeemed_source = source_key);
    wallet := reward_wallet();
    IF (wallet = reward_wallet_setting('wallet_spends')) IS NOT true THEN
        RAISE 'a partial refund needs a wallet function that takes spends; void the whole purchase, or register it with '
            'ledger_set_wallet(%, spends => true)%', coalesce(quote_literal(wallet), 'its name'),
            CASE WHEN wallet IS NULL THEN ', or let the ledger keep the balances: ' || reward_keep_remedy() ELSE '' END
            USING ERRCODE = '55000', CONSTRAINT = 'spends';
    END IF;
    unused := reward_lock_source(source_key);

    SELECT CASE count(*) WHEN 0 THEN 'voided' ELSE 'replayed' END, array_agg(part.entry) FILTER (WHERE (part.entry).id IS NOT NULL)
    INTO outcome, entries FROM reward_refundable_claims(source_key) purchase, reward_take_part(purchase, refunded, price, reason) part;
    size := coalesce(cardinality(entries), 0);
    IF size = 0 THEN
        RETURN;
    END IF;
    outcome := 'applied';
    unused := reward_check_guarded(wallet);
    IF wallet = reward_kept_wallet() THEN
        -- This kind allows a debt, and reports an overflow as a rejection.
        added := reward_add_to_balances(entries, 'spend_reversal');
        unused := reward_check_applied(added);
        balances := added.balances;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund_part(source_key text, refunded bigint, price bigint, reason text, wait interval, path text,
    OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused pg_catalog.text := reward_set_lock_timeout(wait);
    -- The caller's own earlier writes may not satisfy their deferred constraints yet.
    checks pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    taken  pg_catalog.record := ledger_internal_refund_part(source_key, refunded, price, reason);
BEGIN
    outcome := taken.outcome;
    entries := taken.size;
    IF entries = 0 THEN
        RETURN;
    END IF;
    delivery := 'wallet';
    IF taken.wallet = reward_kept_wallet() THEN
        SELECT jsonb_object_agg(e.item, taken.balances[e.ordinality]::text) INTO balances FROM unnest(taken.entries) WITH ORDINALITY e;
    ELSE
        balances := reward_take_back(taken.wallet, taken.entries, path, checks);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund_share(source_key text, refunded bigint, price bigint, reason text, wait interval, path text,
    OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    owed pg_catalog.record;
BEGIN
    IF refunded = price AND price > 0 THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund(true, source_key, NULL, reason, wait, path);
        outcome := replace(outcome, 'reversed', 'applied');
    ELSE
        SELECT * INTO outcome, entries, delivery, balances FROM reward_refund_part(source_key, refunded, price, reason, wait, path);
        owed := ledger_internal_reversals(true, source_key, NULL);
        IF owed.delivery = 'dead_letter' AND outcome <> 'voided' THEN
            delivery := owed.delivery;
            problem := owed.problem;
        END IF;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_refund_part(source_key text, refunded bigint, price bigint, reason text,
    wait interval DEFAULT '5 seconds',
    OUT outcome text, OUT entries ledger_number, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(entries), 0)).schema || ', pg_temp', true);
BEGIN
    SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund_share(source_key, refunded, price, reason, wait, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_refunded(player text, event text)
RETURNS TABLE (item text, amount ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(amount), 0)).schema || ', pg_temp', true);
BEGIN
    PERFORM FROM ledger_get(player, event) g WHERE g.source_key IS NOT NULL;
    IF FOUND THEN
        RETURN QUERY SELECT key, value::ledger_number FROM jsonb_each_text(current_setting('reward.refunded')::jsonb)
            ORDER BY key COLLATE "C";
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_refunded(player bigint, event text)
RETURNS TABLE (item text, amount ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(amount), 0)).schema || ', pg_temp', true);
BEGIN
    PERFORM FROM ledger_get(player, event) g WHERE g.source_key IS NOT NULL;
    IF FOUND THEN
        RETURN QUERY SELECT key, value::ledger_number FROM jsonb_each_text(current_setting('reward.refunded')::jsonb)
            ORDER BY key COLLATE "C";
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_refunded(player uuid, event text)
RETURNS TABLE (item text, amount ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(amount), 0)).schema || ', pg_temp', true);
BEGIN
    PERFORM FROM ledger_get(player, event) g WHERE g.source_key IS NOT NULL;
    IF FOUND THEN
        RETURN QUERY SELECT key, value::ledger_number FROM jsonb_each_text(current_setting('reward.refunded')::jsonb)
            ORDER BY key COLLATE "C";
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_split_cost(player_id text, cost jsonb, OUT split jsonb)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    canonical pg_catalog.text := reward_balance_player(player_id);
    amount    bigint := cost ->> 'amount';
    last      integer := jsonb_array_length(cost -> 'from') - 1;
    name      pg_catalog.text;
    share     bigint;
BEGIN
    split := '{}';
    FOR place IN 0 .. last LOOP
        name := cost -> 'from' ->> place;
        share := amount;
        IF place < last AND amount > 0 THEN
            share := least(amount, greatest(0, (SELECT balance FROM reward_kept_balance WHERE player = canonical AND item = name)));
        END IF;
        CONTINUE WHEN share = 0;
        split := split || jsonb_build_object(name, share::text);
        amount := amount - share;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_split_cost_again(first_id bigint, cost jsonb) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN sum(c.amount) = (cost ->> 'amount')::bigint AND bool_and(cost -> 'from' ? reward_item_name(c.item))
        THEN jsonb_object_agg(reward_item_name(c.item), c.amount::text)
        ELSE jsonb_build_object(cost -> 'from' ->> 0, cost ->> 'amount') END
    FROM unnest(reward_claims_of_bundle(first_id)) id, LATERAL (SELECT * FROM reward_claim WHERE claim_id = id LIMIT 1) c
    WHERE reward_is_cost(c.item)
$$;

CREATE OR REPLACE FUNCTION reward_unsplit_claim(request jsonb, id_type text) RETURNS reward_request
LANGUAGE plpgsql AS $$
DECLARE
    cost  pg_catalog.jsonb := request -> 'cost';
    size  integer := jsonb_array_length(cost -> 'from');
    plain pg_catalog.jsonb := '{}';
BEGIN
    IF cost - '{amount,from}'::text[] <> '{}' THEN
        RAISE 'an ordered cost must have only an amount and a list of items, such as {"amount": 100, "from": ["free", "paid"]}'
            USING ERRCODE = '23514';
    ELSIF (reward_bigint(cost ->> 'amount') >= 1) IS NOT true THEN
        RAISE 'the amount of an ordered cost must be a 64-bit integer of 1 or more' USING ERRCODE = '23514';
    END IF;
    FOR place IN 0 .. greatest(size - 1, 0) LOOP
        IF size NOT BETWEEN 1 AND 32 OR jsonb_typeof(cost -> 'from' -> place) <> 'string' OR cost -> 'from' ->> place = ''
            OR plain ? (cost -> 'from' ->> place) THEN
            RAISE 'an ordered cost must name 1 to 32 different items to take it from' USING ERRCODE = '23514';
        END IF;
        plain := plain || jsonb_build_object(cost -> 'from' ->> place, 1);
    END LOOP;
    RETURN (reward_grant_claims(jsonb_set(request, '{cost}', plain), id_type))[1];
END
$$;

CREATE OR REPLACE FUNCTION reward_has_ordered_cost(requests jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT requests @? '$[*].cost.from.type() ? (@ == "array")' $$;

CREATE OR REPLACE FUNCTION reward_plain_cost(INOUT cost jsonb)
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF jsonb_typeof(cost -> 'from') = 'array' THEN
        RAISE 'this function takes the amount of each item; for an ordered cost, use ledger_spend_in_order' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_split_costs(requests jsonb, id_type text,
    INOUT round reward_request[], INOUT later reward_request[], INOUT later_places integer[])
LANGUAGE plpgsql AS $$
DECLARE
    is_kept  boolean := reward_keeps_balances();
    -- The balances of these players depend on their other requests.
    repeated bigint[] := ARRAY(SELECT player_id FROM unnest(round) GROUP BY 1 HAVING count(*) > 1);
    request  pg_catalog.jsonb;
    claim    pg_catalog.record;
    first_id bigint;
    splits   pg_catalog.jsonb[];
    claims   round%TYPE;
BEGIN
    FOR place IN 1 .. cardinality(round) LOOP
        request := requests -> (place - 1);
        CONTINUE WHEN NOT reward_has_ordered_cost(request);
        claim := round[place];
        SELECT claim_id INTO first_id FROM reward_claim_of(claim.player_id, claim.event);
        IF FOUND THEN
            -- This needs no balance, so a retry also works after the move to a wallet function.
            splits[place] := reward_split_cost_again(first_id, request -> 'cost');
        ELSIF NOT is_kept THEN
            RAISE 'an ordered cost needs balances that the ledger keeps; %',
                coalesce('with the wallet function ' || reward_wallet() || ', name the amount of each item', reward_keep_remedy())
                USING ERRCODE = '55000', CONSTRAINT = 'spends';
        ELSIF claim.player_id = ANY (repeated) THEN
            -- reward_grant_group then tries each request by itself.
            RAISE 'an ordered cost shares its player with another request' USING ERRCODE = 'unique_violation';
        ELSE
            splits[place] := reward_split_cost(coalesce(claim.player_text, claim.player_id::text), request -> 'cost');
        END IF;
        claims := reward_grant_claims(jsonb_set(request, '{cost}', splits[place]), id_type);
        round[place] := claims[1];
        CONTINUE WHEN cardinality(claims) = 1;
        later := later || claims[2:];
        later_places := later_places || array_fill(place, ARRAY[cardinality(claims) - 1]);
    END LOOP;
    PERFORM set_config('reward.splits', splits::text, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_balances_with_splits(INOUT balances jsonb[])
LANGUAGE plpgsql AS $$
DECLARE
    splits pg_catalog.jsonb[] := current_setting('reward.splits');
BEGIN
    FOR place IN array_lower(splits, 1) .. array_upper(splits, 1) LOOP
        CONTINUE WHEN splits[place] IS NULL;
        balances[place] := jsonb_build_object('balances', balances[place], 'split', splits[place]);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend_in_order(player text, event text, amount bigint, from_items text[],
    items jsonb DEFAULT NULL, resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb, OUT split jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event,
        'cost', jsonb_build_object('amount', amount, 'from', coalesce(from_items, '{}')), 'items', items,
        'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := nullif(result.balances -> 'balances', 'null');
    split := result.balances -> 'split';
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend_in_order(player bigint, event text, amount bigint, from_items text[],
    items jsonb DEFAULT NULL, resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb, OUT split jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event,
        'cost', jsonb_build_object('amount', amount, 'from', coalesce(from_items, '{}')), 'items', items,
        'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := nullif(result.balances -> 'balances', 'null');
    split := result.balances -> 'split';
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend_in_order(player uuid, event text, amount bigint, from_items text[],
    items jsonb DEFAULT NULL, resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb, OUT split jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event,
        'cost', jsonb_build_object('amount', amount, 'from', coalesce(from_items, '{}')), 'items', items,
        'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := nullif(result.balances -> 'balances', 'null');
    split := result.balances -> 'split';
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_delivery_of(id bigint) RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(
        (SELECT CASE WHEN due_ms IS NOT NULL THEN 'outbox' WHEN state = 'dead' THEN 'dead_letter'
            WHEN state = 'delivered' AND note = 'credited' THEN 'wallet' ELSE state END FROM reward_outbox WHERE claim_id = id),
        (SELECT CASE WHEN first_id > id THEN NULL WHEN credited THEN 'wallet' ELSE 'delivered' END
            FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1),
        'discarded');
END
$$;

CREATE OR REPLACE FUNCTION reward_least_delivery(ids bigint[]) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    states pg_catalog.text[] := '{dead_letter,discarded,outbox,delivered,wallet}';
    place  integer;
    id     bigint;
BEGIN
    FOREACH id IN ARRAY coalesce(ids, '{}') LOOP
        place := least(place, array_position(states, reward_delivery_of(id)));
    END LOOP;
    RETURN states[place];
END
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_keys(player text, event text, player_key bigint, canonical text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
DECLARE
    first pg_catalog.record;
BEGIN
    SELECT claim_id, coalesce(player_text, player_id::text) AS player, receipt INTO first
    FROM reward_claim_spelled(player_key, event, canonical);
    IF NOT FOUND THEN
        RETURN NULL;
    ELSIF first.player <> player AND reward_player_canonical(first.player) <> reward_player_canonical(player) THEN
        RETURN NULL;
    ELSIF (reward_receipt_extras(first.receipt)).bundle IS NULL THEN
        RETURN ARRAY[first.claim_id];
    END IF;
    RETURN reward_claims_of_bundle(first.claim_id);
END
$$;

CREATE OR REPLACE FUNCTION reward_claims_of_event(player text, event text) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
DECLARE
    parsed pg_catalog.record := reward_player(player, reward_player_id_type());
BEGIN
    RETURN reward_claims_of_keys(player, event, parsed.key, reward_event_key(event, parsed.canonical, true));
END
$$;

CREATE OR REPLACE FUNCTION reward_reversals_of(claims bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN ARRAY(SELECT reversal_id FROM reward_reversal WHERE claim_id = ANY (claims));
END
$$;

CREATE OR REPLACE FUNCTION reward_refunds_of(claims bigint[]) RETURNS bigint[]
LANGUAGE sql STABLE AS $$ SELECT reward_reversals_of(claims) || reward_part_ids(claims) $$;

CREATE OR REPLACE FUNCTION reward_owed(ids bigint[])
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint, problem text)
LANGUAGE sql STABLE AS $$
    SELECT e.*, o.note FROM reward_outbox o, reward_entries(ARRAY[o.claim_id]) e
    WHERE o.claim_id = ANY (ids) AND o.state = 'dead'
        AND CASE o.claim_id WHEN o.about THEN e.amount < 0 OR reward_reversals_of(ARRAY[o.about]) = '{}'
            ELSE NOT EXISTS (SELECT FROM reward_outbox g
                WHERE g.claim_id = o.about AND g.state NOT IN ('delivered', 'leased') AND NOT g.in_doubt) END
    ORDER BY o.claim_id
$$;

CREATE OR REPLACE FUNCTION ledger_owed(player text DEFAULT NULL, event text DEFAULT NULL, source_key text DEFAULT NULL)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint, problem text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    ids    bigint[];
BEGIN
    IF num_nonnulls(player, event, source_key) = 0 THEN
        ids := ARRAY(SELECT claim_id FROM reward_outbox WHERE state = 'dead');
    ELSIF num_nonnulls(player, event) = 0 THEN
        ids := ARRAY(SELECT reward_claims_of_source(source_key));
    ELSIF num_nonnulls(player, event) = 2 AND source_key IS NULL THEN
        ids := reward_claims_of_event(player, event);
    ELSE
        RAISE 'pass a player and an event, or a source key, or nothing' USING ERRCODE = '23514';
    END IF;
    ids := ids || reward_refunds_of(ids);
    RETURN QUERY SELECT * FROM reward_owed(ids);
END
$$;

CREATE OR REPLACE FUNCTION reward_with_owed(result jsonb, player text, event text, source_key text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF result ->> 'delivery' = 'dead_letter' THEN
        RETURN result || (SELECT jsonb_build_object('owed', coalesce(jsonb_object_agg(item, total::text), '{}')) FROM (
            SELECT item, -sum(amount) AS total FROM ledger_owed(player, event, source_key) WHERE amount < 0 GROUP BY item) totals);
    END IF;
    RETURN result || '{"owed": {}}';
END
$$;

CREATE OR REPLACE FUNCTION reward_void_record(player_key bigint, key text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
    cause pg_catalog.text;
BEGIN
    SELECT reason INTO cause FROM reward_void WHERE player_id = player_key AND event_key = key;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    RETURN jsonb_build_object('voided', true, 'reason', cause) || '{"player_id": null, "reward_event_id": null, "claim_id": null,
        "items": {}, "cost": {}, "source_key": null, "metadata": {}, "granted_at_ms": null, "delivery": null}';
END
$$;

CREATE OR REPLACE FUNCTION reward_record(ids bigint[], OUT result jsonb)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    entries pg_catalog.record;
    parts   bigint[];
BEGIN
    SELECT min(v.reason) AS reason, array_remove(array_agg(v.reversal_id), NULL) AS reversals,
        bool_or(reward_may_have_parts(c.receipt)) AS may_have_parts,
        jsonb_object_agg(c.item, c.amount::text) FILTER (WHERE NOT reward_is_cost(c.item)) AS items,
        jsonb_object_agg(reward_item_name(c.item), c.amount::text) FILTER (WHERE reward_is_cost(c.item)) AS cost
    INTO entries
    FROM reward_claim c LEFT JOIN LATERAL (SELECT * FROM reward_reversal v WHERE v.claim_id = c.claim_id LIMIT 1) v ON true
    WHERE c.claim_id = ANY (ids);
    IF entries.may_have_parts THEN
        parts := reward_part_ids(ids);
    END IF;

    SELECT jsonb_build_object('voided', cardinality(entries.reversals) = cardinality(ids), 'reason', entries.reason,
        'player_id', coalesce(c.player_text, c.player_id::text), 'reward_event_id', c.reward_event_id, 'claim_id', c.claim_id::text,
        'items', coalesce(entries.items, '{}'), 'cost', coalesce(entries.cost, '{}'),
        'source_key', (reward_receipt_extras(c.receipt)).source_key, 'metadata', reward_receipt_metadata(c.receipt),
        'granted_at_ms', c.recorded_at_ms::text, 'delivery', reward_least_delivery(ids || entries.reversals || parts))
    INTO result FROM reward_claim c WHERE c.claim_id = ids[1];
    IF parts <> '{}' THEN
        result := result || jsonb_strip_nulls(jsonb_build_object('refunded', reward_refunded(ids)));
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_event_record(player text, event text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused    pg_catalog.text := reward_check_import();
    parsed    pg_catalog.record := reward_player(player, reward_player_id_type());
    canonical pg_catalog.text := reward_event_key(event, parsed.canonical, true);
    ids       bigint[] := reward_claims_of_keys(player, event, parsed.key, canonical);
BEGIN
    IF ids IS NOT NULL THEN
        RETURN reward_record(ids);
    END IF;
    unused := reward_check_complete('event id', event, true, NULL);
    RETURN reward_void_record(parsed.key, canonical);
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_record(player text, event text, source_key text, OUT result jsonb, OUT home ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(home), 0)).schema || ', pg_temp', true);
BEGIN
    IF source_key IS NULL THEN
        result := reward_event_record(player, event);
    ELSIF num_nonnulls(player, event) > 0 THEN
        RAISE 'pass a player and an event, or a source key' USING ERRCODE = '23514';
    ELSE
        PERFORM reward_check_source_key(source_key), reward_check_import();
        SELECT reward_record(reward_claims_of_bundle(claim_id)) INTO result FROM reward_claim WHERE redeemed_source = source_key;
        IF NOT FOUND THEN
            unused := reward_check_complete('source key', source_key, true, NULL);
            result := reward_void_record(0, 'source_key ' || source_key);
        END IF;
    END IF;
    IF result IS NOT NULL THEN
        result := reward_with_owed(result, result ->> 'player_id', result ->> 'reward_event_id', NULL);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_get(player text, event text, OUT status text, OUT claim_id ledger_number, OUT items jsonb,
    OUT source_key text, OUT metadata jsonb, OUT granted_at_ms bigint, OUT delivery text, OUT reason text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused pg_catalog.text;
    r      pg_catalog.jsonb := reward_event_record(player, event);
BEGIN
    status := CASE r ->> 'voided' WHEN 'true' THEN 'voided' WHEN 'false' THEN 'granted' END;
    reason := r ->> 'reason';
    claim_id := r ->> 'claim_id';
    IF claim_id IS NULL THEN
        RETURN;
    END IF;
    items := r -> 'items';
    source_key := r ->> 'source_key';
    metadata := r -> 'metadata';
    granted_at_ms := r ->> 'granted_at_ms';
    delivery := r ->> 'delivery';
    IF r -> 'cost' <> '{}' THEN
        items := items || (SELECT jsonb_object_agg(key, '-' || value) FROM jsonb_each_text(r -> 'cost'));
    END IF;
    -- For ledger_refunded.
    IF source_key IS NOT NULL THEN
        unused := set_config('reward.refunded', coalesce(r ->> 'refunded', '{}'), true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_get(player text, event text)
RETURNS TABLE (status text, claim_id ledger_number, items jsonb, source_key text, metadata jsonb, granted_at_ms bigint,
    delivery text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_get(player::text, event) g WHERE g.status IS NOT NULL;
END
$$;

CREATE OR REPLACE FUNCTION ledger_get(player bigint, event text)
RETURNS TABLE (status text, claim_id ledger_number, items jsonb, source_key text, metadata jsonb, granted_at_ms bigint,
    delivery text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_get(player::text, event) g WHERE g.status IS NOT NULL;
END
$$;

CREATE OR REPLACE FUNCTION ledger_get(player uuid, event text)
RETURNS TABLE (status text, claim_id ledger_number, items jsonb, source_key text, metadata jsonb, granted_at_ms bigint,
    delivery text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_get(player::text, event) g WHERE g.status IS NOT NULL;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_retry(by_source boolean, subject text, event text,
    OUT wallet text, OUT entries ledger_entry[], OUT size ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
    claims bigint[];
    ids    bigint[];
BEGIN
    PERFORM reward_begin(true), reward_check_numbering();
    wallet := reward_wallet();
    IF wallet IS NULL THEN
        RAISE 'this ledger has no wallet; retry the dead letter with reward-ledger outbox retry'
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    ELSIF by_source THEN
        PERFORM reward_check_source_key(subject), reward_lock_source(subject);
    ELSE
        PERFORM reward_lock_subject((reward_player(subject)).key::text);
    END IF;
    claims := reward_claims_of_subject(by_source, subject, event);
    WITH closed AS (
        UPDATE reward_outbox SET state = 'delivered', note = 'credited', ended_ms = reward_now_ms()
        WHERE claim_id = ANY (reward_refunds_of(claims)) AND state = 'dead' AND NOT in_doubt
            AND (about = claim_id OR reward_outbox_state(about) = 'delivered')
        RETURNING claim_id
    )
    SELECT ARRAY(TABLE closed) INTO ids;
    size := cardinality(ids);
    IF size > 0 AND reward_part_ids(claims) <> '{}' THEN
        PERFORM reward_check_takes_parts(wallet, reward_event_id) FROM reward_claim WHERE claim_id = claims[1];
    END IF;
    entries := reward_refund_entries(wallet, ids);
END
$$;

CREATE OR REPLACE FUNCTION reward_retry_owed(by_source boolean, subject text, event text, wait interval, path text,
    OUT entries bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused  pg_catalog.text := reward_set_lock_timeout(wait);
    checks  pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    retried pg_catalog.record := ledger_internal_retry(by_source, subject, event);
BEGIN
    entries := retried.size;
    balances := reward_apply_refunds(retried.wallet, retried.entries, path, checks);
    SELECT r.delivery, r.problem INTO delivery, problem FROM ledger_internal_reversals(by_source, subject, event) r;
END
$$;

CREATE OR REPLACE FUNCTION reward_is_refusal(code text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT (left(code, 2) IN ('FN', '22', '23', '54') OR code = '55000') AND code NOT IN ('FN001', 'FN002', 'FN007')
$$;

CREATE OR REPLACE FUNCTION ledger_try_grant(request jsonb, OUT outcome text, OUT claim_id ledger_number, OUT delivery text,
    OUT balances jsonb, OUT error_code text, OUT error_message text, OUT error_constraint text, OUT takeovers integer)
LANGUAGE plpgsql AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(claim_id), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
    earlier integer := reward_takeovers();
    granted record;
    hint    text;
BEGIN
    -- The fence must outlast a refusal, because it also covers the caller's later writes.
    IF request ->> 'token' IS NOT NULL THEN
        unused := ledger_take_over(request ->> 'resource', (request ->> 'token')::bigint);
    END IF;
    takeovers := reward_takeovers() - earlier;
    BEGIN
        granted := reward_grant_together(jsonb_build_array(request), path, NULL);
        unused := reward_check_applied(granted.applied);
        granted := granted.results[1];
        outcome := granted.outcome;
        claim_id := granted.claim_id;
        delivery := granted.delivery;
        balances := granted.balances;
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, error_constraint = CONSTRAINT_NAME;
        SELECT 'refused', SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), nullif(error_constraint, '')
        INTO outcome, error_code, error_message, error_constraint;
    END;
    unused := reward_lift_lock_limit(limited);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_guard_keys(relation regclass) RETURNS TABLE (key oid, column_name text, is_primary boolean)
LANGUAGE sql STABLE AS $$
    SELECT indexrelid, attname::text, indisprimary FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum > 0
    WHERE indrelid = relation AND indisunique
        -- Only the dependencies list the columns of an expression.
        AND (attnum = ANY (indkey[:indnkeyatts - 1]) OR (indexprs IS NOT NULL AND EXISTS (
            SELECT FROM pg_depend WHERE (classid, objid, refclassid, refobjid, refobjsubid)
                = ('pg_class'::regclass, indexrelid, 'pg_class'::regclass, indrelid, attnum))))
$$;

CREATE OR REPLACE FUNCTION reward_refuse_balance_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    -- A data-only dump is loaded while the triggers exist. Every dump begins with these settings.
    IF TG_OP = 'INSERT' AND current_setting('search_path') = '' AND current_setting('check_function_bodies') = 'off' THEN
        RETURN NULL;
    ELSIF TG_OP = 'DELETE' THEN
        IF nullif(current_setting('reward.erase_balances', true), '')::boolean THEN
            RETURN NULL;
        END IF;
        RAISE 'only the ledger may write the balance %, and this would delete a row in which it is not 0; to erase an account, '
            'first run SET LOCAL reward.erase_balances = on, and in tests use TRUNCATE', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
            USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
    ELSIF TG_NAME ~ '^ledger_guard_(move|owner)_' THEN
        RAISE 'only the ledger may write the balance %, and this update would move it to another player or item; '
            'use spend and grant', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
            USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
    END IF;
    RAISE 'only the ledger may write the balance %; use grant, spend or a void, create a row with the balance 0, and leave '
        'the column out of your updates (in JPA, with @Column(updatable = false))', format('%I.%I', TG_TABLE_NAME, TG_ARGV[0])
        USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = TG_ARGV[0];
END
$$;

CREATE OR REPLACE FUNCTION reward_is_outside_wallet() RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(current_setting('reward.entry_kind', true), '') = '';
END
$$;

CREATE OR REPLACE FUNCTION reward_guard_triggers()
RETURNS TABLE (relation regclass, column_name text, column_number smallint, trigger_name text, is_enabled boolean)
LANGUAGE sql STABLE AS $$
    SELECT tgrelid::regclass, attname::text, attnum, member.tgname::text, member.tgenabled IN ('O', 'A')
    FROM pg_trigger listing JOIN pg_trigger member USING (tgrelid)
        JOIN pg_attribute ON attrelid = tgrelid AND attnum = listing.tgattr[0]
    WHERE listing.tgfoid = 'reward_refuse_balance_write'::regproc AND starts_with(listing.tgname, 'ledger_guard_set_')
        AND member.tgfoid IN (listing.tgfoid, to_regproc('reward_refuse_balance_move'))
        AND position(listing.tgargs IN member.tgargs) = 1
$$;

CREATE OR REPLACE FUNCTION ledger_guarded_balances() RETURNS TABLE (relation regclass, column_name text, column_number ledger_number)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(column_number), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT t.relation, t.column_name, t.column_number::ledger_number FROM reward_guard_triggers() t
        GROUP BY 1, 2, 3 HAVING bool_and(t.is_enabled);
END
$$;

CREATE OR REPLACE FUNCTION reward_guard_trigger(relation regclass, column_name text, rule text) RETURNS oid
LANGUAGE sql STABLE AS $$
    SELECT oid FROM reward_guard_triggers() t JOIN pg_trigger ON tgrelid = t.relation AND tgname = t.trigger_name
    WHERE (t.relation, t.column_name) = ($1, $2) AND starts_with(t.trigger_name, format('ledger_guard_%s_', rule))
$$;

CREATE OR REPLACE FUNCTION reward_guard_owner(relation regclass, column_name text) RETURNS text[]
LANGUAGE sql STABLE AS $$
    SELECT array_agg(DISTINCT attname::text) FROM pg_depend JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
    WHERE classid = 'pg_trigger'::regclass AND objid = (SELECT reward_guard_trigger(relation, column_name, 'owner'))
        AND refclassid = 'pg_class'::regclass AND attname <> column_name
$$;

CREATE OR REPLACE FUNCTION reward_guard_ignored(relation regclass, column_name text) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT CASE tgnargs WHEN 1 THEN '{}'
        ELSE convert_from(btrim(substr(tgargs, position(terminator IN tgargs)), terminator), getdatabaseencoding())::jsonb END
    FROM pg_trigger, decode('00', 'hex') terminator WHERE oid = (SELECT reward_guard_trigger(relation, column_name, 'key'))
$$;

CREATE OR REPLACE FUNCTION reward_guard_has_keys(relation regclass, column_name text) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT NOT EXISTS (
        SELECT FROM reward_guard_keys($1) k WHERE CASE WHEN k.is_primary THEN reward_guard_trigger($1, $2, 'move') IS NULL
            ELSE reward_guard_owner($1, $2) IS NULL AND coalesce(reward_guard_ignored($1, $2) ? k.column_name, true) END)
$$;

CREATE OR REPLACE FUNCTION reward_add_guard_trigger(relation regclass, column_name text, rule text, event text, condition text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('CREATE TRIGGER %I AFTER %s ON %s FOR EACH ROW WHEN ((%s) AND reward_is_outside_wallet()) '
        'EXECUTE FUNCTION reward_refuse_balance_write(%L)',
        format('ledger_guard_%s_%s', rule, column_name), event, relation, condition, column_name);
END
$$;

CREATE OR REPLACE FUNCTION reward_create_guard(relation regclass, column_name text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    keys     pg_catalog.text;
    is_moved pg_catalog.text;
    initial  numeric;
BEGIN
    EXECUTE 'SELECT ' || coalesce((
        SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
        WHERE adrelid = relation AND attname = column_name), '0') INTO initial;
    IF initial <> 0 THEN
        RAISE 'the guard would refuse every new row, because % has the default %; set it to 0, and grant the starting balance',
            quote_ident(column_name), initial USING ERRCODE = 'FN011';
    END IF;
    SELECT string_agg(quote_ident(k.column_name), ', '), string_agg(format('OLD.%1$I::text <> NEW.%1$I::text', k.column_name), ' OR ')
    INTO keys, is_moved FROM reward_guard_keys(relation) k WHERE is_primary;
    PERFORM reward_add_guard_trigger(relation, column_name, rule, event, condition) FROM (VALUES
        ('insert', 'INSERT', format('NEW.%I <> 0', column_name)),
        ('delete', 'DELETE', format('OLD.%I <> 0', column_name)),
        -- Even with the same value, so that a program that writes back what it has read fails without a race.
        ('set', format('UPDATE OF %I', column_name), 'true'),
        -- Another trigger can change a column that the statement does not list.
        ('change', 'UPDATE', format('OLD.%1$I IS DISTINCT FROM NEW.%1$I', column_name)),
        -- A new primary key would move the balance to another player or item.
        ('move', 'UPDATE OF ' || keys, format('OLD.%I <> 0 AND (%s)', column_name, is_moved))
    ) rules (rule, event, condition) WHERE event IS NOT NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_create_owner_guard(relation regclass, column_name text, owner text[]) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF owner IS NOT NULL THEN
        PERFORM reward_add_guard_trigger(relation, column_name, 'owner', 'UPDATE', format('OLD.%I <> 0 AND (%s)', column_name, (
            SELECT string_agg(format('OLD.%1$I::text IS DISTINCT FROM NEW.%1$I::text', name), ' OR ') FROM unnest(owner) name)));
    ELSIF NOT reward_guard_has_keys(relation, column_name) THEN
        RAISE '% has a unique key other than its primary key, so the guard cannot tell who owns a balance; pass the columns for '
            'the player and the item to ledger_guard_balance, as in owner => ''{player, item}'' or owner => ''{id}''', relation
            USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_guard(relation regclass, column_name text, enabled boolean, owner text[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    name pg_catalog.text;
BEGIN
    PERFORM FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = relation AND attname = column_name AND attnum > 0 AND typcategory = 'N';
    IF NOT FOUND THEN
        RAISE 'table % has no numeric column %', relation, quote_nullable(column_name) USING ERRCODE = 'undefined_column';
    ELSIF enabled IS NULL THEN
        RAISE 'enabled must not be null' USING ERRCODE = '23514';
    ELSIF owner = '{}' OR column_name = ANY (owner) THEN
        RAISE 'owner must list the columns that identify the player and the item, without the balance' USING ERRCODE = '23514';
    END IF;
    FOR name IN SELECT unnest(owner) LOOP
        IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = relation AND attname = name AND attnum > 0) THEN
            RAISE 'table % has no column %', relation, quote_nullable(name) USING ERRCODE = 'undefined_column';
        END IF;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_change_guard(relation regclass, column_name text, enabled boolean, owner text[]) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    named     pg_catalog.text[];
    is_repeat boolean;
    is_intact boolean;
    earlier   pg_catalog.text;
BEGIN
    -- Several processes may run this as they start.
    PERFORM pg_advisory_xact_lock(x'7265776700000000'::bigint + relation::oid::bigint);
    named := reward_guard_owner(relation, column_name);
    is_repeat := enabled AND (relation, column_name) IN (SELECT g.relation, g.column_name FROM ledger_guarded_balances() g)
        AND (owner IS NULL OR (owner <@ named AND owner @> named) IS true);
    is_intact := is_repeat AND reward_guard_has_keys(relation, column_name);
    IF is_intact AND reward_guard_trigger(relation, column_name, 'delete') IS NOT NULL THEN
        RETURN false;
    END IF;
    FOR earlier IN SELECT t.trigger_name FROM reward_guard_triggers() t WHERE t.relation = $1 AND t.column_name = $2 LOOP
        -- A key trigger cannot be created again.
        CONTINUE WHEN is_intact AND starts_with(earlier, 'ledger_guard_key_');
        EXECUTE format('DROP TRIGGER %I ON %s', earlier, relation);
    END LOOP;
    IF enabled THEN
        PERFORM reward_create_guard(relation, column_name);
        PERFORM reward_create_owner_guard(relation, column_name, coalesce(owner, named));
    END IF;
    RETURN enabled OR earlier IS NOT NULL;
EXCEPTION WHEN insufficient_privilege OR lock_not_available OR dependent_objects_still_exist OR SQLSTATE 'FN011' THEN
    -- A program that repeats the call as it starts must not fail for a guard that covers its keys, or that its role cannot change.
    IF is_repeat AND (SQLSTATE = '42501' OR is_intact) THEN
        RAISE WARNING 'the guard of % is out of date: %; run ledger_guard_balance again as the table''s owner', relation, SQLERRM
            USING ERRCODE = '01FN0';
        RETURN false;
    END IF;
    RAISE;
END
$$;

CREATE OR REPLACE FUNCTION ledger_guard_balance(relation regclass, column_name varchar, enabled boolean DEFAULT true,
    owner text[] DEFAULT NULL, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused   text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
    limited  boolean := reward_limit_lock_waits();
    deadline timestamptz := clock_timestamp() + reward_default_lock_wait();
BEGIN
    PERFORM reward_check_guard(relation, column_name, enabled, owner);
    LOOP
        BEGIN
            PERFORM reward_set_lock_timeout(least(reward_deadlock_wait(), deadline - clock_timestamp())) WHERE limited;
            changed := reward_change_guard(relation, column_name, enabled, owner)::integer;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            IF NOT limited OR clock_timestamp() >= deadline THEN
                RAISE 'the guard was not changed, because open transactions are using %; repeat the call when they have ended, '
                    'or with a longer lock_timeout', relation USING ERRCODE = 'lock_not_available';
            END IF;
        END;
        PERFORM pg_sleep_until(least(clock_timestamp() + '2 seconds', deadline));
    END LOOP;
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_guard_balance(relation regclass, column_name text, enabled boolean DEFAULT true,
    OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
BEGIN
    changed := ledger_guard_balance(relation, column_name, enabled, owner => NULL);
END
$$;

CREATE OR REPLACE FUNCTION reward_guard_state(wallet text) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF (wallet <> reward_kept_wallet()) IS NOT true THEN
        RETURN NULL;
    END IF;
    PERFORM FROM pg_catalog.pg_depend
    WHERE refclassid = 'pg_catalog.pg_proc'::regclass AND refobjid = 'reward_refuse_balance_write'::regproc
        AND classid = 'pg_catalog.pg_trigger'::regclass
        AND (SELECT tgenabled IN ('O', 'A') FROM pg_catalog.pg_trigger WHERE oid = objid)
    LIMIT 1;
    IF FOUND THEN
        RETURN 'guarded';
    END IF;
    RETURN coalesce(reward_wallet_setting('wallet_guard'), 'missing');
END
$$;

CREATE OR REPLACE FUNCTION ledger_wallet_guard(OUT state text, OUT guards ledger_number, OUT problem text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(guards), 0)).schema || ', pg_temp', true);
BEGIN
    state := reward_guard_state(reward_wallet());
    guards := (SELECT count(*) FROM ledger_guarded_balances());
    IF state = 'missing' THEN
        problem := coalesce(reward_wallet_problem(), reward_unguarded_message(reward_wallet()));
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_unguarded_message(wallet text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format('the wallet function %1$s has no guard, so code that saves a balance which it read earlier can erase a reward; '
        'run SELECT %2$s.ledger_guard_balance(''wallet'', ''balance'') with the names of your table and column, or if that is '
        'not possible, SELECT %2$s.ledger_set_wallet(%1$L, guarded => false)', wallet, relnamespace::regnamespace)
    FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass
$$;

CREATE OR REPLACE FUNCTION reward_check_guarded(wallet text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_guard_state(wallet) = 'missing' THEN
        IF reward_wallet_problem() IS NULL THEN
            RAISE '%', reward_unguarded_message(wallet) USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
        END IF;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_guard_warnings() RETURNS SETOF text
LANGUAGE sql AS $$
    SELECT reward_unguarded_message(wallet) FROM reward_wallet() wallet WHERE reward_guard_state(wallet) = 'waived_by_upgrade'
    UNION ALL
    SELECT format('the guard of %s %s; as the table''s owner, run SELECT %I.ledger_guard_balance(%L, %L%s)', relation, problem,
        current_schema(), (pg_identify_object('pg_class'::regclass, relation, 0)).identity, column_name, CASE
            WHEN reward_guard_owner(relation, column_name) IS NULL AND EXISTS (SELECT FROM reward_guard_keys(relation) WHERE NOT is_primary)
            THEN ', owner => ''{player, item}''' END)
    FROM ledger_guarded_balances(), LATERAL (SELECT CASE
        WHEN NOT reward_guard_has_keys(relation, column_name) THEN 'does not cover all of its keys'
        WHEN reward_guard_trigger(relation, column_name, 'key') IS NOT NULL THEN 'guesses which columns identify the player and the item'
        WHEN reward_guard_trigger(relation, column_name, 'delete') IS NULL THEN 'lets a row with a balance be deleted' END) p (problem)
    WHERE coalesce(pg_partition_root(relation), relation) = relation AND problem IS NOT NULL
$$;

CREATE OR REPLACE FUNCTION reward_wallet_name() RETURNS text
LANGUAGE sql AS $$ SELECT coalesce(reward_wallet(), 'application') $$;

CREATE OR REPLACE FUNCTION reward_forgives_debts() RETURNS boolean
LANGUAGE sql AS $$ SELECT (reward_wallet_setting('wallet_stops_at_zero') = reward_wallet_name()) IS true $$;

CREATE OR REPLACE FUNCTION ledger_set_stops_at_zero(stops boolean, opening_prefix text DEFAULT NULL, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
BEGIN
    IF stops IS NULL THEN
        RAISE 'stops must not be null' USING ERRCODE = '23514';
    ELSIF stops AND reward_keeps_balances() THEN
        RAISE 'this ledger keeps the balances, and a refund can leave them negative; only your own wallet can stop at zero'
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    changed := (stops <> reward_forgives_debts()
        OR (opening_prefix <> coalesce(reward_wallet_setting('opening_prefix'), '')) IS true)::integer;
    IF changed = 1 THEN
        PERFORM reward_lock_settings();
        DELETE FROM reward_setting WHERE name = 'wallet_stops_at_zero';
        INSERT INTO reward_setting SELECT 'wallet_stops_at_zero', reward_wallet_name() WHERE stops;
        DELETE FROM reward_setting WHERE name = 'opening_prefix' AND opening_prefix IS NOT NULL;
        INSERT INTO reward_setting SELECT 'opening_prefix', opening_prefix WHERE opening_prefix <> '';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_rows(balances text, path text) RETURNS TABLE (player text, item text, balance numeric)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    source text := btrim(balances, E'; \t\r\n');
    unused text := set_config('search_path', path, true);
BEGIN
    IF source ~ '^("[^"]*"|[^[:space:]"(])+$' THEN
        SELECT format('SELECT %s FROM %s', CASE count(*) WHEN 3 THEN 'player, item, balance' ELSE '*' END, source) INTO source
        FROM pg_catalog.pg_attribute WHERE attrelid = source::regclass AND attname IN ('player', 'item', 'balance');
    END IF;
    -- The union refuses a fourth column. The line break ends a comment in the query.
    RETURN QUERY EXECUTE format(
        E'SELECT p::text, i::text, b::numeric FROM ((%s\n) UNION ALL SELECT NULL, NULL, NULL WHERE false) wallet (p, i, b)', source);
EXCEPTION
    WHEN insufficient_privilege THEN
        RAISE 'cannot read the wallet: %', SQLERRM USING ERRCODE = SQLSTATE;
    WHEN syntax_error_or_access_rule_violation OR invalid_schema_name OR data_exception THEN
        RAISE 'cannot read the wallet: %; pass a query, table or view with the three columns player, item and balance', SQLERRM
            USING ERRCODE = SQLSTATE;
END
$$;

CREATE OR REPLACE FUNCTION reward_applied_entries()
RETURNS TABLE (id bigint, player_key bigint, player text, item text, amount bigint, is_refund boolean)
LANGUAGE sql STABLE AS $$
    SELECT id, player_id, coalesce(player_text, player_id::text), reward_item_name(item), reward_wallet_amount(item, amount), is_refund
    FROM (
        SELECT claim_id AS id, player_id, player_text, item, amount, reward_is_cost(item) AND reward_is_part(receipt) AS is_refund
        FROM reward_claim
        UNION ALL
        SELECT reversal_id, c.player_id, player_text, item, reward_parts_sum(c.player_id, claim_id, receipt) - amount,
            NOT reward_is_of_spend(receipt)
        FROM reward_reversal JOIN reward_claim c USING (claim_id) WHERE NOT reward_is_part(receipt)
    ) entries
    WHERE NOT EXISTS (SELECT FROM reward_outbox o WHERE o.claim_id = entries.id AND o.state <> 'delivered')
$$;

CREATE OR REPLACE FUNCTION reward_forgiven_debt(player_key bigint, item text) RETURNS numeric
LANGUAGE sql STABLE AS $$
    WITH history AS (
        SELECT e.id, e.is_refund, sum(e.amount) OVER (ORDER BY e.id) AS balance FROM reward_applied_entries() e
        WHERE e.player_key = $1 AND e.item = $2
    ), openings AS (
        SELECT claim_id FROM reward_claim c
        WHERE c.player_id = $1 AND reward_item_name(c.item) = $2
            AND starts_with(reward_event_id, (SELECT value FROM reward_setting WHERE name = 'opening_prefix'))
    )
    SELECT greatest(0, -min(balance)) FROM history WHERE is_refund AND id > ALL (TABLE openings)
$$;

CREATE OR REPLACE FUNCTION reward_compare_wallet(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number, is_forgiven boolean, is_missing boolean)
LANGUAGE plpgsql STABLE
SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET enable_hashagg = off SET jit = off AS $$
DECLARE
    unused  pg_catalog.text := reward_check_import();
    id_type pg_catalog.text := reward_player_id_type();
BEGIN
    path := reward_wallet_path(reward_wallet(), path);
    RETURN QUERY
        WITH amounts (id, name, held, recorded, key) AS (
            SELECT w.player COLLATE "C", w.item COLLATE "C", coalesce(w.balance, 0), 0, NULL FROM reward_wallet_rows(balances, path) w
            UNION ALL
            SELECT e.player COLLATE "C", e.item COLLATE "C", 0, e.amount, e.player_key FROM reward_applied_entries() e
        )
        SELECT coalesce(min(id) FILTER (WHERE held <> 0), min(id)), name, sum(held), sum(recorded),
            (count(*) FILTER (WHERE held <> 0))::ledger_number,
            CASE WHEN count(key) > 0 AND sum(held) > sum(recorded) AND count(*) FILTER (WHERE held <> 0) <= 1
                THEN sum(held) - sum(recorded) = reward_forgiven_debt(min(key), name) ELSE false END,
            count(key) = count(*)
        FROM amounts
        GROUP BY CASE WHEN (id ~ '^[1-9][0-9]*$' AND octet_length(id) < 19) OR reward_is_canonical_uuid(id) THEN id
            ELSE coalesce(reward_player_of_type(id, id_type), id) END, name
        HAVING sum(held) <> sum(recorded) OR count(*) FILTER (WHERE held <> 0) > 1;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_gaps(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number, equals_debt boolean)
LANGUAGE plpgsql STABLE SET row_security = off AS $$
DECLARE
    is_missing boolean;
BEGIN
    RETURN QUERY SELECT c.player, c.item, c.wallet, c.ledger, c.wallet_rows, c.is_forgiven FROM reward_compare_wallet(balances, path) c;
EXCEPTION WHEN insufficient_privilege THEN
    -- If a privilege is missing, this fails again.
    PERFORM set_config('row_security', 'on', true);
    FOR player, item, wallet, ledger, wallet_rows, equals_debt, is_missing IN SELECT * FROM reward_compare_wallet(balances, path) LOOP
        IF is_missing OR row_security_active('reward_claim') OR row_security_active('reward_reversal')
            OR row_security_active('reward_outbox') THEN
            RAISE 'row-level security may hide rows of player % from role %; run the audit as a role that bypasses it (%)',
                player, current_user, SQLERRM USING ERRCODE = 'insufficient_privilege';
        END IF;
        RETURN NEXT;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_wallet_findings(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number, is_forgiven boolean)
LANGUAGE sql STABLE AS $$
    SELECT player, item, wallet, ledger, wallet_rows, equals_debt AND (SELECT reward_forgives_debts())
    FROM reward_wallet_gaps(balances, path)
$$;

CREATE OR REPLACE FUNCTION reward_wallet_differences(balances text, path text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE sql STABLE AS $$
    SELECT player, item, wallet, ledger, wallet_rows FROM reward_wallet_findings(balances, path) WHERE NOT is_forgiven
$$;

CREATE OR REPLACE FUNCTION ledger_audit_wallet(balances text)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(wallet_rows), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_wallet_differences(balances, path);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_audit_wallet(balances text, include_forgiven boolean)
RETURNS TABLE (player text, item text, wallet numeric, ledger numeric, wallet_rows ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(wallet_rows), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT f.player, f.item, f.wallet, f.ledger, f.wallet_rows FROM reward_wallet_findings(balances, path) f
        WHERE include_forgiven OR NOT f.is_forgiven;
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_fill_remedy() RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format('run SELECT %s.ledger_fill_wallet(''wallet'') with the name of your table', relnamespace::regnamespace)
    FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass
$$;

CREATE OR REPLACE FUNCTION reward_awaits_fill() RETURNS boolean
LANGUAGE sql STABLE AS $$ SELECT current_setting('reward.awaits_fill', true) IS NOT DISTINCT FROM reward_ledger_lock()::text $$;

CREATE OR REPLACE FUNCTION reward_check_wallet_filled() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF reward_awaits_fill() THEN
        RAISE 'the ledger''s balances are not in a wallet yet; as its owner, call keepBalances (keep_balances or '
            'ledger_keep_balances), or register a wallet function and %', reward_fill_remedy()
            USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_await_fill() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('reward.awaits_fill', reward_ledger_lock()::text, true);
    PERFORM reward_check_wallet_filled() WHERE reward_wallet() IS NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_expected_balances(entries ledger_entry[]) RETURNS numeric[]
LANGUAGE sql STABLE AS $$
    WITH added AS (
        SELECT ordinality AS place, min(id) OVER () AS first_id, item, amount, reward_player(player_id, reward_widened_id_type()) AS player
        FROM unnest(entries) WITH ORDINALITY
    )
    SELECT array_agg(balance ORDER BY place) FROM (
        SELECT place, sum(amount) OVER (PARTITION BY (player).canonical, item ORDER BY place) + (
            SELECT coalesce(sum(e.amount), 0) FROM reward_applied_entries() e
            WHERE e.player_key = (a.player).key AND e.item = a.item AND e.id < a.first_id
                AND reward_balance_player(e.player) = (a.player).canonical) AS balance
        FROM added a) expected
$$;

CREATE OR REPLACE FUNCTION reward_fill_samples(entries ledger_entry[], player_keys bigint[]) RETURNS ledger_entry[]
LANGUAGE sql STABLE AS $$
    SELECT ARRAY(
        SELECT ROW(9223372036854775807, min(e.player), 'imported-balance#0', e.item, 1)::ledger_entry
        FROM unnest(player_keys) key, LATERAL (SELECT * FROM reward_applied_entries() WHERE player_key = key OFFSET 0) e
        WHERE (reward_balance_player(e.player), e.item) NOT IN (SELECT reward_balance_player(player_id), item FROM unnest(entries))
        GROUP BY reward_balance_player(e.player), e.item HAVING sum(e.amount) <> 0
            -- This transaction may have written entries that it has yet to apply.
            AND NOT bool_or(e.id > (entries[1]).id AND (SELECT reward_is_uncommitted(xmin) FROM reward_ledger WHERE id = e.id))
        ORDER BY sum(e.amount) < 0, min(e.id) LIMIT 16)
$$;

CREATE OR REPLACE FUNCTION reward_fill_expectation(entries ledger_entry[], OUT balances numeric[], OUT samples ledger_entry[])
LANGUAGE plpgsql STABLE AS $$
DECLARE
    players bigint := 16;
    keys    bigint[];
BEGIN
    balances := reward_expected_balances(entries);
    samples := '{}';
    WHILE balances[1] = (entries[1]).amount LOOP
        keys := ARRAY(SELECT DISTINCT player_id FROM reward_claim ORDER BY 1 LIMIT players);
        samples := reward_fill_samples(entries, keys);
        EXIT WHEN cardinality(samples) > 0 OR cardinality(keys) < players;
        players := players * 8;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_expectation(entries ledger_entry[],
    OUT size ledger_number, OUT balances numeric[], OUT samples ledger_entry[])
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused   text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
    expected record := reward_fill_expectation(entries);
BEGIN
    size := cardinality(entries);
    balances := expected.balances;
    samples := expected.samples;
END
$$;

CREATE OR REPLACE FUNCTION reward_compare_filled(entries ledger_entry[], balances bigint[]) RETURNS ledger_entry[]
LANGUAGE plpgsql AS $$
DECLARE
    expected pg_catalog.record;
BEGIN
    -- The service's role may have privileges only on tables.
    IF has_function_privilege('ledger_internal_expectation(ledger_entry[])'::regprocedure, 'EXECUTE') THEN
        expected := ledger_internal_expectation(entries);
    ELSE
        expected := reward_fill_expectation(entries);
    END IF;
    FOR place IN 1 .. cardinality(entries) LOOP
        IF balances[place] <> expected.balances[place]
            OR (balances IS NULL AND (entries[place]).amount < 0 AND 0 <= ALL (expected.balances)) THEN
            RAISE 'the ledger''s balances are not in the wallet yet: player % has % of %, but the wallet function %; '
                'as the ledger''s owner, %', (entries[place]).player_id, expected.balances[place] - (entries[place]).amount,
                to_json((entries[place]).item),
                coalesce('found ' || balances[place]::numeric - (entries[place]).amount, 'rejected a debit'), reward_fill_remedy()
                USING ERRCODE = '55000', CONSTRAINT = 'balances';
        END IF;
    END LOOP;
    RETURN expected.samples;
END
$$;

CREATE OR REPLACE FUNCTION reward_prove_filled(wallet text, entries ledger_entry[], balances bigint[], path text) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
DECLARE
    own_path pg_catalog.text := current_setting('search_path');
    samples  entries%TYPE := reward_compare_filled(entries, balances);
    violated pg_catalog.text;
    problem  pg_catalog.text;
BEGIN
    FOR place IN 1 .. cardinality(samples) LOOP
        BEGIN
            PERFORM set_config('reward.entry_kind', 'grant', true);
            balances := reward_bound_wallet(wallet, samples[place:place], path);
            PERFORM set_config('search_path', own_path, true);
            IF balances[1] IS NULL THEN
                RAISE 'it returned null instead of the new balance';
            END IF;
            PERFORM reward_compare_filled(samples[place:place], balances);
            RAISE SQLSTATE 'FN0OK';
        EXCEPTION
            WHEN SQLSTATE 'FN0OK' THEN
                RETURN;
            WHEN OTHERS OR assert_failure THEN
                GET STACKED DIAGNOSTICS violated = CONSTRAINT_NAME;
                IF SQLSTATE = '55000' AND violated = 'balances' THEN
                    RAISE;
                END IF;
                problem := SQLERRM;
        END;
    END LOOP;
    IF problem IS NOT NULL THEN
        RAISE 'the ledger''s balances may not be in the wallet yet, because the wallet function failed every trial grant (%); '
            'as the ledger''s owner, %', problem, reward_fill_remedy() USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_fill_balance(wallet text, player text, item text, balance bigint, path text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    key     bigint := (reward_player(player, reward_widened_id_type())).key;
    last_id bigint;
    result  pg_catalog.record;
BEGIN
    IF wallet IS NULL THEN
        RAISE 'no wallet function is registered; call ledger_set_wallet first' USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
    -- The grouping keeps the planner from scanning all claims in the order of their ids.
    SELECT max(c.claim_id) INTO last_id FROM reward_claim c
    WHERE c.player_id = key AND reward_item_name(c.item) = reward_fill_balance.item GROUP BY c.player_id;
    result := reward_wallet_apply(wallet, ARRAY[ROW(last_id, player, 'imported-balance:' || item, item, balance)::ledger_entry],
        ARRAY[CASE WHEN balance > 0 THEN 'grant' ELSE 'reversal' END], path, NULL);
    IF result.error_code IS NOT NULL THEN
        RAISE 'nothing was filled: player % has % of %, and %', player, balance, to_json(item), result.error_message
            USING ERRCODE = result.error_code, CONSTRAINT = result.error_constraint;
    ELSIF result.balances[1] NOT IN (balance, greatest(balance, 0)) THEN
        RAISE 'nothing was filled: player % has % of %, but the wallet function returned %; check that the query lists every balance',
            player, balance, to_json(item), result.balances[1] USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_respelled_players(balances text, path text) RETURNS TABLE (player text, chosen text, other text)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_nestloop = off AS $$
    WITH respelled AS (
        SELECT reward_balance_player(id) COLLATE "C" AS player, array_agg(id ORDER BY id) AS spellings
        FROM (SELECT DISTINCT coalesce(player_text, player_id::text) FROM reward_claim) claimed (id) GROUP BY 1 HAVING count(*) > 1
    ), known AS (
        SELECT reward_balance_player(id) AS player, min(id) AS id
        FROM (SELECT DISTINCT w.player COLLATE "C" FROM reward_wallet_rows(balances, path) w) listed (id) GROUP BY 1 HAVING count(*) = 1
    )
    SELECT player, known.id, (array_remove(spellings, player))[1] FROM respelled LEFT JOIN known USING (player)
$$;

CREATE OR REPLACE FUNCTION reward_check_spellings_merged(undecided text[], balances text, path text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    players pg_catalog.text[] := ARRAY(
        SELECT reward_balance_player(id) FROM unnest(undecided) id
        INTERSECT
        SELECT reward_balance_player(w.player) FROM reward_wallet_rows(balances, path) w
        WHERE w.balance <> 0 AND w.player <> reward_balance_player(w.player) ORDER BY 1);
BEGIN
    IF players <> '{}' THEN
        RAISE 'nothing was filled: the wallet tells spellings of a player apart, and some players have several (% in all): %; make the '
            'wallet function store one spelling, or add a row with the balance 0 under the right one', cardinality(players), (
                SELECT string_agg(array_to_string(reward_player_spellings((reward_player(id, 'auto')).key), ' or '), ', ')
                FROM unnest(players[:20]) id)
            USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_fill_wallet(balances text, path text) RETURNS bigint
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    wallet      pg_catalog.text := reward_wallet();
    wallet_path pg_catalog.text := reward_wallet_path(wallet, path);
    filled      bigint := 0;
    gap         pg_catalog.record;
    undecided   pg_catalog.text[];
BEGIN
    FOR gap IN
        SELECT coalesce(r.chosen, r.other, f.player) AS player, f.item, f.ledger, r.player IS NOT NULL AND r.chosen IS NULL AS is_undecided
        FROM reward_wallet_findings(balances, path) f
            LEFT JOIN reward_respelled_players(balances, wallet_path) r ON r.player = reward_balance_player(f.player)
        WHERE f.wallet_rows = 0
    LOOP
        PERFORM reward_fill_balance(wallet, gap.player, gap.item, gap.ledger::bigint, wallet_path);
        filled := filled + 1;
        IF gap.is_undecided THEN
            undecided := undecided || gap.player;
        END IF;
    END LOOP;
    IF undecided IS NOT NULL THEN
        PERFORM reward_check_spellings_merged(undecided, balances, wallet_path);
    END IF;
    SELECT * INTO gap FROM reward_wallet_findings(balances, path) f WHERE f.wallet_rows > 0 OR f.ledger > 0 LIMIT 1;
    IF FOUND THEN
        RAISE 'nothing was filled: player % has % of %, but the wallet shows % in % %; correct the wallet or its query',
            gap.player, gap.ledger, to_json(gap.item), gap.wallet, gap.wallet_rows, CASE gap.wallet_rows WHEN 1 THEN 'row' ELSE 'rows' END
            USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
    RETURN filled;
END
$$;

CREATE OR REPLACE FUNCTION ledger_fill_wallet(balances text, OUT filled ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(filled), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
BEGIN
    filled := 0;
    -- A program may call this at every start, which must not stall the other writers.
    IF EXISTS (SELECT FROM reward_setting WHERE name = 'balances') THEN
        PERFORM reward_lock_settings(), reward_begin(true);
        PERFORM reward_check_import();
        DELETE FROM reward_setting WHERE name = 'balances';
        unused := set_config('reward.awaits_fill', '', true);
        IF FOUND AND balances IS NOT NULL THEN
            filled := reward_fill_wallet(balances, path);
        END IF;
    END IF;
    unused := reward_lift_lock_limit(limited);
    unused := set_config('search_path', path, true);
END
$$;

CREATE OR REPLACE FUNCTION reward_revoke_default_privileges(relation regclass) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    grantee pg_catalog.text;
BEGIN
    FOR grantee IN
        SELECT DISTINCT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) acl WHERE oid = relation AND acl.grantee <> relowner
    LOOP
        EXECUTE format('REVOKE ALL ON %s FROM %s', relation, grantee);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_history_kind(receipt bytea, is_reversal boolean) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN NOT is_reversal THEN reward_receipt_kind(receipt)
        WHEN reward_receipt_kind(receipt) = 'spend' THEN 'spend_reversal' ELSE 'reversal' END
$$;

DO $$
DECLARE
    is_new boolean := to_regclass('ledger_history') IS NULL;
BEGIN
CREATE OR REPLACE VIEW ledger_history AS
    SELECT entry.id,
        coalesce(claim.player_text, claim.player_id::text) AS player,
        entry.reward_event_id AS event,
        replace(entry.item, E'cost\t', '') AS item,
        CASE WHEN starts_with(entry.item, E'cost\t') THEN -entry.amount ELSE entry.amount END AS amount,
        entry.created_at,
        (reward_receipt_extras(claim.receipt)).source_key,
        reversal.claim_id AS reverses,
        coalesce(reversal.reason,
            CASE WHEN reward_receipt_kind(claim.receipt) = 'partial_refund' THEN reward_receipt_metadata(claim.receipt) ->> 'reason' END)
            AS reason,
        -- A return is applied with the reversal of its purchase.
        coalesce(CASE WHEN reversal.claim_id IS NOT NULL AND reward_receipt_kind(claim.receipt) = 'partial_refund'
            THEN (SELECT rest.state FROM reward_reversal v JOIN reward_outbox rest ON rest.claim_id = v.reversal_id
                WHERE v.claim_id = split_part(claim.reward_event_id, ' ', 2)::bigint)
            ELSE outbox.state END = 'delivered', true) AS applied,
        entry.player_id AS player_key,
        CASE WHEN reversal.claim_id IS NULL THEN reward_receipt_kind(claim.receipt)
            WHEN reward_receipt_kind(claim.receipt) = 'spend' THEN 'spend_reversal' ELSE 'reversal' END AS kind
    FROM reward_ledger entry
    JOIN reward_claim claim ON (claim.player_id, claim.reward_event_id) = (entry.player_id, entry.reward_event_id)
    LEFT JOIN reward_reversal reversal ON reversal.reversal_id = entry.id
    LEFT JOIN reward_outbox outbox ON outbox.claim_id = entry.id;

    PERFORM reward_revoke_default_privileges('ledger_history') WHERE is_new;
END
$$;

CREATE OR REPLACE FUNCTION ledger_player_key(player text, OUT key ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(key), 0)).schema || ', pg_temp', true);
BEGIN
    key := (reward_player(player, reward_player_id_type())).key;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_entries(player text, before_id bigint, max_rows integer)
RETURNS TABLE (id ledger_number, event text, item text, amount bigint, recorded_at bigint, reverses bigint, reason text, kind text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(id), 0)).schema || ', pg_temp', true);
    parsed record := reward_player(player, reward_widened_id_type());
BEGIN
    unused := reward_check_import();
    -- Whole keys are compared, so that no other index than reward_ledger_player gives the order.
    RETURN QUERY
        SELECT l.id::ledger_number,
            coalesce(notice ->> 'event', CASE strpos(c.reward_event_id, '#') WHEN 0 THEN c.reward_event_id
                ELSE reward_bundle_event(c.reward_event_id, (reward_receipt_extras(c.receipt)).bundle) END),
            reward_item_name(l.item), reward_wallet_amount(l.item, l.amount), coalesce(v.at_ms, c.recorded_at_ms), v.claim_id,
            coalesce(v.reason, notice ->> 'reason'), reward_history_kind(c.receipt, v.claim_id IS NOT NULL)
        FROM reward_ledger l CROSS JOIN reward_claim_of(l.player_id, l.reward_event_id) c
            CROSS JOIN LATERAL (SELECT CASE WHEN reward_is_part(c.receipt) THEN reward_receipt_metadata(c.receipt) END) part (notice)
            LEFT JOIN LATERAL (SELECT * FROM reward_reversal WHERE reversal_id = l.id LIMIT 1) v ON true
        WHERE (l.player_id, l.id) < (parsed.key, before_id) AND l.player_id >= parsed.key
            AND reward_balance_player(coalesce(c.player_text, c.player_id::text)) = parsed.canonical
        ORDER BY l.player_id DESC, l.id DESC LIMIT max_rows;
END
$$;

CREATE OR REPLACE FUNCTION reward_keeps_balances() RETURNS boolean
LANGUAGE sql AS $$ SELECT reward_wallet() IS NOT DISTINCT FROM reward_kept_wallet() $$;

CREATE OR REPLACE FUNCTION reward_entry_sums() RETURNS TABLE (player text, item text, balance numeric)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET enable_hashagg = off SET jit = off AS $$
    SELECT reward_balance_player(player) COLLATE "C", item, sum(balance) FROM (
        SELECT player COLLATE "C", item COLLATE "C", sum(amount) AS balance FROM reward_applied_entries() GROUP BY 1, 2
    ) spellings GROUP BY 1, 2
$$;

CREATE OR REPLACE FUNCTION reward_entry_sum(player_id text, item text) RETURNS numeric
LANGUAGE plpgsql STABLE AS $$
DECLARE
    parsed pg_catalog.record := reward_player(player_id, reward_widened_id_type());
BEGIN
    RETURN (
        SELECT sum(e.amount) FROM reward_applied_entries() e
        WHERE e.player_key = parsed.key AND e.item = $2 AND reward_balance_player(e.player) = parsed.canonical);
END
$$;

CREATE OR REPLACE FUNCTION reward_kept_differences() RETURNS TABLE (player text, item text, wallet numeric, ledger numeric)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_hashjoin = on SET enable_mergejoin = on SET jit = off AS $$
    SELECT player, item, coalesce(b.balance, 0)::numeric, coalesce(s.balance, 0)
    FROM reward_kept_balance b FULL JOIN reward_entry_sums() s USING (player, item)
    WHERE coalesce(b.balance, 0) <> coalesce(s.balance, 0) ORDER BY 1, 2
$$;

CREATE OR REPLACE FUNCTION reward_rebuild_balances() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE reward_outbox o SET in_doubt = false, ended_ms = reward_now_ms(), due_ms = NULL, owner = NULL, since_ms = NULL,
        (state, note) = (
            SELECT CASE WHEN is_cancelled THEN 'discarded' ELSE 'delivered' END,
                CASE WHEN is_cancelled THEN 'not credited: its grant or reversal was discarded' ELSE 'credited' END
            FROM (SELECT reward_outbox_state(o.about) = 'discarded' OR (o.state = 'dead' AND EXISTS (
                SELECT FROM reward_reversal v WHERE v.claim_id = o.claim_id AND reward_outbox_state(v.reversal_id) = 'discarded'))
            ) pair (is_cancelled))
    WHERE state NOT IN ('delivered', 'discarded');
    PERFORM set_config('reward.writes_balances', 'on', true);
    BEGIN
        INSERT INTO reward_kept_balance (player, item, balance) SELECT * FROM reward_entry_sums()
        ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
    EXCEPTION WHEN numeric_value_out_of_range THEN
        RAISE 'the balance of % would exceed 64 bits; void one of its grants first', (
            SELECT format('%s of player %s', to_json(item), player) FROM reward_entry_sums() ORDER BY abs(balance) DESC LIMIT 1)
            USING ERRCODE = '22003';
    END;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_rebuild_balances(OUT corrected ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(corrected), 0)).schema || ', pg_temp', true);
BEGIN
    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import(), reward_check_kept_balances(), set_config('reward.writes_balances', 'on', true);
    INSERT INTO reward_kept_balance (player, item, balance) SELECT player, item, ledger FROM reward_kept_differences()
    ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
    GET DIAGNOSTICS corrected = ROW_COUNT;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_own_wallet(wallet text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF wallet = reward_kept_wallet() THEN
        RAISE 'this ledger keeps the balances, which this call would bypass; use grant, spend, voidEvent or voidSource '
            '(ledger_grant, ledger_spend, ledger_void_event or ledger_void_source_key)' USING ERRCODE = '55000', CONSTRAINT = 'wallet';
    END IF;
    PERFORM reward_check_wallet_filled();
END
$$;

CREATE OR REPLACE FUNCTION reward_stop_keeping_balances() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO reward_setting SELECT 'balances', 'kept' WHERE EXISTS (SELECT FROM reward_claim) ON CONFLICT DO NOTHING;
    PERFORM set_config('reward.writes_balances', 'on', true);
    DELETE FROM reward_kept_balance WHERE true;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

CREATE OR REPLACE FUNCTION reward_keep_remedy() RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN EXISTS (SELECT FROM reward_claim)
        THEN format('as the ledger''s owner, run SELECT %s.ledger_keep_balances(pending => ''credit''), which also credits the '
            'grants that wait in the outbox', relnamespace::regnamespace)
        ELSE 'before its first grant, call keepBalances (keep_balances, serve --keep-balances or ledger_keep_balances)' END
    FROM pg_catalog.pg_class WHERE oid = 'reward_setting'::regclass
$$;

CREATE OR REPLACE FUNCTION reward_keep_balances(credits_pending boolean) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    wallet      pg_catalog.text := reward_bound_settings() ->> 'wallet';
    awaits_fill boolean;
BEGIN
    -- Any role may call this at every start, which must not stall the other writers.
    IF has_table_privilege('reward_setting', 'SELECT') THEN
        wallet := reward_wallet();
    END IF;
    IF wallet = reward_kept_wallet() THEN
        RETURN false;
    END IF;

    PERFORM reward_lock_settings(), reward_begin(true);
    PERFORM reward_check_import();
    IF reward_keeps_balances() THEN
        RETURN false;
    END IF;
    DELETE FROM reward_setting WHERE name = 'balances';
    awaits_fill := FOUND;
    PERFORM set_config('reward.awaits_fill', '', true);
    -- An export can name a wallet function of an earlier database.
    IF reward_wallet() IS NOT NULL AND NOT (awaits_fill AND reward_wallet_problem() IS NOT NULL) THEN
        RAISE 'the wallet function % keeps the balances of this ledger, and is not replaced', reward_wallet()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF NOT awaits_fill
        AND (EXISTS (SELECT FROM reward_applied_entries()) OR EXISTS (SELECT FROM reward_outbox WHERE epoch > 0 OR tries > 0)) THEN
        RAISE 'this ledger already has claims, which may have been delivered to another wallet; to keep balances, export the '
            'ledger, and import it into a new one that keeps balances'
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    ELSIF NOT awaits_fill AND NOT credits_pending AND EXISTS (SELECT FROM reward_claim) THEN
        RAISE 'this ledger already has claims, none of which was sent; to keep balances, %', reward_keep_remedy()
            USING ERRCODE = '55000', CONSTRAINT = 'settings';
    END IF;
    PERFORM reward_rebuild_balances(), reward_store_wallet(reward_kept_wallet(), reward_kept_wallet());
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION ledger_keep_balances(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
BEGIN
    changed := reward_keep_balances(false)::integer;
END
$$;

CREATE OR REPLACE FUNCTION ledger_keep_balances(pending text, OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
BEGIN
    IF pending <> 'credit' THEN
        RAISE 'pending must be credit, not %', quote_literal(pending) USING ERRCODE = '23514';
    END IF;
    changed := reward_keep_balances(pending IS NOT NULL)::integer;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_kept_balances() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT reward_keeps_balances() THEN
        RAISE 'this ledger keeps no balances; %',
            coalesce('read them from the table of the wallet function ' || reward_wallet(), reward_keep_remedy())
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_readable_balances() RETURNS void
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused pg_catalog.text := reward_check_import();
BEGIN
    unused := reward_check_kept_balances();
    IF row_security_active('reward_kept_balance') THEN
        RAISE 'row-level security applies to reward_kept_balance, and could hide balances; disable it on that table'
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_balances(player_id text, only_item text) RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused    pg_catalog.text := reward_check_readable_balances();
    canonical pg_catalog.text := (reward_player(player_id, reward_widened_id_type())).canonical;
BEGIN
    IF only_item IS NULL THEN
        RETURN QUERY SELECT b.item, b.balance::ledger_number FROM reward_kept_balance b WHERE player = canonical ORDER BY 1;
    ELSE
        RETURN QUERY SELECT b.item, b.balance::ledger_number FROM reward_kept_balance b WHERE player = canonical AND b.item = only_item;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_item_balances(player_ids text[], items text[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE AS $$
DECLARE
    unused  pg_catalog.text := reward_check_readable_balances();
    id_type pg_catalog.text := reward_widened_id_type();
BEGIN
    RETURN QUERY SELECT coalesce((SELECT balance FROM reward_kept_balance b WHERE player = canonical AND b.item = wanted.item), 0)::bigint
    FROM (SELECT (reward_player(id, id_type)).canonical, item FROM unnest(player_ids, items) given (id, item) OFFSET 0) wanted;
END
$$;

CREATE OR REPLACE FUNCTION ledger_kept_balances(player text, only_item text DEFAULT NULL)
RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(balance), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_balances(player::text, only_item);
END
$$;

CREATE OR REPLACE FUNCTION ledger_kept_balances(player bigint, only_item text DEFAULT NULL)
RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(balance), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_balances(player::text, only_item);
END
$$;

CREATE OR REPLACE FUNCTION ledger_kept_balances(player uuid, only_item text DEFAULT NULL)
RETURNS TABLE (item text, balance ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(balance), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT * FROM reward_balances(player::text, only_item);
END
$$;

DO $$
DECLARE
    is_new boolean := to_regclass('ledger_kept_balances') IS NULL;
BEGIN
CREATE OR REPLACE VIEW ledger_kept_balances AS
    SELECT player, item, balance FROM reward_kept_balance, (SELECT) read_only;

    PERFORM reward_revoke_default_privileges('ledger_kept_balances') WHERE is_new;
END
$$;

CREATE OR REPLACE FUNCTION reward_last_distinct_entry(entries ledger_entry[], first integer, OUT last integer)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    entry pg_catalog.record;
    key   pg_catalog.text;
    keys  pg_catalog.text[];
BEGIN
    -- The search is quadratic, so beyond this limit another upsert costs less.
    FOREACH entry IN ARRAY entries[first:first + 63] LOOP
        key := reward_balance_player(entry.player_id) || ' ' || entry.item;
        EXIT WHEN key = ANY (keys);
        keys := keys || key;
    END LOOP;
    last := first + cardinality(keys) - 1;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_additions(entries ledger_entry[], kind text, items text[], balances bigint[],
    OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    entry   pg_catalog.record;
    place   integer := 0;
    problem pg_catalog.text;
BEGIN
    FOREACH entry IN ARRAY entries LOOP
        place := place + 1;
        IF entry.item IS DISTINCT FROM items[place] THEN
            -- As in the other stores, such a refund fails instead of becoming a dead letter.
            result := reward_wallet_failure(reward_kept_wallet(), NULL, CASE kind WHEN 'reversal' THEN '54000' ELSE '22003' END,
                format('the balance of %s would exceed 64 bits', to_json(entry.item)), '');
            RETURN;
        END IF;
        problem := CASE WHEN kind = 'spend' AND entry.amount < 0 THEN reward_cost_problem(balances[place]) END;
        IF problem IS NOT NULL THEN
            result := reward_wallet_failure(reward_kept_wallet(), entry, 'FN010', problem, '');
            RETURN;
        END IF;
    END LOOP;
    result.balances := balances;
END
$$;

CREATE OR REPLACE FUNCTION reward_add_to_balances(entries ledger_entry[], kind text, OUT result reward_wallet_result)
LANGUAGE plpgsql AS $$
DECLARE
    unused   pg_catalog.text := set_config('reward.writes_balances', 'on', true);
    size     integer := cardinality(entries);
    entry    pg_catalog.record;
    first    integer := 1;
    last     integer;
    items    pg_catalog.text[];
    balances bigint[];
BEGIN
    -- For one entry, starting the statement below would cost more than the write.
    IF size = 1 THEN
        entry := entries[1];
        INSERT INTO reward_kept_balance AS b (player, item, balance)
        VALUES (reward_balance_player(entry.player_id), entry.item, entry.amount)
        ON CONFLICT (player, item) DO UPDATE SET balance = b.balance + excluded.balance
        WHERE b.balance::numeric + excluded.balance BETWEEN -9223372036854775808 AND 9223372036854775807
        RETURNING ARRAY[item], ARRAY[balance] INTO items, balances;
    END IF;
    WHILE size > 1 AND first <= size LOOP
        last := reward_last_distinct_entry(entries, first);
        WITH added AS (
            INSERT INTO reward_kept_balance AS b (player, item, balance)
            SELECT reward_balance_player(player_id), item, amount FROM unnest(entries[first:last])
            ON CONFLICT (player, item) DO UPDATE SET balance = b.balance + excluded.balance
            WHERE b.balance::numeric + excluded.balance BETWEEN -9223372036854775808 AND 9223372036854775807
            RETURNING item, balance
        )
        SELECT items || array_agg(item), balances || array_agg(balance) INTO items, balances FROM added;
        first := last + 1;
    END LOOP;
    unused := set_config('reward.writes_balances', '', true);
    IF kind = 'spend' OR cardinality(balances) IS DISTINCT FROM size THEN
        result := reward_check_additions(entries, kind, items, balances);
    END IF;
    result.balances := balances;
END
$$;

CREATE OR REPLACE FUNCTION reward_refuse_additions(failure reward_wallet_result, entries ledger_entry[], owners integer[],
    OUT refusals reward_grant_result[])
LANGUAGE plpgsql AS $$
DECLARE
    request pg_catalog.record;
    result  pg_catalog.record;
BEGIN
    FOR request IN
        SELECT owners[n] AS place, array_agg(entries[n] ORDER BY n) AS entries, array_agg((entries[n]).item ORDER BY n) AS items,
            array_agg(failure.balances[n] ORDER BY n) AS balances,
            count(*) OVER (PARTITION BY min(reward_balance_player((entries[n]).player_id))) AS of_player
        FROM generate_subscripts(owners, 1) n
        WHERE owners[1] <> ANY (owners) AND cardinality(failure.balances) = cardinality(entries) GROUP BY 1
    LOOP
        result := reward_check_additions(request.entries, 'spend', request.items, request.balances);
        IF result.error_code IS NOT NULL AND request.of_player = 1 THEN
            refusals[request.place] := reward_grant_refusal(result.error_code, result.error_message, result.error_constraint);
        END IF;
    END LOOP;
    IF refusals IS NULL THEN
        PERFORM reward_check_applied(failure);
    END IF;
    RAISE USING ERRCODE = failure.error_code, MESSAGE = failure.error_message, CONSTRAINT = failure.error_constraint,
        DETAIL = refusals;
END
$$;

CREATE OR REPLACE FUNCTION reward_may_write_balances() RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT has_table_privilege(kept, 'INSERT') AND has_table_privilege(kept, 'UPDATE') AND NOT row_security_active(kept)
    FROM CAST('reward_kept_balance' AS regclass) kept
$$;

CREATE OR REPLACE FUNCTION reward_recompute_balance(entry ledger_entry) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    parsed pg_catalog.record := reward_player(entry.player_id, reward_widened_id_type());
BEGIN
    PERFORM reward_begin(true), reward_lock_subject(parsed.key::text), set_config('reward.writes_balances', 'on', true);
    INSERT INTO reward_kept_balance (player, item, balance)
    SELECT parsed.canonical, entry.item, total FROM reward_entry_sum(entry.player_id, entry.item) total
    WHERE total IS NOT NULL AND reward_keeps_balances()
    ON CONFLICT (player, item) DO UPDATE SET balance = excluded.balance;
    PERFORM set_config('reward.writes_balances', '', true);
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_credit(entries ledger_entry[],
    OUT size ledger_number, OUT balances bigint[], OUT entry ledger_entry)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
BEGIN
    size := cardinality(entries);
    FOREACH entry IN ARRAY entries LOOP
        unused := reward_recompute_balance(entry);
    END LOOP;
    balances := reward_expected_balances(entries);
END
$$;

CREATE OR REPLACE FUNCTION reward_credit_kept_balances(entries ledger_entry[], OUT balances bigint[])
LANGUAGE plpgsql AS $$
BEGIN
    IF NOT reward_may_write_balances() THEN
        balances := (ledger_internal_credit(entries)).balances;
        RETURN;
    END IF;
    FOR place IN 1 .. cardinality(entries) LOOP
        PERFORM reward_recompute_balance(entries[place]);
    END LOOP;
    balances := reward_expected_balances(entries);
END
$$;

CREATE OR REPLACE FUNCTION reward_refuse_kept_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    -- A data-only dump is loaded while the triggers exist. Every dump begins with these settings.
    IF TG_OP = 'INSERT' AND current_setting('search_path') = '' AND current_setting('check_function_bodies') = 'off' THEN
        RETURN NULL;
    END IF;
    RAISE 'only the ledger may write its balances; use grant, spend or a void, or repair them with ledger_rebuild_balances()'
        USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = 'balance';
END
$$;

CREATE OR REPLACE FUNCTION reward_refuse_kept_delete() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    stored bigint := (SELECT balance FROM reward_kept_balance WHERE (player, item) = (OLD.player, OLD.item));
BEGIN
    IF NOT EXISTS (SELECT FROM reward_kept_balance) THEN
        RETURN NULL;
    ELSIF coalesce(stored, 0) <> coalesce(reward_entry_sum(OLD.player, OLD.item), 0) AND reward_keeps_balances() THEN
        RAISE 'only the ledger may write its balances, and player % still has entries of %; use spend or a void',
            OLD.player, to_json(OLD.item)
            USING ERRCODE = 'FN011', SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME, COLUMN = 'balance';
    END IF;
    RETURN NULL;
END
$$;

DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'reward_kept_balance'::regclass AND tgname = 'reward_kept_balance_written') THEN
        RETURN;
    END IF;
    CREATE TRIGGER reward_kept_balance_written BEFORE INSERT OR UPDATE ON reward_kept_balance FOR EACH STATEMENT
        WHEN (current_setting('reward.writes_balances', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION reward_refuse_kept_write();
    CREATE CONSTRAINT TRIGGER reward_kept_balance_deleted AFTER DELETE ON reward_kept_balance INITIALLY DEFERRED FOR EACH ROW
        WHEN (current_setting('reward.writes_balances', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION reward_refuse_kept_delete();
END
$$;

CREATE OR REPLACE FUNCTION ledger_clear_for_test(database text, OUT cleared ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused   text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(cleared), 0)).schema || ', pg_temp', true);
    limited  boolean := reward_limit_lock_waits();
    relation regclass;
BEGIN
    IF database IS DISTINCT FROM current_database() THEN
        RAISE 'this is the database %, not %; nothing was cleared', quote_literal(current_database()), quote_nullable(database)
            USING ERRCODE = '55000', CONSTRAINT = 'test_database';
    ELSIF database !~* '(^|[^a-z])test(s|ing|db)?([^a-z]|$)' THEN
        RAISE 'only a database with the word test in its name, such as game_test, can be cleared'
            USING ERRCODE = '55000', CONSTRAINT = 'test_database';
    ELSIF NOT (SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = 'reward_claim'::regclass) THEN
        RAISE 'only the owner of the ledger can clear it' USING ERRCODE = 'insufficient_privilege';
    END IF;
    PERFORM reward_begin(true), set_config('reward.writes_balances', 'on', true);
    cleared := (SELECT count(*) FROM reward_claim);
    FOREACH relation IN ARRAY '{reward_outbox, reward_outbox_head, reward_outbox_pruned, reward_reversal, reward_ledger,
        reward_claim, reward_void, claim_answer, claim_attempt, payment_attempt_unrecorded, payment_attempt, resource_fence,
        reward_kept_balance, reward_import}'::regclass[]
    LOOP
        EXECUTE format('DELETE FROM %s WHERE true', relation);
    END LOOP;
    DELETE FROM reward_setting WHERE name = 'balances';
    -- A tool such as Flyway has dropped the application's schema, and will run its migrations again.
    PERFORM reward_store_wallet(NULL, NULL) WHERE reward_wallet_problem() IS NOT NULL;
    PERFORM set_config('reward.awaits_fill', '', true), set_config('reward.writes_balances', '', true);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_is_open(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT p.status IN ('READY', 'unknown') $$;

CREATE OR REPLACE FUNCTION reward_payment_is_contradicted(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.status IN ('approved', 'failed') AND p.contradicted_at_ms IS NOT NULL AND p.settled_at_ms IS NULL
$$;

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

CREATE OR REPLACE FUNCTION reward_payment_is_withdrawn(p payment_attempt) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.status = 'approved' AND p.contradicted_by_token IS NOT NULL AND p.settled_at_ms IS NULL
        AND p.extra_charges IS NULL AND p.charged_amount IS NULL
$$;

CREATE OR REPLACE FUNCTION reward_payment_is_replaced(p payment_attempt, e reward_payment_event) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT e.intent = 'pay' AND e.gateway = p.gateway AND e.amount IS NOT NULL
        AND (e.data <> coalesce(p.data, '') OR (e.currency, e.amount) <> (p.currency, p.amount))
$$;

CREATE OR REPLACE FUNCTION reward_payment_may_resend(p payment_attempt, e reward_payment_event) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT p.reference IS NULL AND NOT p.superseded AND (p.resend_until_ms <= e.at_ms) IS NOT true
        AND (e.gateway, e.currency, e.amount) IS NOT DISTINCT FROM (p.gateway, p.currency, p.amount)
        AND (e.intent = 'pay' OR (e.intent = 'finish' AND (e.at_ms - p.started_at_ms >= e.resend_window_ms) IS NOT true))
$$;

CREATE OR REPLACE FUNCTION reward_payment_pause_ms(e reward_payment_event) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT greatest(e.key_lifetime_ms / 10, 15 * 60000) $$;

CREATE OR REPLACE FUNCTION reward_payment_missing_field(p payment_attempt, e reward_payment_event) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE
        WHEN e.intent <> 'report' OR e.result <> 'approved' THEN NULL
        WHEN e.token IS NOT NULL AND NOT reward_payment_is_open(p) THEN NULL
        WHEN e.token IS NOT NULL AND e.charged_amount IS NULL THEN 'amount'
        WHEN coalesce(e.reference, p.reference) IS NULL THEN 'reference' END
$$;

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

CREATE OR REPLACE FUNCTION reward_payment_contradict(INOUT p payment_attempt, e reward_payment_event, note text)
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    SELECT e.at_ms, e.token, e.reason, note, NULL, NULL
    INTO p.contradicted_at_ms, p.contradicted_by_token, p.contradicted_by_reason, p.contradiction_note, p.settled_at_ms, p.settled_reason;
END
$$;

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

CREATE OR REPLACE FUNCTION reward_key_names() RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN jsonb_build_array(current_database(), current_schema(), (SELECT value FROM reward_setting WHERE name = 'name'));
END
$$;

CREATE OR REPLACE FUNCTION reward_is_loaded_dump() RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
    origin pg_catalog.jsonb := (SELECT value FROM reward_setting WHERE name = 'key_origin')::jsonb;
BEGIN
    RETURN coalesce(origin -> 'names' = reward_key_names() AND (origin ->> 'table')::oid <> 'payment_attempt'::regclass::oid, false);
END
$$;

CREATE OR REPLACE FUNCTION reward_dump_problem() RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format(
        'this ledger was loaded from a dump, so a new payment could get an idempotency key of the original; as its owner, '
        'run SELECT %1$I.ledger_mark_restored(); if it replaces the original, or SELECT %1$I.ledger_set_name(''staging''); '
        'if it is a copy', current_schema())
$$;

CREATE OR REPLACE FUNCTION reward_record_key_origin() RETURNS void
LANGUAGE sql AS $$
    INSERT INTO reward_setting
    VALUES ('key_origin', jsonb_build_object('names', reward_key_names(), 'table', 'payment_attempt'::regclass::oid)::text)
    ON CONFLICT (name) DO UPDATE SET value = excluded.value
$$;

CREATE OR REPLACE FUNCTION reward_own_key_names() RETURNS jsonb
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_is_loaded_dump() THEN
        RAISE USING ERRCODE = '55000', CONSTRAINT = 'loaded_dump', MESSAGE = reward_dump_problem();
    END IF;
    -- After a rename, or a load under other names, the next dump must be detected too.
    IF EXISTS (SELECT FROM reward_setting WHERE name = 'key_origin' AND value::jsonb -> 'names' <> reward_key_names()) THEN
        PERFORM set_config('reward.records_key_origin', 'on', true);
        PERFORM reward_record_key_origin();
        PERFORM set_config('reward.records_key_origin', '', true);
    END IF;
    RETURN reward_key_names();
END
$$;

CREATE OR REPLACE FUNCTION ledger_mark_restored(OUT changed ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(changed), 0)).schema || ', pg_temp', true);
BEGIN
    PERFORM reward_lock_settings();
    changed := reward_is_loaded_dump()::integer;
    PERFORM reward_record_key_origin();
END
$$;

CREATE OR REPLACE FUNCTION reward_order_key(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    word pg_catalog.text;
BEGIN
    id := btrim(regexp_replace(id, ' +', ' ', 'g'));
    IF right(id, 36) ~ '^[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' THEN
        id := left(id, -36) || lower(right(id, 36) COLLATE "C");
    END IF;
    word := coalesce(substring(id FROM '^[A-Za-z]+[^A-Za-z0-9]'), '');
    RETURN lower(word COLLATE "C") || substr(id, length(word) + 1);
END
$$;

CREATE OR REPLACE FUNCTION reward_lock_order(key text) RETURNS void
LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(x'7265776f'::int, hashtext(reward_ledger_lock() || ':' || key COLLATE "C"))
$$;

CREATE OR REPLACE FUNCTION reward_check_order_keys() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM payment_attempt WHERE order_key IS NULL) THEN
        RAISE 'some payment attempts were written by version 0.1.0; stop its services, and run reward-ledger migrate'
            USING ERRCODE = '55000', CONSTRAINT = 'order_key';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_note(note text) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    -- Works on bytes, so that the result is the same in a SQL_ASCII database.
    hex  pg_catalog.text := regexp_replace(encode(convert_to(coalesce(note, ''), 'UTF8'), 'hex')::varchar(1040), '(..)', E' \\1', 'g');
    kept pg_catalog.bytea := decode(regexp_replace(hex, ' ([01].|7f|c2 [89].)', ' 20', 'g') || '00', 'hex');
    size integer := least(256, length(kept) - 1);
BEGIN
    WHILE get_byte(kept, size) BETWEEN 128 AND 191 LOOP
        size := size - 1;
    END LOOP;
    RETURN convert_from(substr(kept, 1, size), 'UTF8');
END
$$;

CREATE OR REPLACE FUNCTION reward_next_attempt_id(key text) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    installed pg_catalog.timestamptz := (SELECT min(applied_at) FROM reward_migration);
    attempts  bigint := (SELECT count(*) FROM payment_attempt WHERE order_key = key);
BEGIN
    RETURN encode(substr(sha256(timestamptz_send(installed) || int8send(attempts) || convert_to(key, 'UTF8')), 1, 16), 'hex')::uuid::text;
END
$$;

CREATE OR REPLACE FUNCTION reward_idempotency_key(key text, currency text, amount bigint) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    parts pg_catalog.jsonb := reward_own_key_names() || jsonb_build_array(reward_next_attempt_id(key), currency, amount);
BEGIN
    RETURN encode(substr(sha256(convert_to(parts::text, 'UTF8')), 1, 16), 'hex')::uuid::text;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_payment(e reward_payment_event) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (octet_length(e.order_id) <= 128 AND e.order_id ~ '^[ -~]+$') IS NOT true THEN
        RAISE 'the order id must be 1 to 128 printable ASCII characters' USING ERRCODE = '23514',
            HINT = 'Pay an order whose id is in another script with POST /v1/payments.';
    ELSIF e.amount IS NULL OR e.amount < 1 THEN
        RAISE 'the amount must be 1 or more, not %', e.amount USING ERRCODE = '23514';
    END IF;
    PERFORM reward_receipt_text('currency', e.currency, 0, 128);
    PERFORM reward_receipt_text('attempt id', e.attempt_id, 1, 128) WHERE e.attempt_id IS NOT NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_check_gateway(e reward_payment_event) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF e.gateway IS NULL OR e.key_lifetime_ms IS NULL THEN
        RAISE 'a payment needs gateway and key_lifetime_ms, so that no charge is resent after the gateway has forgotten its '
            'idempotency key; pass both, or use ledger.checkout in Node.js and Java' USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_conflict(attempt text, differing text[]) RETURNS void
LANGUAGE plpgsql STRICT AS $$
BEGIN
    RAISE 'the payment attempt % was started with a different %', attempt, array_to_string(differing, ', ')
        USING ERRCODE = 'FN003', CONSTRAINT = 'attempt_id';
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_event_of(fields jsonb) RETURNS reward_payment_event
LANGUAGE sql AS $$ SELECT jsonb_populate_record(NULL::reward_payment_event, fields) $$;

CREATE OR REPLACE FUNCTION reward_reference_is_voided(reference text) RETURNS boolean
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN EXISTS (SELECT FROM reward_void WHERE player_id = 0 AND event_key = 'source_key ' || reference);
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_apply(was payment_attempt, e reward_payment_event,
    OUT p payment_attempt, OUT step text, OUT outcome text)
LANGUAGE plpgsql AS $$
DECLARE
    decided pg_catalog.record;
BEGIN
    e.at_ms := coalesce(e.at_ms, reward_now_ms());
    SELECT bool_or(status <> 'failed'), bool_or(reward_payment_is_contradicted(a)) INTO e.other_active, e.other_contradicted
    FROM payment_attempt a WHERE order_key = was.order_key AND attempt_id <> was.attempt_id;
    e.voided_references := ARRAY(SELECT key FROM unnest(ARRAY[was.reference, e.reference]) key WHERE reward_reference_is_voided(key));
    decided := reward_payment_transition(was, e);
    p := decided.p;
    step := decided.step;
    outcome := decided.outcome;
    UPDATE payment_attempt SET fencing_token = p.fencing_token,
        status = p.status, active_key = CASE WHEN p.status <> 'failed' THEN 'active' END,
        found_at_ms = p.found_at_ms, found_by_token = p.found_by_token, found_by_reason = p.found_by_reason, note = p.note,
        contradicted_at_ms = p.contradicted_at_ms, contradicted_by_token = p.contradicted_by_token,
        contradicted_by_reason = p.contradicted_by_reason, contradiction_note = p.contradiction_note,
        settled_at_ms = p.settled_at_ms, settled_reason = p.settled_reason,
        reference = p.reference, pending = p.pending, charged_amount = p.charged_amount, extra_charges = p.extra_charges,
        recording = p.recording, closed_reason = p.closed_reason,
        resend_until_ms = p.resend_until_ms, superseded = p.superseded,
        sends = p.sends, quiet_age_ms = p.quiet_age_ms, lookup_age_ms = p.lookup_age_ms
    WHERE attempt_id = was.attempt_id AND p *<> was;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_admit(e reward_payment_event, OUT outcome text, OUT differing text[], OUT p payment_attempt)
LANGUAGE plpgsql AS $$
DECLARE
    is_repriced boolean;
BEGIN
    PERFORM reward_check_gateway(e);
    e.at_ms := coalesce(e.at_ms, reward_now_ms());
    -- A contradicted attempt may have been charged, so no other is adopted in its place.
    IF e.attempt_id IS NULL AND NOT EXISTS (SELECT FROM payment_attempt a WHERE order_key = e.order_key AND reward_payment_is_contradicted(a)) THEN
        SELECT attempt_id INTO e.attempt_id FROM payment_attempt
        WHERE order_key = e.order_key AND status <> 'failed' AND (e.intent = 'pay' OR e.data IS NULL OR e.data = data)
        ORDER BY started_at_ms, attempt_id;
    END IF;
    -- A charge could not be recorded in a wallet that refuses entries.
    PERFORM reward_check_guarded(reward_wallet()) WHERE e.attempt_id IS NULL AND e.intent = 'pay';
    e.attempt_id := coalesce(e.attempt_id, reward_idempotency_key(e.order_key, e.currency, e.amount));

    SELECT * INTO p FROM payment_attempt WHERE attempt_id = e.attempt_id;
    IF FOUND THEN
        is_repriced := (e.intent = 'pay' AND e.gateway = p.gateway AND reward_payment_state_at(p, e.at_ms) = 'expired') IS true;
        differing := nullif(array_remove(ARRAY[
            CASE WHEN p.order_key IS DISTINCT FROM e.order_key THEN 'order_id' END,
            CASE WHEN p.resource <> e.resource THEN 'resource' END,
            CASE WHEN p.currency <> e.currency AND NOT is_repriced THEN 'currency' END,
            CASE WHEN p.amount <> e.amount AND NOT is_repriced THEN 'amount' END,
            CASE WHEN (p.order_in_kind IS NULL) <> (e.order_in_kind IS NULL) THEN 'kind' END,
            CASE WHEN p.gateway <> e.gateway AND e.intent = 'start'
                AND (reward_payment_is_open(p) OR (p.status = 'approved' AND p.recording NOT IN ('done', 'closed'))) THEN 'gateway' END
        ], NULL), '{}');
    END IF;
    outcome := CASE WHEN differing IS NOT NULL THEN 'conflict' WHEN e.token < e.seen THEN 'stale' WHEN FOUND THEN 'existing' END;
    IF outcome = 'existing' AND e.intent = 'start' THEN
        p := (reward_payment_apply(p, e)).p;
        outcome := CASE WHEN reward_payment_is_open(p) AND p.resend_until_ms <= e.at_ms THEN 'expired' ELSE outcome END;
    END IF;
    IF outcome IS NOT NULL THEN
        RETURN;
    END IF;

    SELECT * INTO p FROM payment_attempt a WHERE order_key = e.order_key AND (status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY reward_payment_is_contradicted(a) DESC, started_at_ms, attempt_id LIMIT 1;
    IF FOUND THEN
        outcome := CASE WHEN reward_payment_is_contradicted(p) THEN 'contradicted' ELSE 'blocked' END;
    ELSIF (SELECT count(*) FROM payment_attempt WHERE order_key = e.order_key) >= 100 THEN
        outcome := 'too_many';
    ELSE
        -- The last tenth of a key's lifetime is left for a request that is in flight.
        INSERT INTO payment_attempt (attempt_id, order_id, order_key, order_in_kind, resource, fencing_token, currency, amount,
            started_at_ms, status, active_key, gateway, data, resend_until_ms, recording)
        VALUES (e.attempt_id, e.order_id, e.order_key, e.order_in_kind, e.resource, e.token, e.currency, e.amount,
            e.at_ms, 'READY', 'active', e.gateway, e.data, e.at_ms + e.key_lifetime_ms / 10 * 9, 'due')
        ON CONFLICT (attempt_id) DO NOTHING RETURNING * INTO p;
        outcome := 'started';
        IF NOT FOUND THEN
            SELECT 'conflict', ARRAY['order_id'], e.attempt_id INTO outcome, differing, p.attempt_id;
        END IF;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_amend(attempt text, event jsonb) RETURNS bigint
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_begin(true), reward_check_import();
    PERFORM reward_lock_order(order_key) FROM payment_attempt WHERE attempt_id = attempt;
    RETURN (SELECT count((reward_payment_apply(a, reward_payment_event_of(event))).step) FROM payment_attempt a WHERE attempt_id = attempt);
END
$$;

CREATE OR REPLACE FUNCTION reward_order_of_kind(kind text, id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF kind !~ '^[a-z][a-z0-9_-]{0,31}$' THEN
        RAISE 'the kind of order must be a lower-case letter and up to 31 more letters, digits, - or _' USING ERRCODE = '23514';
    ELSIF kind IS NOT NULL AND octet_length(id) > 95 THEN
        RAISE 'the id of an order with a kind must have at most 95 bytes' USING ERRCODE = '23514';
    ELSIF (btrim(id) <> '') IS NOT true THEN
        RAISE 'the order id must be 1 to 128 printable ASCII characters' USING ERRCODE = '23514';
    END IF;
    RETURN coalesce(kind || ':' || reward_order_key(id), id);
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_json(p payment_attempt) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
    resource pg_catalog.text;
BEGIN
    BEGIN
        resource := convert_from(p.resource, 'UTF8');
    EXCEPTION WHEN data_exception THEN
        -- The library accepts lease names that are not text.
        resource := NULL;
    END;
    RETURN jsonb_build_object('attempt_id', p.attempt_id, 'order_id', coalesce(p.order_in_kind, p.order_id),
        'kind', CASE WHEN p.order_in_kind IS NOT NULL THEN split_part(p.order_id, ':', 1) END,
        'currency', p.currency, 'amount', p.amount::text, 'state', reward_payment_state_at(p, reward_now_ms()), 'resource', resource,
        'gateway', p.gateway, 'reference', p.reference, 'data', p.data, 'note', coalesce(p.note, ''),
        'age_ms', greatest(reward_now_ms() - p.started_at_ms, 0));
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_parse(request jsonb, OUT e reward_payment_event)
LANGUAGE plpgsql AS $$
DECLARE
    problem pg_catalog.text;
BEGIN
    SELECT 'unknown field ' || left(field, 80) INTO problem FROM jsonb_object_keys(request) field
    WHERE field NOT IN ('intent', 'order_id', 'kind', 'gateway', 'key_lifetime_ms', 'resend_window_ms', 'lookup_lag_ms',
        'pending_lifetime_ms', 'currency', 'amount', 'data', 'attempt_id', 'after', 'result', 'reference', 'note',
        'charged_amount', 'record_failed');
    e := reward_payment_event_of(CASE WHEN problem IS NULL THEN request END);
    problem := coalesce(problem, CASE
        WHEN (e.intent IN ('pay', 'notify', 'cancel', 'finish')) IS NOT true THEN 'intent must be pay, notify, cancel or finish'
        WHEN e.result NOT IN ('approved', 'failed', 'refused', 'pending', 'unknown', 'absent') THEN
            'result must be approved, failed, refused, pending, unknown or absent'
        WHEN e.result IS NOT NULL AND e.attempt_id IS NULL THEN 'a result needs the id of its attempt'
        WHEN e.result = 'refused' AND e.after IS DISTINCT FROM 'charge' THEN 'only a charge can be refused'
        WHEN e.result = 'approved' AND e.charged_amount IS NULL THEN 'an approval needs its charged_amount'
        WHEN e.gateway !~ '^[a-z][a-z0-9_-]{0,31}$' THEN
            'the name of the gateway must be a lower-case letter and up to 31 more letters, digits, - or _'
        WHEN octet_length(e.data) > 1024 THEN 'data must have at most 1024 bytes'
        WHEN least(e.key_lifetime_ms, e.resend_window_ms, e.lookup_lag_ms, e.pending_lifetime_ms) < 0 THEN 'a duration must not be negative'
        END);
    IF problem IS NOT NULL THEN
        RAISE 'invalid payment request: %', problem USING ERRCODE = '23514';
    END IF;
    PERFORM reward_check_gateway(e);
    e.order_in_kind := CASE WHEN e.kind IS NOT NULL THEN e.order_id END;
    e.order_id := reward_order_of_kind(e.kind, e.order_id);
    e.order_key := reward_order_key(e.order_id);
    e.reference := nullif(reward_note(e.reference), '');
    e.awaits_payment := e.amount IS NOT NULL;
    e.resend_window_ms := coalesce(e.resend_window_ms, 15 * 60000);
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_run(name text, token bigint, e reward_payment_event,
    OUT step text, OUT outcome text, OUT p payment_attempt, OUT is_blocked boolean)
LANGUAGE plpgsql AS $$
DECLARE
    start   pg_catalog.record;
    decided pg_catalog.record;
BEGIN
    e.seen := reward_fence_enter(name, token);
    PERFORM reward_check_token(name, token, e.seen) WHERE e.result IS NULL;
    PERFORM reward_lock_order(e.order_key), reward_check_order_keys();
    SELECT convert_to(name, 'UTF8'), token, reward_now_ms() INTO e.resource, e.token, e.at_ms;
    SELECT * INTO p FROM payment_attempt a
    WHERE order_key = e.order_key AND attempt_id = coalesce(e.attempt_id, attempt_id)
        AND (e.attempt_id IS NOT NULL OR e.intent = 'notify' OR status <> 'failed' OR reward_payment_is_contradicted(a))
    ORDER BY (reference = e.reference) IS true DESC, status <> 'failed' DESC, started_at_ms DESC LIMIT 1;
    step := 'done';
    outcome := CASE WHEN FOUND THEN 'existing' WHEN e.attempt_id IS NOT NULL THEN 'missing' ELSE 'skipped' END;
    IF e.intent = 'pay' AND e.attempt_id IS NULL AND e.amount IS NOT NULL THEN
        PERFORM reward_check_payment(e);
        start := reward_payment_admit(e);
        p := start.p;
        outcome := start.outcome;
        PERFORM reward_payment_conflict(p.attempt_id, start.differing);
    END IF;

    IF outcome NOT IN ('existing', 'started') THEN
        RETURN;
    ELSIF (p.order_in_kind IS NULL) <> (e.kind IS NULL) THEN
        PERFORM reward_payment_conflict(p.attempt_id, '{kind}');
    ELSIF reward_payment_state_at(p, e.at_ms) NOT IN ('approved', 'closed') AND (p.gateway <> e.gateway OR p.resource <> e.resource) THEN
        outcome := 'foreign';
        -- The buyer has turned to another gateway.
        is_blocked := e.intent = 'pay' AND e.awaits_payment AND e.gateway <> p.gateway AND reward_payment_is_open(p);
        PERFORM reward_payment_apply(p, reward_payment_event_of('{"intent": "supersede"}')) WHERE is_blocked;
        RETURN;
    ELSIF e.result IS NOT NULL AND p.resource <> e.resource THEN
        PERFORM reward_payment_conflict(p.attempt_id, '{resource}');
    END IF;
    e.is_new := outcome = 'started';
    decided := reward_payment_apply(p, e);
    p := decided.p;
    step := decided.step;
    outcome := decided.outcome;
    is_blocked := reward_payment_is_open(p) AND reward_payment_is_replaced(p, e);
    IF step = 'look_up' AND e.attempt_id IS NOT NULL THEN
        -- A webhook's reference is stored only when the gateway confirms it.
        p.reference := coalesce(e.reference, p.reference);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_step(resource text, token bigint, request jsonb,
    OUT step text, OUT outcome text, OUT payment jsonb, OUT started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
    limited boolean := reward_limit_lock_waits();
    -- As in ledger_internal_grant, for a session that makes no grants.
    ballast integer := octet_length(repeat(repeat(' ', 1024), 512));
BEGIN
    SELECT s.step, s.outcome, (p).started_at_ms,
        CASE WHEN is_blocked THEN reward_payment_json(p) || '{"blocked": true}' WHEN (p).attempt_id IS NOT NULL THEN reward_payment_json(p) END
    INTO step, outcome, started_at_ms, payment
    FROM reward_payment_run(resource, token, reward_payment_parse(request)) s;
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_order_payments(order_id text, kind text DEFAULT NULL)
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
    key    pg_catalog.text := reward_order_key(reward_order_of_kind(kind, order_id));
BEGIN
    PERFORM reward_check_order_keys();
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM payment_attempt p
    WHERE p.order_key = key ORDER BY p.started_at_ms, p.attempt_id;
END
$$;

CREATE OR REPLACE FUNCTION reward_open_payments(older_than interval) RETURNS SETOF payment_attempt
LANGUAGE plpgsql AS $$
DECLARE
    before bigint := reward_now_ms() - 1000 * date_part('epoch', older_than);
BEGIN
    IF older_than IS NULL THEN
        RAISE 'older_than must not be null' USING ERRCODE = '23514';
    END IF;
    RETURN QUERY SELECT * FROM payment_attempt
    WHERE started_at_ms <= before AND attempt_id = ANY (ARRAY(
        SELECT attempt_id FROM payment_attempt WHERE status IN ('READY', 'unknown')
        UNION ALL SELECT attempt_id FROM payment_attempt_unrecorded))
    ORDER BY started_at_ms, attempt_id;
END
$$;

CREATE OR REPLACE FUNCTION ledger_open_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
BEGIN
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM reward_open_payments(older_than) p;
END
$$;

CREATE OR REPLACE FUNCTION ledger_due_payments(older_than interval DEFAULT '5 minutes')
RETURNS TABLE (payment jsonb, started_at_ms ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(started_at_ms), 0)).schema || ', pg_temp', true);
    now_ms bigint := reward_now_ms();
    hour   bigint := 3600000;
BEGIN
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM reward_open_payments(older_than) p
    WHERE p.status = 'approved' OR p.contradicted_at_ms IS NOT NULL OR coalesce(p.lookup_age_ms, 0) < hour
        OR now_ms - p.started_at_ms >= p.lookup_age_ms + least(p.lookup_age_ms / 4, 24 * hour)
    ORDER BY array_position(ARRAY['unrecorded', 'unknown'], reward_payment_state_at(p, now_ms)), p.started_at_ms, p.attempt_id;
    -- A refund's void can follow its webhook.
    RETURN QUERY SELECT reward_payment_json(p), p.started_at_ms::ledger_number FROM payment_attempt p
    WHERE p.contradicted_at_ms IS NOT NULL AND p.settled_at_ms IS NULL AND reward_payment_is_withdrawn(p)
        AND p.attempt_id NOT IN (TABLE payment_attempt_unrecorded) AND reward_reference_is_voided(p.reference);
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_close(attempt text, reason text, OUT closed ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(closed), 0)).schema || ', pg_temp', true);
BEGIN
    IF btrim(reward_note(reason)) = '' THEN
        RAISE 'closing a payment attempt needs a reason' USING ERRCODE = '23514';
    END IF;
    closed := reward_payment_amend(attempt::text, jsonb_build_object('intent', 'close', 'reason', reward_note(reason)));
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_close(attempt uuid, reason text, OUT closed ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(closed), 0)).schema || ', pg_temp', true);
BEGIN
    IF btrim(reward_note(reason)) = '' THEN
        RAISE 'closing a payment attempt needs a reason' USING ERRCODE = '23514';
    END IF;
    closed := reward_payment_amend(attempt::text, jsonb_build_object('intent', 'close', 'reason', reward_note(reason)));
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_mark_due(attempt text, OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(marked), 0)).schema || ', pg_temp', true);
BEGIN
    marked := reward_payment_amend(attempt::text, '{"intent": "mark_due"}');
END
$$;

CREATE OR REPLACE FUNCTION ledger_payment_mark_due(attempt uuid, OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '5s' AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(marked), 0)).schema || ', pg_temp', true);
BEGIN
    marked := reward_payment_amend(attempt::text, '{"intent": "mark_due"}');
END
$$;

CREATE OR REPLACE FUNCTION reward_check_call(request jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    fields pg_catalog.text[] := CASE request ->> 'call'
        WHEN 'void' THEN '{player_id,reward_event_id,source_key,reason}'
        WHEN 'refund_part' THEN '{source_key,refunded,price,reason}'
        WHEN 'retry_owed' THEN '{player_id,reward_event_id,source_key}'
        WHEN 'get' THEN '{player_id,reward_event_id,source_key}'
        WHEN 'balance' THEN '{player_id,item}'
        WHEN 'balances' THEN '{player_id}'
        WHEN 'history' THEN '{player_id,before,limit}'::text[] END;
BEGIN
    IF fields IS NULL THEN
        RAISE 'the request must be an object whose call is void, refund_part, retry_owed, get, balance, balances or history'
            USING ERRCODE = '23514';
    ELSIF request - fields - '{call,wait}'::text[] <> '{}' THEN
        RAISE 'the call % has only the fields %', request ->> 'call', array_to_string(fields, ', ') USING ERRCODE = '23514';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION ledger_internal_refunded_events(by_source boolean, subject text, event text, reversals bigint,
    OUT player_id text, OUT event_id text, OUT events jsonb, OUT size ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(size), 0)).schema || ', pg_temp', true);
    claims bigint[];
    first  record;
BEGIN
    IF by_source THEN
        SELECT * INTO first FROM reward_claim WHERE redeemed_source = subject;
    ELSE
        claims := reward_claims_of_event(subject, event);
        SELECT * INTO first FROM reward_claim WHERE claim_id = claims[1];
    END IF;
    player_id := coalesce(first.player_text, first.player_id::text);
    event_id := first.reward_event_id;
    IF reversals = 0 THEN
        events := '[]';
    ELSIF NOT by_source OR (reward_receipt_extras(first.receipt)).source_once THEN
        events := jsonb_build_array(reward_bundle_event(event_id, (reward_receipt_extras(first.receipt)).bundle));
    ELSE
        claims := reward_claims_of_subject(by_source, subject, event);
        SELECT coalesce(jsonb_agg(reversed.event ORDER BY reversed.oldest), '[]') INTO events FROM (
            SELECT reward_bundle_event(c.reward_event_id, (reward_receipt_extras(c.receipt)).bundle), min(c.claim_id) FROM reward_claim c
            WHERE c.claim_id = ANY (ARRAY(
                SELECT v.claim_id FROM reward_reversal v WHERE v.claim_id = ANY (claims) ORDER BY v.reversal_id + 0 DESC LIMIT reversals))
            GROUP BY 1) reversed (event, oldest);
    END IF;
    size := jsonb_array_length(events);
END
$$;

CREATE OR REPLACE FUNCTION reward_run_refund(operation text, player text, event text, source_key text, reason text, refunded bigint,
    price bigint, wait interval, path text, OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb,
    OUT problem text, OUT player_id text, OUT event_id text, OUT events jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    by_source boolean := num_nonnulls(player, event) = 0;
    subject   pg_catalog.text := coalesce(source_key, player);
    reversals bigint := 0;
    named     pg_catalog.record;
    -- As in ledger_internal_grant, for a session that makes no grants.
    ballast   integer := octet_length(repeat(repeat(' ', 1024), 512));
BEGIN
    IF NOT by_source AND (source_key IS NOT NULL OR operation = 'refund_part') THEN
        RAISE 'pass a player and an event, or a source key; a partial refund needs the source key' USING ERRCODE = '23514';
    ELSIF operation = 'void' THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund(by_source, subject, event, reason, wait, path);
        reversals := entries;
    ELSIF operation = 'refund_part' THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund_share(source_key, refunded, price, reason, wait, path);
        reversals := CASE refunded WHEN price THEN entries ELSE 0 END;
    ELSE
        SELECT 'retried', * INTO outcome, entries, delivery, balances, problem FROM reward_retry_owed(by_source, subject, event, wait, path);
    END IF;
    named := ledger_internal_refunded_events(by_source, subject, event, reversals);
    player_id := named.player_id;
    event_id := named.event_id;
    events := named.events;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund_json(request jsonb, path text, OUT result jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    r pg_catalog.record := reward_run_refund(request ->> 'call', request ->> 'player_id', request ->> 'reward_event_id',
        request ->> 'source_key', request ->> 'reason', (request ->> 'refunded')::bigint, (request ->> 'price')::bigint,
        coalesce((request ->> 'wait')::interval, '5 seconds'), path);
BEGIN
    result := jsonb_build_object('outcome', r.outcome, 'player_id', r.player_id, 'reward_event_id', r.event_id, 'events', r.events,
        'delivery', r.delivery, 'balances', coalesce(r.balances, '{}'), 'problem', r.problem);
    IF request ->> 'call' <> 'refund_part' THEN
        result := result || jsonb_build_object('was_granted', r.player_id IS NOT NULL, 'reversals', r.entries::text);
    END IF;
    result := reward_with_owed(result, request ->> 'player_id', request ->> 'reward_event_id', request ->> 'source_key');
END
$$;

CREATE OR REPLACE FUNCTION reward_history_json(player text, before_id bigint, size integer) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
    page pg_catalog.jsonb;
BEGIN
    IF size NOT BETWEEN 1 AND 500 THEN
        RAISE 'the limit must be from 1 to 500, not %', size USING ERRCODE = '23514';
    END IF;
    -- One more entry shows whether there is a next page.
    SELECT jsonb_build_object('next', NULL, 'entries', ARRAY(SELECT entry FROM (
        SELECT id::text, kind, event AS reward_event_id, item, amount::text, recorded_at::text AS recorded_at_ms, reverses::text, reason
        FROM ledger_internal_entries(player, before_id, size + 1)) entry))
    INTO page;
    IF page -> 'entries' -> size IS NULL THEN
        RETURN page;
    END IF;
    RETURN jsonb_build_object('next', page -> 'entries' -> (size - 1) -> 'id', 'entries', (page -> 'entries') - size);
END
$$;

CREATE OR REPLACE FUNCTION ledger_call(request jsonb, home ledger_number DEFAULT NULL) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := set_config('search_path', (pg_identify_object('pg_type'::regclass, pg_typeof(home), 0)).schema || ', pg_temp', true);
    player text;
    result jsonb;
    hint   text;
    name   text;
BEGIN
    BEGIN
        unused := reward_check_call(request);
        player := request ->> 'player_id';
        CASE request ->> 'call'
            WHEN 'get' THEN
                result := (ledger_internal_record(player, request ->> 'reward_event_id', request ->> 'source_key')).result;
            WHEN 'balance' THEN
                unused := reward_receipt_text('item', request ->> 'item', 0, 128);
                SELECT jsonb_build_object('balance', coalesce(min(balance), 0)::text) INTO result
                FROM ledger_kept_balances(player, request ->> 'item');
            WHEN 'balances' THEN
                SELECT jsonb_build_object('balances', coalesce(jsonb_object_agg(item, balance::text), '{}')) INTO result
                FROM ledger_kept_balances(player);
            WHEN 'history' THEN
                result := reward_history_json(player, coalesce((request ->> 'before')::bigint, 9223372036854775807),
                    coalesce((request ->> 'limit')::integer, 100));
            ELSE
                result := reward_refund_json(request, path);
        END CASE;
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, name = CONSTRAINT_NAME;
        result := jsonb_build_object('outcome', 'refused', 'error_code', SQLSTATE,
            'error_message', concat_ws('. ', SQLERRM, nullif(hint, '')), 'error_constraint', nullif(name, ''));
    END;
    unused := set_config('search_path', path, true);
    RETURN coalesce(result, 'null');
END
$$;

CREATE OR REPLACE FUNCTION reward_claim_is_valid(claim_id bigint, player_id bigint, amount bigint, resource bytea, fence_token bigint,
    status text, receipt bytea) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN amount > 0 AND status = 'applied' AND (resource IS NULL) = (fence_token IS NULL)
        AND substr(receipt, 2, 8) = int8send(claim_id)
        AND substr(receipt, 18, 24) = int8send(player_id) || int8send(amount) || int8send(coalesce(fence_token, 0));
END
$$;

CREATE OR REPLACE FUNCTION reward_outbox_is_valid(state text, due_ms bigint, owner text, since_ms bigint, ended_ms bigint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF state IN ('pending', 'leased') THEN
        RETURN due_ms IS NOT NULL AND ended_ms IS NULL AND (state = 'leased') = (owner IS NOT NULL AND since_ms IS NOT NULL);
    END IF;
    RETURN state IN ('delivered', 'dead', 'discarded') AND due_ms IS NULL AND ended_ms IS NOT NULL
        AND (owner IS NULL OR since_ms IS NULL);
END
$$;

CREATE OR REPLACE FUNCTION reward_answer_is_valid(outcome text, seen bigint, receipt_shown boolean, fields smallint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN outcome IN ('accepted', 'stale', 'conflict') AND (outcome = 'conflict') = (fields IS NOT NULL)
        AND (outcome = 'stale') = (seen IS NOT NULL AND receipt_shown IS NOT NULL);
END
$$;

CREATE OR REPLACE FUNCTION reward_identity(OUT identity jsonb)
LANGUAGE plpgsql AS $$
BEGIN
    SELECT jsonb_build_object('database', oid, 'table', 'reward_outbox'::regclass::oid) INTO identity
    FROM pg_database WHERE datname = current_database();
    identity := identity || jsonb_build_object('system', (pg_control_system()).system_identifier);
    -- The control file shows a new timeline only after the next checkpoint.
    identity := identity || jsonb_build_object('timeline', left(pg_walfile_name(pg_current_wal_lsn()), 8));
EXCEPTION WHEN insufficient_privilege OR feature_not_supported OR object_not_in_prerequisite_state THEN
    RETURN;
END
$$;

CREATE OR REPLACE FUNCTION reward_setting_guard() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    -- Payments share the ledger's lock, so one that waited for it here would deadlock with another.
    IF current_setting('reward.records_key_origin', true) IS DISTINCT FROM 'on'
        OR NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = TG_RELID), 'USAGE') THEN
        PERFORM reward_lock_settings();
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_void_guard() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    PERFORM reward_check_player(NEW.player_id, NEW.player_text, value) FROM reward_setting
    WHERE name = 'player_id_type' AND NOT EXISTS (SELECT FROM reward_import WHERE NOT is_finished);
    RETURN NEW;
END
$$;

CREATE OR REPLACE FUNCTION reward_payment_list_unrecorded() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);
    IF NEW.status = 'approved' AND NEW.recording NOT IN ('done', 'closed') THEN
        INSERT INTO payment_attempt_unrecorded VALUES (NEW.attempt_id) ON CONFLICT DO NOTHING;
    ELSE
        DELETE FROM payment_attempt_unrecorded WHERE attempt_id = NEW.attempt_id;
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION ledger_commit_id() RETURNS text
LANGUAGE sql AS $$
    SELECT CASE
        WHEN pg_catalog.current_setting('synchronous_standby_names') <> ''
            AND pg_catalog.current_setting('synchronous_commit') NOT IN ('local', 'off')
        THEN pg_catalog.concat(
            (pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint, ':',
            pg_catalog.txid_current_if_assigned()) END
$$;

CREATE OR REPLACE FUNCTION ledger_confirm(commit_id text, wait interval DEFAULT '5 seconds', OUT warning text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    deadline  timestamptz := clock_timestamp() + wait;
    committed pg_lsn;
    names     text;
    history   regclass;
    locked    integer;
BEGIN
    IF commit_id IS NULL THEN
        RETURN;
    ELSIF commit_id !~ '^[0-9]{1,18}:[0-9]{0,18}$' OR wait IS NULL THEN
        RAISE 'ledger_confirm needs a result of ledger_commit_id, and a wait that is not null' USING ERRCODE = '22023';
    ELSIF split_part(commit_id, ':', 1)::bigint <> (date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint THEN
        RAISE 'the server has restarted or failed over since the commit, which may be lost; repeat the transaction with the same ids'
            USING ERRCODE = '08007';
    END IF;
    CASE txid_status(nullif(split_part(commit_id, ':', 2), '')::bigint)
        WHEN 'in progress' THEN
            RAISE 'the transaction is still open; confirm it after its commit' USING ERRCODE = '25000';
        WHEN 'aborted' THEN
            RAISE 'the transaction was rolled back' USING ERRCODE = '40000';
        ELSE
            committed := pg_current_wal_flush_lsn();
    END CASE;
    IF NOT pg_has_role('pg_read_all_stats', 'USAGE') THEN
        -- The standbys' progress is hidden. A row lock writes WAL, so this call's own commit waits for them, and covers the
        -- earlier one. This function cannot know its schema, but a row in any ledger of its owner will do.
        FOR history IN
            SELECT oid FROM pg_class
            WHERE relname = 'reward_migration' AND relkind = 'r' AND relpersistence = 'p' AND pg_get_userbyid(relowner) = current_user
                AND has_schema_privilege(relnamespace, 'USAGE') AND NOT current_setting('transaction_read_only')::boolean
            ORDER BY oid
        LOOP
            EXECUTE format('SELECT 1 FROM %s LIMIT 1 FOR KEY SHARE', history) INTO locked;
            EXIT WHEN locked IS NOT NULL;
        END LOOP;
        PERFORM set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('local', 'off');
        warning := format('the ledger cannot see the standby, so it waits for it twice, and a failover can lose a reward if both '
            'waits are canceled; run: GRANT pg_read_all_stats TO %I; or on a managed server, grant pg_monitor', current_user);
        RETURN;
    END IF;

    LOOP
        -- When the setting is cleared, PostgreSQL also releases the commits that wait.
        names := current_setting('synchronous_standby_names');
        EXIT WHEN names = '' OR coalesce(substring(names FROM '(?i)^\s*(?:FIRST|ANY)?\s*([0-9]+)\s*\(')::integer, 1)
            <= (SELECT count(*) FROM pg_stat_get_wal_senders() WHERE sync_state IN ('sync', 'quorum') AND flush_lsn >= committed);
        IF clock_timestamp() >= deadline THEN
            RAISE 'no synchronous standby has confirmed the commit, so a failover may lose it; repeat the transaction with the same ids'
                USING ERRCODE = '08007';
        END IF;
        PERFORM pg_sleep(0.001);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_replication_warnings(every_role boolean DEFAULT false) RETURNS TABLE (warning text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN QUERY
    SELECT format('synchronous_commit=%s for %s, so a failover can lose its acknowledged rewards; set synchronous_commit=on',
        value, subject)
    FROM (
        SELECT current_setting('synchronous_commit'), format('the role %I', session_user)
        UNION
        SELECT lower(split_part(setting, '=', 2)),
            CASE setrole WHEN 0 THEN 'every role without its own setting' ELSE format('the role %s', setrole::regrole) END
        FROM pg_db_role_setting, unnest(setconfig) setting
        WHERE every_role AND starts_with(setting, 'synchronous_commit=')
            AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ) AS settings (value, subject)
    WHERE value IN ('local', 'off', 'false', 'no', '0');

    RETURN QUERY
    SELECT 'synchronous_standby_names is empty although the server has a standby, so a failover can lose acknowledged rewards; '
        'name the standby in it'
    WHERE current_setting('synchronous_standby_names') = '' AND EXISTS (
        SELECT FROM pg_replication_slots slot FULL JOIN pg_stat_get_wal_senders() sender ON sender.pid = slot.active_pid
        WHERE (slot.slot_name IS NULL OR slot.slot_type = 'physical' AND NOT slot.temporary)
            -- Only a privileged role sees the state, and a backup's second connection streams like a standby.
            AND sender.state IS DISTINCT FROM 'backup'
            AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = sender.pid AND application_name = 'pg_basebackup'));
    -- Otherwise the caller's transaction would keep seeing the sessions as they are now.
    PERFORM pg_stat_clear_snapshot();
-- A provider may hide these catalogs, and a warning must not fail the caller's transaction.
EXCEPTION WHEN insufficient_privilege OR feature_not_supported THEN
    RETURN;
END
$$;

DO $$
BEGIN
    IF to_regprocedure('reward_claim_check_voids()') IS NOT NULL THEN
        LOCK reward_claim NOWAIT;
        DROP TRIGGER IF EXISTS reward_claim_of_older_process ON reward_claim;
        DROP FUNCTION reward_claim_check_voids();
    END IF;
EXCEPTION WHEN lock_not_available THEN
    NULL;
END
$$;

CREATE OR REPLACE FUNCTION reward_public_functions() RETURNS SETOF regprocedure
LANGUAGE sql STABLE AS $$
    SELECT p.oid::regprocedure FROM pg_proc p JOIN pg_type t ON t.oid = ANY (p.proallargtypes) AND t.typnamespace = p.pronamespace
    WHERE t.oid = 'ledger_number'::regtype AND p.prosecdef AND starts_with(p.proname, 'ledger_')
$$;

DO $$
DECLARE
    existing oid[] := current_setting('reward.existing_functions');
    bound    jsonb := current_setting('reward.bound_settings');
    history  regprocedure := to_regprocedure('ledger_internal_history(text, bigint, integer)');
    pair     text[];
    routine  regprocedure;
    grantee  text;
    warning  text;
BEGIN
    -- Plans are kept, and may have been made while the tables were empty, so every lookup is forced to use its index.
    FOR routine IN SELECT reward_public_functions() LOOP
        EXECUTE format('ALTER FUNCTION %s SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off '
            'SET plan_cache_mode = force_generic_plan', routine);
    END LOOP;

    -- Default privileges must neither expose the public functions nor hide those that run as their caller.
    FOR routine, grantee IN
        SELECT DISTINCT p.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM reward_public_functions() f JOIN pg_proc p ON p.oid = f, aclexplode(coalesce(proacl, acldefault('f', proowner))) acl
        WHERE p.oid <> ALL (existing) AND acl.grantee <> proowner
    LOOP
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', routine, grantee);
    END LOOP;
    FOR routine IN
        SELECT oid FROM pg_proc
        WHERE pronamespace = quote_ident(current_schema())::regnamespace AND oid <> ALL (existing)
            AND (NOT prosecdef OR proname = 'ledger_confirm')
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', routine);
    END LOOP;

    -- A role that could call a function can also call the new ones that a client uses with it. Each pair has a new function
    -- and an older one. They are in the order of their releases, so that a grant carries over several.
    FOREACH pair SLICE 1 IN ARRAY ARRAY[
        ['ledger_has_wallet', 'ledger_fence'],
        ['ledger_due_payments', 'ledger_open_payments'],
        ['ledger_lock_player', 'ledger_fence'],
        ['ledger_internal_reversals', 'ledger_internal_void'],
        ['ledger_owed', 'ledger_internal_void'],
        ['ledger_owed', 'ledger_get'],
        ['ledger_kept_balances', 'ledger_get'],
        ['ledger_internal_entries', CASE WHEN history IS NULL THEN 'ledger_get' ELSE 'ledger_internal_history' END],
        ['ledger_internal_credit', 'ledger_internal_grant'],
        ['ledger_internal_credit', 'ledger_internal_void'],
        ['ledger_internal_expectation', 'ledger_internal_grant'],
        ['ledger_internal_expectation', 'ledger_internal_void'],
        ['ledger_internal_refund_part', 'ledger_internal_void'],
        ['ledger_internal_retry', 'ledger_internal_void'],
        ['ledger_internal_refunded_events', 'ledger_internal_void'],
        ['ledger_wallet_guard', 'ledger_internal_grant'],
        ['ledger_internal_record', 'ledger_get']]
    LOOP
        FOR routine, grantee IN
            SELECT DISTINCT added.oid, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
            FROM pg_proc added, pg_proc released, aclexplode(released.proacl) acl
            WHERE added.proname = pair[1] AND released.proname = pair[2] AND added.oid <> ALL (existing)
                AND ARRAY[added.oid, released.oid] <@ ARRAY(SELECT reward_public_functions()::oid)
        LOOP
            EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', routine, grantee);
        END LOOP;
    END LOOP;
    -- A migration would drop it before its privileges have carried over.
    IF history IS NOT NULL THEN
        DROP FUNCTION ledger_internal_history(text, bigint, integer);
    END IF;

    PERFORM reward_bind_wallet(coalesce(reward_wallet(), bound ->> 'wallet'),
        coalesce(reward_wallet_setting('wallet_spends'), bound ->> 'wallet_spends'),
        coalesce(reward_wallet_setting('wallet_guard'), bound ->> 'wallet_guard'),
        coalesce(reward_wallet_setting('outbox'), bound ->> 'outbox'));

    -- An upgrade changes no guard. That would lock its table, which the writers that wait for the upgrade may have read.
    FOR warning IN SELECT reward_guard_warnings() LOOP
        RAISE WARNING '%', warning USING ERRCODE = '01FN0';
    END LOOP;
END
$$;
