-- Event ids.

-- Player and canonical event id as one key. An index stores the result, so it must never change.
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

-- The canonical form of a folded, structured event id of a numeric player, or null for a free-form id.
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

-- A folded event id with every spelling of a canonical UUID or hexadecimal player id replaced by that id.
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

-- Validates an event id of a canonical player as the library does, and returns its canonical form.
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

-- Like reward_event_parse, which it skips for the usual id. That id is in lower case, names no other player, and has no empty
-- part, no version, and nothing that could be random or another spelling of the player. It may be that of a bundle's later item.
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

-- Refuses an id that a program seems to have built from a missing value: each reward with it would be a replay of the first.
-- A random id can contain any short word and end in a hyphen, so it is checked less strictly. So is the player's own id.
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
