-- Player ids.

-- The number that a text spells, if it fits a bigint.
CREATE OR REPLACE FUNCTION reward_bigint(digits text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN digits !~ '^[+-]?[0-9]+$' THEN NULL
        WHEN octet_length(digits) < 19 THEN digits::bigint
        WHEN digits::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN digits::bigint END
$$;

-- Whether a text is the usual spelling of a positive number, which can be cast to bigint without further checks.
CREATE OR REPLACE FUNCTION reward_is_plain_number(digits text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT digits ~ '^[1-9][0-9]*$' AND octet_length(digits) < 19 $$;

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

-- Whether an id is a number, a UUID or hexadecimal, as PlayerId::has_spellings.
CREATE OR REPLACE FUNCTION reward_player_has_spellings(id text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT reward_player_canonical(id) ~ '^([+-]?[0-9]+|[0-9a-f]{16,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$'
$$;

-- A writer calls this in a statement after reward_begin, whose lock keeps the type from changing.
CREATE OR REPLACE FUNCTION reward_player_id_type() RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    stored pg_catalog.text;
BEGIN
    SELECT value INTO stored FROM reward_setting WHERE name = 'player_id_type';
    RETURN coalesce(stored, 'auto');
END
$$;

-- The type that also accepts the players from before integer or uuid was set, as PlayerIdType::widened.
CREATE OR REPLACE FUNCTION reward_widened_id_type() RETURNS text
LANGUAGE sql STABLE AS $$ SELECT CASE reward_player_id_type() WHEN 'text' THEN 'text' ELSE 'auto' END $$;

-- The canonical form of a valid player id of a type, or null. The rules are those of PlayerIdType::parse.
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

-- The player of a stored entry in canonical form. It refuses none, because a player may be older than the type of player id.
CREATE OR REPLACE FUNCTION reward_balance_player(id text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN reward_is_plain_number(id) OR reward_is_canonical_uuid(id) THEN id
        WHEN reward_player_id_type() = 'text' THEN id ELSE reward_player_canonical(id) END
$$;

-- Validates a player id. `key` is its player_id in the tables.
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

-- Validates a player id against the ledger's type, which then cannot change until the commit.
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

-- Validates a player whose key was computed by a process that may not know the ledger's type.
CREATE OR REPLACE FUNCTION reward_check_player(player_id bigint, player_text text, id_type text) RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF (reward_player(coalesce(player_text, player_id::text), id_type)).key <> player_id THEN
        RAISE 'this process did not read player id % as the type %; upgrade it, or retry if the type has just changed',
            player_text, id_type USING ERRCODE = '23514', CONSTRAINT = 'player_id';
    END IF;
END
$$;

-- The spellings in a player's claims, oldest first.
CREATE OR REPLACE FUNCTION reward_player_spellings(player_key bigint) RETURNS text[]
LANGUAGE sql STABLE AS $$
    SELECT ARRAY(SELECT coalesce(player_text, player_id::text) FROM reward_claim WHERE player_id = player_key
        GROUP BY 1 ORDER BY min(claim_id))
$$;

-- The spelling under which to credit a UUID that is not canonical. A new spelling of a known player would open a second
-- wallet in a text column.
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

-- The outbox partition of a player, as Partition::of: bits 48 to 51 of the product.
CREATE OR REPLACE FUNCTION reward_partition(player bigint) RETURNS smallint
LANGUAGE sql IMMUTABLE AS $$
    SELECT (mod((player & x'000fffffffffffff'::bigint) * 11400714819323198485, 4503599627370496)::bigint >> 48)::smallint
$$;
