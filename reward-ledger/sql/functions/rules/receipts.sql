-- The bytes of a receipt, as in types/receipt_bytes.rs.

-- A text as a receipt holds it: its length in two bytes, then UTF-8 without control characters.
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

-- The EntryKind of a claim, from the last field of its receipt. No other field can end in these bytes, because texts have no
-- control characters. The view ledger_history calls this under its reader's search path, so it must call no other function of
-- the ledger.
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

-- The optional fields of a receipt that decisions depend on.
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

-- The metadata of a receipt, as an object.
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

-- Validates metadata as Extras::check does, and returns its tagged fields.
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

-- Fills in the attempt id of a draft that had none.
CREATE OR REPLACE FUNCTION reward_receipt_with_attempt(draft bytea, resource bytea, event text, item text, attempt text) RETURNS bytea
LANGUAGE sql STABLE AS $$
    SELECT overlay(draft PLACING int2send(length(attempt)::smallint) || convert_to(attempt, 'UTF8')
        FROM 48 + coalesce(length(resource), 0) + length(convert_to(event || reward_item_name(item), 'UTF8')) FOR 2)
$$;

-- The receipt of a claim, with claim id 0.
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
