SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE FUNCTION public.event_id_canonical(event_id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO '$user', 'public'
    AS $_$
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
$_$;
CREATE FUNCTION public.event_id_is_of(event_id text, claimant bigint) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    id text := event_id_canonical(event_id);
BEGIN
    RETURN NOT event_id_is_structured(id) OR coalesce(event_id_player(id) = claimant, true);
END
$$;
CREATE FUNCTION public.event_id_is_structured(event_id text) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $_$
    SELECT regexp_replace(event_id, '[^ -~]', '_', 'g')
        ~ '^[a-z0-9_.-]+:player-[+-]?[0-9]+:[a-z0-9_.-]+(:(?!v[0-9]+:)[a-z0-9_.-]+(:v[0-9]+)?)?$'
$_$;
CREATE FUNCTION public.event_id_is_valid(event_id text) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO '$user', 'public'
    AS $_$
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
$_$;
CREATE FUNCTION public.event_id_looks_random(event_id text) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT event_id ~ '[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}'
        OR EXISTS (SELECT FROM regexp_matches(event_id, '[0-9A-Fa-f]{16,}', 'g') AS run (text)
                   WHERE run.text[1] ~ '[0-9]' AND run.text[1] ~ '[A-Fa-f]')
        OR EXISTS (SELECT FROM regexp_matches(event_id, '[0-9A-Za-z]{20,}', 'g') AS run (text)
                   WHERE run.text[1] ~ '[0-9]' AND run.text[1] ~ '[A-Za-z]')
$$;
CREATE FUNCTION public.event_id_player(event_id text) RETURNS bigint
    LANGUAGE plpgsql IMMUTABLE
    AS $_$
DECLARE
    player numeric := substring(event_id FROM '^[^:]*:player-([+-]?[0-9]+)(?::|$)')::numeric;
BEGIN
    RETURN CASE WHEN player BETWEEN -9223372036854775808 AND 9223372036854775807 THEN player END;
END
$_$;
CREATE FUNCTION public.fence_advance(wanted_resource text, shown bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION public.fence_next(wanted_resource text) RETURNS bigint
    LANGUAGE sql
    AS $$
    INSERT INTO fence AS f (resource, token) VALUES (wanted_resource, 1)
        ON CONFLICT (resource) DO UPDATE SET token = f.token + 1
        RETURNING token
$$;
CREATE FUNCTION public.id_characters(points text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT string_agg(chr(('x' || point)::bit(16)::int), '' ORDER BY place)
    FROM unnest(string_to_array(btrim(points), ' ')) WITH ORDINALITY AS listed (point, place)
$$;
CREATE FUNCTION public.id_fold(id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO '$user', 'public'
    AS $_$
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
$_$;
CREATE FUNCTION public.id_lower(id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO '$user', 'public'
    AS $_$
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
$_$;
CREATE FUNCTION public.id_unicode_is_supported() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT getdatabaseencoding() = 'UTF8' AND current_setting('server_version_num')::int >= 130000
$$;
CREATE FUNCTION public.id_without_invisible(id text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $_$
    SELECT regexp_replace(id, $re$[\u00AD\u034F\u061C\u115F\u1160\u17B4\u17B5\u180B-\u180F\u200B-\u200F\u202A-\u202E\u2060-\u206F\u2800\u3164$re$
        || $re$\uFE00-\uFE0F\uFEFF\uFFA0\uFFF0-\uFFFB\U0001BCA0-\U0001BCA3\U0001D173-\U0001D17A\U000E0000-\U000E0FFF]$re$, '', 'g')
$_$;
CREATE FUNCTION public.order_id_canonical(order_id text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO '$user', 'public'
    AS $_$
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
$_$;
CREATE FUNCTION public.order_payment_collect("order" text DEFAULT NULL::text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    hashes  bigint[] := order_payment_slots();
    attempt text;
BEGIN
    PERFORM FROM order_payment WHERE hashtextextended(attempt_id, approvals_kept) = ANY (hashes)
        AND order_id_canonical(order_id) = order_id_canonical("order") FOR UPDATE;
    FOR attempt IN
        SELECT attempt_id FROM order_payment WHERE hashtextextended(attempt_id, approvals_kept) = ANY (hashes)
            FOR UPDATE SKIP LOCKED
    LOOP
        PERFORM order_payment_keep_approval(attempt), set_config('order_payment.collected', hashes::text, true);
    END LOOP;
END
$$;
CREATE FUNCTION public.order_payment_fill_slot(attempt text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    hashes    bigint[];
    hash      bigint;
    -- This transaction may be rolled back, so the slots that it has collected are not free.
    collected bigint[] := nullif(current_setting('order_payment.collected', true), '');
BEGIN
    PERFORM pg_advisory_xact_lock('order_payment'::regclass::oid::int, 0);
    hashes := order_payment_slots();
    SELECT hashtextextended(attempt_id, approvals_kept) INTO hash FROM order_payment
        WHERE attempt_id = attempt AND status <> 'approved';
    IF hash IS NULL OR hash = ANY (hashes) THEN
        RETURN;
    END IF;
    FOR slot IN 1..32 LOOP
        CONTINUE WHEN hashes[slot] = ANY (collected)
            OR EXISTS (SELECT FROM order_payment WHERE hashtextextended(attempt_id, approvals_kept) = hashes[slot]);
        PERFORM setval('order_payment_slot_' || slot, hash);
        RETURN;
    END LOOP;
    RAISE WARNING 'the approval of payment attempt % is not recorded, because 32 others are waiting', attempt
        USING HINT = 'Roll back, then call order_payment_keep_approval.';
END
$$;
CREATE FUNCTION public.order_payment_keep_approval(attempt text) RETURNS void
    LANGUAGE sql
    AS $$
    UPDATE order_payment
        SET stale_approval = true, approvals_kept = approvals_kept + 1, contradicted = contradicted OR status = 'failed'
        WHERE attempt_id = attempt
$$;
CREATE FUNCTION public.order_payment_report(lease text, shown bigint, attempt text, finding text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
    changed bigint;
BEGIN
    BEGIN
        PERFORM fence_advance(lease, shown);
    EXCEPTION WHEN SQLSTATE 'FN001' THEN
        IF finding = 'approved' THEN
            PERFORM order_payment_fill_slot(attempt);
        END IF;
        RAISE;
    END;
    PERFORM order_payment_collect((SELECT order_id FROM order_payment WHERE attempt_id = attempt));
    UPDATE order_payment SET status = finding, active_key = CASE finding WHEN 'failed' THEN NULL ELSE 'active' END,
            contradicted = (stale_approval AND finding = 'failed')
        WHERE attempt_id = attempt AND status IN ('READY', 'unknown');
    GET DIAGNOSTICS changed = ROW_COUNT;
    UPDATE order_payment SET contradicted = true
        WHERE attempt_id = attempt AND (status, finding) IN (('approved', 'failed'), ('failed', 'approved'));
    RETURN changed = 1;
END
$$;
CREATE FUNCTION public.order_payment_settle(attempt text, finding text, reason text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    same order_payment;
BEGIN
    PERFORM order_payment_collect((SELECT order_id FROM order_payment WHERE attempt_id = attempt));
    SELECT * INTO same FROM order_payment WHERE attempt_id = attempt AND contradicted FOR UPDATE;
    IF (FOUND AND finding IN ('approved', 'failed') AND btrim(reason) <> '') IS NOT TRUE THEN
        RAISE EXCEPTION 'cannot settle payment attempt %: it must be contradicted, with a result of approved or failed and a reason',
            attempt USING ERRCODE = 'FN006';
    END IF;
    IF finding = 'approved' AND same.status = 'failed' AND EXISTS (
        SELECT FROM order_payment WHERE order_id_canonical(order_id) = order_id_canonical(same.order_id) AND active_key = 'active'
    ) THEN
        RAISE unique_violation;
    END IF;
    UPDATE order_payment SET status = finding, active_key = CASE finding WHEN 'approved' THEN 'active' END,
        contradicted = false, settled_reason = reason WHERE attempt_id = attempt;
EXCEPTION WHEN unique_violation THEN
    RAISE EXCEPTION 'order % has another active payment attempt', same.order_id
        USING ERRCODE = 'FN004', HINT = 'Cancel or refund one of the two, and record it as failed.';
END
$$;
CREATE FUNCTION public.order_payment_slots() RETURNS bigint[]
    LANGUAGE plpgsql
    AS $$
DECLARE
    hashes bigint[] := '{}';
    hash   bigint;
BEGIN
    FOR slot IN 1..32 LOOP
        hash := pg_sequence_last_value(('order_payment_slot_' || slot)::regclass);
        EXIT WHEN hash IS NULL;
        hashes := hashes || hash;
    END LOOP;
    RETURN hashes;
END
$$;
CREATE FUNCTION public.order_payment_start(lease text, shown bigint, "order" text, attempt text, wanted_amount bigint, OUT outcome text, OUT status text, OUT amount bigint) RETURNS record
    LANGUAGE plpgsql
    AS $$
#variable_conflict use_column
DECLARE
    same   order_payment;
    other  order_payment;
    made   bigint;
BEGIN
    PERFORM fence_advance(lease, shown);
    PERFORM order_payment_collect("order");
    INSERT INTO order_payment (attempt_id, order_id, amount, fencing_token) VALUES (attempt, "order", wanted_amount, shown)
        ON CONFLICT DO NOTHING;
    GET DIAGNOSTICS made = ROW_COUNT;
    -- A statement of its own: it sees the row that the first one has waited for.
    SELECT p.* INTO same FROM order_payment AS p WHERE p.attempt_id = attempt FOR UPDATE;
    IF NOT FOUND OR made = 1 THEN
        SELECT p.* INTO other FROM order_payment AS p
            WHERE order_id_canonical(p.order_id) = order_id_canonical("order") AND p.attempt_id <> attempt
                AND (p.active_key = 'active' OR p.contradicted)
            ORDER BY p.contradicted DESC;
        IF other.contradicted THEN
            RAISE EXCEPTION 'payment attempt % of order % was reported as both approved and failed', other.attempt_id, "order"
                USING ERRCODE = 'FN004', HINT = 'Check the gateway, then call order_payment_settle.';
        ELSIF FOUND OR made = 0 THEN
            RAISE EXCEPTION 'order % has another active payment attempt: %', "order", other.attempt_id USING ERRCODE = 'FN004';
        END IF;
    END IF;
    IF order_id_canonical(same.order_id) <> order_id_canonical("order") OR same.amount <> wanted_amount THEN
        RAISE EXCEPTION 'payment attempt % is of order % and amount %, not of order % and amount %',
            attempt, same.order_id, same.amount, "order", wanted_amount USING ERRCODE = 'FN003';
    END IF;
    IF same.fencing_token < shown THEN
        UPDATE order_payment AS p SET fencing_token = shown WHERE p.attempt_id = attempt;
    END IF;
    outcome := CASE made WHEN 1 THEN 'started' ELSE 'existing' END;
    status := same.status;
    amount := same.amount;
END
$$;
CREATE FUNCTION public.reward_grant_once(lease text, shown bigint, player bigint, event text, wanted_amount bigint, OUT outcome text, OUT amount bigint, OUT fence_token bigint) RETURNS record
    LANGUAGE plpgsql
    AS $$
#variable_conflict use_column
DECLARE
    earlier text;
BEGIN
    PERFORM fence_advance(lease, shown);
    INSERT INTO reward_grant AS g (player_id, reward_event_id, amount, fence_token)
        VALUES (player, event, wanted_amount, shown)
        ON CONFLICT DO NOTHING
        RETURNING 'granted', g.amount, g.fence_token INTO outcome, amount, fence_token;
    IF outcome IS NOT NULL THEN
        INSERT INTO reward_grant_outbox (player_id, reward_event_id) VALUES (player, event);
        RETURN;
    END IF;
    -- A second statement: it sees the row that the first one has waited for.
    SELECT 'replayed', g.amount, g.fence_token INTO outcome, amount, fence_token
        FROM reward_grant AS g WHERE g.player_id = player AND g.reward_event_id = event;
    IF NOT FOUND THEN
        SELECT g.reward_event_id INTO earlier FROM reward_grant AS g
            WHERE g.player_id = player AND event_id_canonical(g.reward_event_id) = event_id_canonical(event)
                AND NOT g.is_duplicate;
        RAISE EXCEPTION 'event % is another spelling of %, which was already granted', event, earlier USING ERRCODE = 'FN003';
    END IF;
    IF amount <> wanted_amount THEN
        RAISE EXCEPTION 'event % was granted with amount %, not %', event, amount, wanted_amount USING ERRCODE = 'FN003';
    END IF;
END
$$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.fence (
    resource text NOT NULL,
    token bigint NOT NULL,
    CONSTRAINT fence_resource_check CHECK (((octet_length(resource) >= 1) AND (octet_length(resource) <= 1024))),
    CONSTRAINT fence_token_check CHECK ((token > 0))
);
CREATE TABLE public.order_payment (
    attempt_id text NOT NULL,
    order_id text NOT NULL,
    amount bigint NOT NULL,
    status text DEFAULT 'READY'::text NOT NULL,
    fencing_token bigint NOT NULL,
    active_key text DEFAULT 'active'::text,
    started_at timestamp with time zone DEFAULT now() NOT NULL,
    duplicate_id text DEFAULT ''::text NOT NULL,
    contradicted boolean DEFAULT false NOT NULL,
    settled_reason text,
    stale_approval boolean DEFAULT false NOT NULL,
    approvals_kept integer DEFAULT 0 NOT NULL,
    CONSTRAINT order_payment_active_key_check CHECK ((active_key = 'active'::text)),
    CONSTRAINT order_payment_amount_check CHECK ((amount > 0)),
    CONSTRAINT order_payment_check CHECK (((status = 'failed'::text) = (active_key IS NULL))),
    CONSTRAINT order_payment_status_check CHECK ((status = ANY (ARRAY['READY'::text, 'unknown'::text, 'approved'::text, 'failed'::text])))
);
CREATE SEQUENCE public.order_payment_slot_1
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_1 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_10
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_10 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_11
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_11 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_12
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_12 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_13
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_13 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_14
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_14 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_15
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_15 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_16
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_16 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_17
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_17 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_18
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_18 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_19
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_19 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_2
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_2 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_20
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_20 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_21
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_21 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_22
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_22 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_23
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_23 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_24
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_24 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_25
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_25 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_26
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_26 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_27
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_27 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_28
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_28 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_29
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_29 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_3
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_3 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_30
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_30 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_31
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_31 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_32
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_32 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_4
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_4 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_5
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_5 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_6
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_6 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_7
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_7 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_8
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_8 OWNED BY public.order_payment.attempt_id;
CREATE SEQUENCE public.order_payment_slot_9
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.order_payment_slot_9 OWNED BY public.order_payment.attempt_id;
CREATE TABLE public.reward_grant (
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    amount bigint NOT NULL,
    fence_token bigint NOT NULL,
    granted_at timestamp with time zone DEFAULT now() NOT NULL,
    is_duplicate boolean DEFAULT false NOT NULL,
    CONSTRAINT reward_grant_amount_check CHECK ((amount > 0)),
    CONSTRAINT reward_grant_reward_event_id_check CHECK (public.event_id_is_valid(reward_event_id))
);
CREATE TABLE public.reward_grant_outbox (
    id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    state text DEFAULT 'pending'::text NOT NULL
);
ALTER TABLE public.reward_grant_outbox ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.reward_grant_outbox_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
INSERT INTO public.fence VALUES ('lock', 7);
INSERT INTO public.order_payment VALUES ('waiting', 'order-waiting', 900, 'READY', 7, 'active', '2026-12-29 21:30:47.462541+00', '', false, NULL, false, 0);
INSERT INTO public.order_payment VALUES ('collected', 'order-collected', 900, 'READY', 7, 'active', '2026-12-29 21:30:47.315432+00', '', false, NULL, true, 1);
INSERT INTO public.order_payment VALUES ('approved', 'order-approved', 900, 'approved', 7, 'active', '2026-12-29 21:30:47.161605+00', '', false, NULL, false, 0);
INSERT INTO public.order_payment VALUES ('waiting-failed', 'order-waiting-failed', 900, 'failed', 7, NULL, '2026-12-29 21:30:47.610234+00', '', false, NULL, false, 0);
INSERT INTO public.reward_grant VALUES (42, 's34:player-42:Rank-1', 500, 7, '2026-12-29 21:30:47.013347+00', false);
INSERT INTO public.reward_grant_outbox OVERRIDING SYSTEM VALUE VALUES (1, 42, 's34:player-42:Rank-1', 'pending');
SELECT pg_catalog.setval('public.order_payment_slot_1', -7221102318870902385, true);
SELECT pg_catalog.setval('public.order_payment_slot_10', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_11', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_12', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_13', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_14', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_15', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_16', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_17', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_18', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_19', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_2', -1860063894530054984, true);
SELECT pg_catalog.setval('public.order_payment_slot_20', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_21', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_22', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_23', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_24', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_25', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_26', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_27', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_28', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_29', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_3', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_30', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_31', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_32', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_4', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_5', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_6', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_7', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_8', -9223372036854775808, false);
SELECT pg_catalog.setval('public.order_payment_slot_9', -9223372036854775808, false);
SELECT pg_catalog.setval('public.reward_grant_outbox_id_seq', 1, true);
ALTER TABLE ONLY public.fence
    ADD CONSTRAINT fence_pkey PRIMARY KEY (resource);
ALTER TABLE ONLY public.order_payment
    ADD CONSTRAINT order_payment_order_id_active_key_key UNIQUE (order_id, active_key);
ALTER TABLE ONLY public.order_payment
    ADD CONSTRAINT order_payment_pkey PRIMARY KEY (attempt_id);
ALTER TABLE public.reward_grant
    ADD CONSTRAINT reward_grant_check CHECK (public.event_id_is_of(reward_event_id, player_id)) NOT VALID;
ALTER TABLE ONLY public.reward_grant_outbox
    ADD CONSTRAINT reward_grant_outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.reward_grant_outbox
    ADD CONSTRAINT reward_grant_outbox_player_id_reward_event_id_key UNIQUE (player_id, reward_event_id);
ALTER TABLE ONLY public.reward_grant
    ADD CONSTRAINT reward_grant_pkey PRIMARY KEY (player_id, reward_event_id);
CREATE INDEX order_payment_by_slot ON public.order_payment USING btree (hashtextextended(attempt_id, (approvals_kept)::bigint));
CREATE UNIQUE INDEX order_payment_spelled_once ON public.order_payment USING btree (public.order_id_canonical(order_id), active_key, duplicate_id);
CREATE UNIQUE INDEX reward_grant_spelled_once ON public.reward_grant USING btree (player_id, public.event_id_canonical(reward_event_id)) WHERE (NOT is_duplicate);
