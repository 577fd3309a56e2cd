-- Fencing for services in any language: guards your own tables in your own transaction. PostgreSQL 12 or later.
--
-- Load it once (psql -f postgres.sql). Then, first thing in the transaction that writes:
--
--     SELECT fence_advance('lock:reward:player-42', 101);
--
-- raises SQLSTATE FN001 if a higher token was seen for the resource, and rolls the transaction back with it. Otherwise the
-- token is the highest now, and the row stays locked until you commit: nobody can overtake the write in between. An equal
-- token passes, since the same holder writes more than once.

CREATE TABLE IF NOT EXISTS fence (
    resource text   PRIMARY KEY CHECK (octet_length(resource) BETWEEN 1 AND 1024),
    token    bigint NOT NULL CHECK (token > 0)
);

-- One upsert: a row that is missing is made, and locked, too. An UPDATE that finds no row would look like a stale token,
-- and SELECT .. FOR UPDATE locks no row that is not there yet.
CREATE OR REPLACE FUNCTION fence_advance(wanted_resource text, shown bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    highest bigint;
BEGIN
    IF shown IS NULL OR shown < 1 THEN
        RAISE EXCEPTION 'fencing token must be 1 or more, not %', shown USING ERRCODE = 'FN002';
    END IF;
    INSERT INTO fence AS f (resource, token) VALUES (wanted_resource, shown)
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token <= excluded.token
        RETURNING token INTO highest;
    IF highest IS NULL THEN
        SELECT token INTO highest FROM fence WHERE resource = wanted_resource;
        RAISE EXCEPTION 'stale fencing token % for %: % was seen', shown, wanted_resource, highest
            USING ERRCODE = 'FN001', HINT = 'The lease has had a newer holder. Roll back, and do not retry under this lease.';
    END IF;
END
$$;

-- For teams that issue tokens from the database: the next token of a resource, to be taken together with the lease, in a
-- transaction of its own. Issue the tokens of a resource here or by a lease store, never by both.
CREATE OR REPLACE FUNCTION fence_next(wanted_resource text) RETURNS bigint
LANGUAGE sql AS $$
    INSERT INTO fence AS f (resource, token) VALUES (wanted_resource, 1)
        ON CONFLICT (resource) DO UPDATE SET token = f.token + 1
        RETURNING token
$$;

-- Whether this database can normalize Unicode. If not, event ids are limited to ASCII.
CREATE OR REPLACE FUNCTION id_unicode_is_supported() RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT getdatabaseencoding() = 'UTF8' AND current_setting('server_version_num')::int >= 130000
$$;

-- Characters by their hexadecimal code points, so that this file loads in any encoding.
CREATE OR REPLACE FUNCTION id_characters(points text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT string_agg(chr(('x' || point)::bit(16)::int), '' ORDER BY place)
    FROM unnest(string_to_array(btrim(points), ' ')) WITH ORDINALITY AS listed (point, place)
$$;

CREATE OR REPLACE FUNCTION id_without_invisible(id text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT regexp_replace(id, $re$[\u00AD\u034F\u061C\u115F\u1160\u17B4\u17B5\u180B-\u180F\u200B-\u200F\u202A-\u202E\u2060-\u206F\u2800\u3164$re$
        || $re$\uFE00-\uFE0F\uFEFF\uFFA0\uFFF0-\uFFFB\U0001BCA0-\U0001BCA3\U0001D173-\U0001D17A\U000E0000-\U000E0FFF]$re$, '', 'g')
$$;

-- An id in NFKC, without invisible characters, and with Greek, Cyrillic and typographic look-alikes replaced by ASCII.
-- The search path is kept here and below, because a restore builds indexes and checks rows without one.
CREATE OR REPLACE FUNCTION id_fold(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
BEGIN
    IF id ~ '^[ -~]*$' OR NOT id_unicode_is_supported() THEN
        RETURN id;
    END IF;
    RETURN "normalize"(translate("normalize"(id_without_invisible(id), 'NFKD'), id_characters(
        '2010 2012 2013 2014 2015 2043 2212 02D7 2018 2019 201A 201B 2032 02BC 201C 201D 201E 201F 2236 A789 '
        '2044 2215 0391 0410 0392 0412 0421 0395 0415 0397 041D 0399 0406 0408 039A 041A 039C 041C 039D 039F '
        '041E 03A1 0420 0405 03A4 0422 03A7 0425 03A5 0423 0396 03B1 0430 0441 0501 0435 03B9 0456 0458 03BF '
        '043E 03C1 0440 0455 0445 0443 '),
        '--------''''''''''''"""":://AABBCEEHHIIJKKMMNOOPPSTTXXYYZaacdeiijooppsxy'), 'NFC');
END
$$;

-- A folded id in lower case, whatever the locale: Latin, Greek and Cyrillic. A letter counts as a look-alike if either of its
-- cases is one.
CREATE OR REPLACE FUNCTION id_lower(id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
DECLARE
    capitals text;
    small    text;
BEGIN
    IF id !~ '^[ -~]*$' AND id_unicode_is_supported() THEN
        SELECT string_agg(chr(point), ''), string_agg(chr(point + shift), '') INTO capitals, small
        FROM (VALUES (198, 198, 32), (208, 208, 32), (216, 216, 32), (222, 222, 32), (272, 272, 1), (294, 294, 1),
                     (321, 321, 1), (330, 330, 1), (338, 338, 1), (913, 929, 32), (931, 937, 32), (962, 962, 1),
                     (1024, 1039, 80), (1040, 1071, 32), (1168, 1168, 1)) AS block (low, high, shift),
             generate_series(low, high) AS point;
        id := translate("normalize"(id, 'NFD'), id_characters('0131 03B2 03B5 03B6 03B7 03BA 03BC 03BD 03C4 03C5 03C7 '
            '0432 043A 043C 043D 0442') || capitals, 'ibezhkmntyxbkmht' || small);
        id := "normalize"(lower(id COLLATE "C"), 'NFC');
    END IF;
    RETURN lower(id COLLATE "C");
END
$$;

-- The form in which event ids are compared. An id of the form scope:player-N:achievement[:kind][:vN] also loses upper case,
-- extra colons, leading zeros and version 1. Other ids are case-sensitive.
CREATE OR REPLACE FUNCTION event_id_canonical(event_id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
DECLARE
    folded text := id_fold(event_id);
    id     text := btrim(regexp_replace(id_lower(folded), '::+', ':', 'g'), ':');
BEGIN
    IF NOT event_id_is_structured(id) THEN
        RETURN folded;
    END IF;
    IF id ~ ':player-[+0-]|:v[01]' THEN
        id := regexp_replace(id, '^([^:]+:player-)(?:[+]|-(?=0+:))', E'\\1');
        id := regexp_replace(id, '^([^:]+:player--?)0+(?=[0-9])', E'\\1');
        id := regexp_replace(id, '^((?:[^:]+:){3,4}v)0+(?=[0-9]+$)', E'\\1');
        id := regexp_replace(id, '^((?:[^:]+:){2,3}[^:]+):v[01]$', E'\\1');
    END IF;
    RETURN id;
END
$$;

-- Whether a lower-case id has that form. Non-ASCII characters count as letters.
CREATE OR REPLACE FUNCTION event_id_is_structured(event_id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT regexp_replace(event_id, '[^ -~]', '_', 'g')
        ~ '^[a-z0-9_.-]+:player-[+-]?[0-9]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$'
$$;

-- The form in which order ids are compared: folded, with single spaces between words, and a leading word or a trailing UUID in
-- lower case.
CREATE OR REPLACE FUNCTION order_id_canonical(order_id text) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
DECLARE
    id   text := btrim(regexp_replace(id_fold(order_id), $re$[ \t-\r\u1680\u2028\u2029]+$re$, ' ', 'g'));
    word text;
BEGIN
    IF id ~ '[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$' THEN
        id := left(id, -36) || lower(right(id, 36) COLLATE "C");
    END IF;
    word := coalesce(substring(id FROM '^((?:[A-Za-z]|[^ -~])+)(?![A-Za-z0-9])[ -~]'), '');
    RETURN id_lower(word) || substr(id, length(word) + 1);
END
$$;

-- Whether an event id looks random. A retry that draws a new id is another reward; build ids from what the reward is:
-- season-2026-week-34:player-42:rank-3. The rules are those of the library: a UUID anywhere, or an unbroken run of 16 or
-- more hexadecimal digits, or of 20 or more letters and digits, with both letters and digits in it.
CREATE OR REPLACE FUNCTION event_id_looks_random(event_id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT event_id ~ '[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}'
        OR EXISTS (SELECT FROM regexp_matches(event_id, '[0-9A-Fa-f]{16,}', 'g') AS run (text)
                   WHERE run.text[1] ~ '[0-9]' AND run.text[1] ~ '[A-Fa-f]')
        OR EXISTS (SELECT FROM regexp_matches(event_id, '[0-9A-Za-z]{20,}', 'g') AS run (text)
                   WHERE run.text[1] ~ '[0-9]' AND run.text[1] ~ '[A-Za-z]')
$$;

-- The player in scope:player-N:.., however N is spelled; null where there is none.
CREATE OR REPLACE FUNCTION event_id_player(event_id text) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    player numeric := substring(event_id FROM '^[^:]*:player-([+-]?[0-9]+)(?::|$)')::numeric;
BEGIN
    RETURN CASE WHEN player BETWEEN -9223372036854775808 AND 9223372036854775807 THEN player END;
END
$$;

-- A CHECK for an event id column, by the rules of the library: 1 to 256 bytes that do not look random, without whitespace,
-- control or invisible characters. In scope:player-N:achievement[:kind][:vN], `+`, leading zeros and `v1` are refused.
CREATE OR REPLACE FUNCTION event_id_is_valid(event_id text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
DECLARE
    player bigint := event_id_player(event_id);
    issue  text   := substring(event_id FROM '^(?:[^:]*:){3,}v([0-9]+)$');
    bare   text;
BEGIN
    IF octet_length(event_id) NOT BETWEEN 1 AND 256 OR event_id_looks_random(id_fold(event_id)) THEN
        RETURN false;
    END IF;
    IF event_id !~ '^[!-~]+$' THEN
        -- Joiners and variation selectors may follow a non-ASCII character.
        bare := regexp_replace(event_id, $re$(?<=[^ -~])[\u200C\u200D\uFE00-\uFE0F\U000E0100-\U000E01EF]$re$, '', 'g');
        IF NOT id_unicode_is_supported() OR bare <> id_without_invisible(bare)
            OR bare ~ $re$[\u0001-\u0020\u007F-\u00A0\u1680\u2000-\u200A\u2028\u2029\u202F\u205F\u3000\uFFFD]$re$
            OR octet_length(event_id_canonical(event_id)) > 256 THEN
            RETURN false;
        END IF;
    END IF;
    RETURN player IS NULL
        OR (split_part(event_id, ':', 2) = 'player-' || player
            AND (issue IS NULL OR (issue !~ '^0' AND issue::numeric BETWEEN 2 AND 4294967295)));
END
$$;

-- A CHECK for an event id beside its player: an id of that form, in any spelling, is for the player that it names.
CREATE OR REPLACE FUNCTION event_id_is_of(event_id text, claimant bigint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path FROM CURRENT AS $$
DECLARE
    id text := event_id_canonical(event_id);
BEGIN
    RETURN NOT event_id_is_structured(id) OR coalesce(event_id_player(id) = claimant, true);
END
$$;
