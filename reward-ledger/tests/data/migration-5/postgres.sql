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
CREATE FUNCTION public.reward_claim_draw(lock_key bigint, count bigint) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    first bigint;
BEGIN
    PERFORM pg_advisory_lock(lock_key);
    first := nextval('reward_claim_number');
    IF count > 1 THEN
        PERFORM setval('reward_claim_number', first + count - 1);
    END IF;
    PERFORM pg_advisory_unlock(lock_key);
    RETURN first;
END
$$;
CREATE FUNCTION public.reward_claim_key(player bigint, event text, event_key text) RETURNS text
    LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
    AS $_$
DECLARE
    id text;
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
$_$;
CREATE FUNCTION public.reward_outbox_move_heads() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    -- An older snapshot would miss a new claim, and take away the head that it needs.
    IF TG_OP <> 'INSERT' AND current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'change reward_outbox at the isolation level READ COMMITTED';
    END IF;
    -- Moves each head back to the first changed row, if that lies before it, and locks it either way; in the order of players.
    INSERT INTO reward_outbox_head AS head (player_id, part, claim_id, due_ms)
    SELECT DISTINCT ON (player_id) player_id, part, claim_id, coalesce(due_ms, 0) FROM changed
    WHERE due_ms IS NOT NULL OR TG_OP <> 'INSERT'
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
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.claim_answer (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    fence_token bigint NOT NULL,
    outcome text NOT NULL,
    at_ms bigint NOT NULL,
    seen bigint,
    receipt_shown boolean,
    fields smallint,
    CONSTRAINT claim_answer_check CHECK (((outcome = 'stale'::text) = ((seen IS NOT NULL) AND (receipt_shown IS NOT NULL)))),
    CONSTRAINT claim_answer_check1 CHECK (((outcome = 'conflict'::text) = (fields IS NOT NULL))),
    CONSTRAINT claim_answer_outcome_check CHECK ((outcome = ANY (ARRAY['accepted'::text, 'stale'::text, 'conflict'::text])))
);
CREATE TABLE public.claim_attempt (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    resource bytea,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    item text NOT NULL,
    amount bigint NOT NULL
);
CREATE TABLE public.payment_attempt (
    attempt_id text NOT NULL COLLATE pg_catalog."C",
    order_id text NOT NULL COLLATE pg_catalog."C",
    status text NOT NULL,
    resource bytea NOT NULL,
    fencing_token bigint NOT NULL,
    currency text NOT NULL,
    amount bigint NOT NULL,
    started_at_ms bigint NOT NULL,
    active_key text,
    found_at_ms bigint,
    found_by_token bigint,
    found_by_reason text,
    note text,
    order_key text COLLATE pg_catalog."C",
    contradicted_at_ms bigint,
    contradicted_by_token bigint,
    contradicted_by_reason text,
    contradiction_note text,
    settled_at_ms bigint,
    settled_reason text,
    CONSTRAINT payment_attempt_active_key_check CHECK ((active_key = 'active'::text)),
    CONSTRAINT payment_attempt_amount_check CHECK ((amount > 0)),
    CONSTRAINT payment_attempt_check CHECK (((status = 'READY'::text) = (found_at_ms IS NULL))),
    CONSTRAINT payment_attempt_check1 CHECK (((found_at_ms IS NULL) = (note IS NULL))),
    CONSTRAINT payment_attempt_check2 CHECK ((num_nonnulls(found_by_token, found_by_reason) = num_nonnulls(found_at_ms))),
    CONSTRAINT payment_attempt_contradiction CHECK ((((contradicted_at_ms IS NULL) = (contradiction_note IS NULL)) AND (num_nonnulls(contradicted_by_token, contradicted_by_reason) = num_nonnulls(contradicted_at_ms)) AND ((settled_at_ms IS NULL) = (settled_reason IS NULL)) AND ((settled_at_ms IS NULL) OR (contradicted_at_ms IS NOT NULL)))),
    CONSTRAINT payment_attempt_status_check CHECK ((status = ANY (ARRAY['READY'::text, 'unknown'::text, 'approved'::text, 'failed'::text])))
);
CREATE TABLE public.resource_fence (
    resource bytea NOT NULL,
    token bigint NOT NULL,
    reset_from bigint,
    reset_at_ms bigint,
    reset_reason text,
    CONSTRAINT resource_fence_check CHECK ((num_nulls(reset_from, reset_at_ms, reset_reason) = ANY (ARRAY[0, 3]))),
    CONSTRAINT resource_fence_token_check CHECK ((token >= 0))
);
CREATE TABLE public.reward_claim (
    claim_id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL COLLATE pg_catalog."C",
    resource bytea,
    fence_token bigint,
    item text NOT NULL,
    amount bigint NOT NULL,
    attempt_id text NOT NULL,
    status text DEFAULT 'applied'::text NOT NULL,
    recorded_at_ms bigint NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    receipt bytea NOT NULL,
    event_key text COLLATE pg_catalog."C",
    is_duplicate boolean DEFAULT false NOT NULL,
    player_text text COLLATE pg_catalog."C",
    redeemed_source text COLLATE pg_catalog."C",
    CONSTRAINT reward_claim_agrees CHECK (((SUBSTRING(receipt FROM 2 FOR 8) = int8send(claim_id)) AND (SUBSTRING(receipt FROM 18 FOR 8) = int8send(player_id)) AND (SUBSTRING(receipt FROM 26 FOR 8) = int8send(amount)) AND (SUBSTRING(receipt FROM 34 FOR 8) = int8send(COALESCE(fence_token, (0)::bigint))))),
    CONSTRAINT reward_claim_amount_check CHECK ((amount > 0)),
    CONSTRAINT reward_claim_check CHECK (((resource IS NULL) = (fence_token IS NULL))),
    CONSTRAINT reward_claim_status_check CHECK ((status = 'applied'::text))
);
CREATE SEQUENCE public.reward_claim_number
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.reward_import (
    one boolean DEFAULT true NOT NULL,
    exported_ms bigint NOT NULL,
    is_finished boolean NOT NULL,
    CONSTRAINT reward_import_one_check CHECK (one)
);
CREATE TABLE public.reward_lane (
    lane uuid NOT NULL,
    committed bigint NOT NULL,
    seen_at timestamp with time zone DEFAULT now() NOT NULL
);
CREATE TABLE public.reward_ledger (
    id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL COLLATE pg_catalog."C",
    item text NOT NULL,
    amount bigint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    CONSTRAINT reward_ledger_amount_check CHECK ((amount <> 0))
);
CREATE TABLE public.reward_migration (
    version integer NOT NULL,
    name text NOT NULL,
    applied_at timestamp with time zone DEFAULT now() NOT NULL
);
CREATE TABLE public.reward_outbox (
    claim_id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL COLLATE pg_catalog."C",
    about bigint NOT NULL,
    part smallint NOT NULL,
    state text NOT NULL,
    due_ms bigint,
    owner text,
    since_ms bigint,
    ended_ms bigint,
    epoch bigint NOT NULL,
    tries bigint NOT NULL,
    first_sent_ms bigint,
    in_doubt boolean NOT NULL,
    note text NOT NULL,
    resend_reason text,
    CONSTRAINT reward_outbox_check CHECK (((state = ANY (ARRAY['pending'::text, 'leased'::text])) = (due_ms IS NOT NULL))),
    CONSTRAINT reward_outbox_check1 CHECK (((state = 'leased'::text) = ((owner IS NOT NULL) AND (since_ms IS NOT NULL)))),
    CONSTRAINT reward_outbox_check2 CHECK (((state = ANY (ARRAY['delivered'::text, 'dead'::text, 'discarded'::text])) = (ended_ms IS NOT NULL))),
    CONSTRAINT reward_outbox_state_check CHECK ((state = ANY (ARRAY['pending'::text, 'leased'::text, 'delivered'::text, 'dead'::text, 'discarded'::text])))
);
CREATE TABLE public.reward_outbox_head (
    player_id bigint NOT NULL,
    part smallint NOT NULL,
    claim_id bigint NOT NULL,
    due_ms bigint NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000', vacuum_index_cleanup='on', vacuum_truncate=off);
CREATE TABLE public.reward_outbox_pruned (
    first_id bigint NOT NULL,
    last_id bigint NOT NULL,
    delivered_by_ms bigint NOT NULL,
    CONSTRAINT reward_outbox_pruned_check CHECK ((first_id <= last_id))
);
CREATE TABLE public.reward_reversal (
    claim_id bigint NOT NULL,
    reversal_id bigint NOT NULL,
    player_id bigint NOT NULL,
    reward_event_id text NOT NULL,
    at_ms bigint NOT NULL,
    reason text NOT NULL
);
CREATE TABLE public.reward_void (
    player_id bigint NOT NULL,
    event_key text NOT NULL COLLATE pg_catalog."C",
    player_text text NOT NULL,
    reward_event_id text NOT NULL,
    at_ms bigint NOT NULL,
    reason text NOT NULL
);
INSERT INTO public.claim_answer VALUES ('first', 7, 'accepted', 1798367250006, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('second', 7, 'accepted', 1798367250201, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('third', 7, 'accepted', 1798367250431, NULL, NULL, NULL);
INSERT INTO public.claim_answer VALUES ('fourth', 7, 'accepted', 1798367250676, NULL, NULL, NULL);
INSERT INTO public.claim_attempt VALUES ('first', '\x6c6f636b3a3432', 42, 's34:player-42:Rank-1', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('second', '\x6c6f636b3a3432', 42, 's34:player-42:rank-2', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('third', '\x6c6f636b3a3546304334413745384134343443304539413533304438463543394232413131', -9045240835379117180, 'pack', 'gold', 500);
INSERT INTO public.claim_attempt VALUES ('fourth', '\x6c6f636b3a3433', 43, 's34:player-43:rank-1', 'gold', 500);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3432', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3546304334413745384134343443304539413533304438463543394232413131', 7, NULL, NULL, NULL);
INSERT INTO public.resource_fence VALUES ('\x6c6f636b3a3433', 7, NULL, NULL, NULL);
INSERT INTO public.reward_claim VALUES (1, 42, 's34:player-42:Rank-1', '\x6c6f636b3a3432', 7, 'gold', 500, 'first', 'applied', 1798367250006, '2026-12-27 10:27:30.006+00', '\x010000000000000001000001a2b70a8656000000000000002a00000000000001f4000000000000000700076c6f636b3a343200147333343a706c617965722d34323a52616e6b2d310004676f6c6400056669727374', 's34:player-42:rank-1', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (2, 42, 's34:player-42:rank-2', '\x6c6f636b3a3432', 7, 'gold', 500, 'second', 'applied', 1798367250201, '2026-12-27 10:27:30.201+00', '\x010000000000000002000001a2b70a8719000000000000002a00000000000001f4000000000000000700076c6f636b3a343200147333343a706c617965722d34323a72616e6b2d320004676f6c6400067365636f6e64', 's34:player-42:rank-2', false, NULL, NULL);
INSERT INTO public.reward_claim VALUES (3, -9045240835379117180, 'pack', '\x6c6f636b3a3546304334413745384134343443304539413533304438463543394232413131', 7, 'gold', 500, 'third', 'applied', 1798367250431, '2026-12-27 10:27:30.431+00', '\x020000000000000003000001a2b70a87ff8278d9624b5ec38400000000000001f4000000000000000700256c6f636b3a354630433441374538413434344330453941353330443846354339423241313100047061636b0004676f6c640005746869726401002035463043344137453841343434433045394135333044384635433942324131310200076f726465722d31', 'pack', false, '5F0C4A7E8A444C0E9A530D8F5C9B2A11', 'order-1');
INSERT INTO public.reward_claim VALUES (4, 43, 's34:player-43:rank-1', '\x6c6f636b3a3433', 7, 'gold', 500, 'fourth', 'applied', 1798367250676, '2026-12-27 10:27:30.676+00', '\x010000000000000004000001a2b70a88f4000000000000002b00000000000001f4000000000000000700076c6f636b3a343300147333343a706c617965722d34333a72616e6b2d310004676f6c640006666f75727468', 's34:player-43:rank-1', false, NULL, NULL);
INSERT INTO public.reward_ledger VALUES (1, 42, 's34:player-42:Rank-1', 'gold', 500, '2026-12-27 10:27:30.006+00');
INSERT INTO public.reward_ledger VALUES (2, 42, 's34:player-42:rank-2', 'gold', 500, '2026-12-27 10:27:30.201+00');
INSERT INTO public.reward_ledger VALUES (3, -9045240835379117180, 'pack', 'gold', 500, '2026-12-27 10:27:30.431+00');
INSERT INTO public.reward_ledger VALUES (4, 43, 's34:player-43:rank-1', 'gold', 500, '2026-12-27 10:27:30.676+00');
INSERT INTO public.reward_ledger VALUES (5, 42, 's34:player-42:rank-2', 'gold', -500, '2026-12-27 10:27:31.003+00');
INSERT INTO public.reward_migration VALUES (1, 'claims', '2026-12-27 10:27:29.659057+00');
INSERT INTO public.reward_migration VALUES (2, 'outbox heads', '2026-12-27 10:27:29.659057+00');
INSERT INTO public.reward_migration VALUES (3, 'canonical ids', '2026-12-27 10:27:29.659057+00');
INSERT INTO public.reward_migration VALUES (4, 'players and purchases', '2026-12-27 10:27:29.659057+00');
INSERT INTO public.reward_migration VALUES (5, 'pruned outbox', '2026-12-27 10:27:29.659057+00');
INSERT INTO public.reward_outbox VALUES (1, 42, 's34:player-42:Rank-1', 1, 9, 'pending', 1798367250006, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (2, 42, 's34:player-42:rank-2', 2, 9, 'pending', 1798367250201, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (3, -9045240835379117180, 'pack', 3, 3, 'pending', 1798367250431, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox VALUES (5, 42, 's34:player-42:rank-2', 2, 9, 'pending', 1798367251003, NULL, NULL, NULL, 0, 0, NULL, false, '', NULL);
INSERT INTO public.reward_outbox_head VALUES (42, 9, 1, 1798367250006);
INSERT INTO public.reward_outbox_head VALUES (-9045240835379117180, 3, 3, 1798367250431);
INSERT INTO public.reward_outbox_pruned VALUES (4, 4, 1);
INSERT INTO public.reward_reversal VALUES (2, 5, 42, 's34:player-42:rank-2', 1798367251003, 'chargeback');
INSERT INTO public.reward_void VALUES (42, 'refunded', '42', 'refunded', 1798367251307, 'refund');
SELECT pg_catalog.setval('public.reward_claim_number', 5, true);
ALTER TABLE ONLY public.claim_answer
    ADD CONSTRAINT claim_answer_pkey PRIMARY KEY (attempt_id, fence_token);
ALTER TABLE ONLY public.claim_attempt
    ADD CONSTRAINT claim_attempt_pkey PRIMARY KEY (attempt_id);
ALTER TABLE ONLY public.payment_attempt
    ADD CONSTRAINT payment_attempt_one_active UNIQUE (order_id, active_key) DEFERRABLE;
ALTER TABLE ONLY public.payment_attempt
    ADD CONSTRAINT payment_attempt_pkey PRIMARY KEY (attempt_id);
ALTER TABLE ONLY public.resource_fence
    ADD CONSTRAINT resource_fence_pkey PRIMARY KEY (resource);
ALTER TABLE ONLY public.reward_claim
    ADD CONSTRAINT reward_claim_once UNIQUE (player_id, reward_event_id);
ALTER TABLE ONLY public.reward_claim
    ADD CONSTRAINT reward_claim_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_import
    ADD CONSTRAINT reward_import_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.reward_lane
    ADD CONSTRAINT reward_lane_pkey PRIMARY KEY (lane);
ALTER TABLE ONLY public.reward_ledger
    ADD CONSTRAINT reward_ledger_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.reward_migration
    ADD CONSTRAINT reward_migration_pkey PRIMARY KEY (version);
ALTER TABLE ONLY public.reward_outbox_head
    ADD CONSTRAINT reward_outbox_head_pkey PRIMARY KEY (player_id);
ALTER TABLE ONLY public.reward_outbox
    ADD CONSTRAINT reward_outbox_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_outbox_pruned
    ADD CONSTRAINT reward_outbox_pruned_pkey PRIMARY KEY (last_id);
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_pkey PRIMARY KEY (claim_id);
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_reversal_id_key UNIQUE (reversal_id);
ALTER TABLE ONLY public.reward_void
    ADD CONSTRAINT reward_void_pkey PRIMARY KEY (player_id, event_key);
CREATE INDEX claim_answer_refused ON public.claim_answer USING btree (at_ms) WHERE (outcome <> 'accepted'::text);
CREATE INDEX payment_attempt_contradicted ON public.payment_attempt USING btree (attempt_id) WHERE ((contradicted_at_ms IS NOT NULL) AND (settled_at_ms IS NULL));
CREATE INDEX payment_attempt_order ON public.payment_attempt USING btree (order_id, attempt_id);
CREATE INDEX payment_attempt_order_key ON public.payment_attempt USING btree (order_key);
CREATE INDEX payment_attempt_unresolved ON public.payment_attempt USING btree (attempt_id) WHERE (status = ANY (ARRAY['READY'::text, 'unknown'::text]));
CREATE INDEX reward_claim_event ON public.reward_claim USING btree (reward_event_id, claim_id);
CREATE UNIQUE INDEX reward_claim_source ON public.reward_claim USING btree (redeemed_source) WHERE (redeemed_source IS NOT NULL);
CREATE UNIQUE INDEX reward_claim_spelled_once ON public.reward_claim USING btree (public.reward_claim_key(player_id, reward_event_id, event_key)) WHERE (NOT is_duplicate);
CREATE INDEX reward_claim_time ON public.reward_claim USING btree (recorded_at_ms, claim_id);
CREATE INDEX reward_claim_token ON public.reward_claim USING btree (resource, fence_token, claim_id);
CREATE UNIQUE INDEX reward_ledger_once ON public.reward_ledger USING btree (player_id, reward_event_id) WHERE (amount > 0);
CREATE INDEX reward_ledger_player ON public.reward_ledger USING btree (player_id, id);
CREATE UNIQUE INDEX reward_ledger_reversed_once ON public.reward_ledger USING btree (player_id, reward_event_id) WHERE (amount < 0);
CREATE INDEX reward_outbox_dead ON public.reward_outbox USING btree (claim_id) WHERE (state = 'dead'::text);
CREATE INDEX reward_outbox_head_due ON public.reward_outbox_head USING btree (part, due_ms, player_id);
CREATE INDEX reward_outbox_open ON public.reward_outbox USING btree (part, player_id, claim_id) INCLUDE (due_ms) WHERE (due_ms IS NOT NULL);
CREATE TRIGGER reward_outbox_deleted AFTER DELETE ON public.reward_outbox REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_inserted AFTER INSERT ON public.reward_outbox REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_updated AFTER UPDATE ON public.reward_outbox REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.reward_outbox_move_heads();
ALTER TABLE ONLY public.reward_reversal
    ADD CONSTRAINT reward_reversal_claim_id_fkey FOREIGN KEY (claim_id) REFERENCES public.reward_claim(claim_id);
