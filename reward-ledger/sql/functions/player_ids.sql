-- Player ids.

-- The number that a text spells, if it fits a bigint.
CREATE OR REPLACE FUNCTION reward_bigint(digits text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN digits !~ '^[+-]?[0-9]+$' THEN NULL
        WHEN digits::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN digits::bigint END
$$;

-- The form in which a player id is compared, as PlayerId::canonical.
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

-- The canonical form of a valid player id, or null. The rules are those of PlayerId::parse.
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

-- Validates a player id. `key` is its player_id in the tables.
CREATE OR REPLACE FUNCTION reward_player(id text, OUT canonical text, OUT key bigint)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    -- The usual spellings are canonical already.
    IF id ~ '^[1-9][0-9]*$' AND octet_length(id) < 19 THEN
        canonical := id;
        key := id::bigint;
        RETURN;
    ELSIF id LIKE '________-____-____-____-____________' AND id ~ '^[0-9a-f]+(?:-[0-9a-f]+){4}$' THEN
        canonical := id;
    ELSE
        canonical := reward_player_parse(id);
        key := reward_bigint(canonical);
    END IF;
    IF canonical IS NULL THEN
        RAISE 'invalid player id %', quote_nullable(left(id, 80)) USING ERRCODE = '23514',
            HINT = 'Send an integer without leading zeros, a UUID, or 1 to 64 ASCII letters, digits and - _ . : @ | + =';
    END IF;
    key := coalesce(key, ('x' || left(encode(sha256(convert_to(canonical, 'UTF8')), 'hex'), 16))::bit(64)::bigint);
END
$$;

-- The outbox partition of a player, as Partition::of: bits 48 to 51 of the product.
CREATE OR REPLACE FUNCTION reward_partition(player bigint) RETURNS smallint
LANGUAGE sql IMMUTABLE AS $$
    SELECT (mod((player & x'000fffffffffffff'::bigint) * 11400714819323198485, 4503599627370496)::bigint >> 48)::smallint
$$;
