-- The character rules of types/spelling.rs. A test compares the two for every character.
--
-- Characters are written as code points, so that this file loads in a database of any encoding.

-- Validates an event id with other than visible ASCII characters, and returns it as spelling::fold does.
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

-- Folded text in lower case, as spelling::lower_case. The server's lower() depends on its locale.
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
