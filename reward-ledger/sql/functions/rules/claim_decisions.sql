-- Decides claims, and writes nothing.

-- The fields in which a claim can conflict with another, in the order of their bits in reward_decision.fields.
CREATE OR REPLACE FUNCTION reward_conflict_fields() RETURNS text[]
LANGUAGE sql IMMUTABLE AS $$ SELECT '{resource,player_id,reward_event_id,item,amount,source_key,items}'::text[] $$;

-- The bit of a field if it differs, and otherwise 0.
CREATE OR REPLACE FUNCTION reward_conflict_in(field text, differs boolean DEFAULT true) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT differs::integer << (array_position(reward_conflict_fields(), field) - 1) $$;

-- The claim with exactly this spelling. Whole keys are compared, so that only reward_claim_once gives the order: with an
-- equality, the planner may pick the index of events and walk through every player of an event.
CREATE OR REPLACE FUNCTION reward_claim_of(player bigint, event text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM (
        SELECT * FROM reward_claim WHERE (player_id, reward_event_id) >= (player, event) AND player_id <= player
        ORDER BY player_id, reward_event_id LIMIT 1) c
    WHERE reward_event_id = event
$$;

-- Returns a row if reward_claim_of does. It is cheaper to start, because its plan does not carry the claim's columns.
CREATE OR REPLACE FUNCTION reward_claim_exists(player bigint, event text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true FROM (
        SELECT reward_event_id FROM reward_claim WHERE (player_id, reward_event_id) >= (player, event) AND player_id <= player
        ORDER BY player_id, reward_event_id LIMIT 1) c
    WHERE reward_event_id = event
$$;

-- The claim under which an event was first granted, in any spelling.
CREATE OR REPLACE FUNCTION reward_claim_first(player bigint, canonical text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate LIMIT 1
$$;

-- Returns a row if an event was granted or voided, in any spelling.
CREATE OR REPLACE FUNCTION reward_event_is_known(player bigint, canonical text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true FROM reward_claim
    WHERE reward_claim_key(player_id, reward_event_id, event_key) = player::text || ' ' || canonical AND NOT is_duplicate
    UNION ALL
    SELECT true FROM reward_void WHERE player_id = player AND event_key = canonical
$$;

-- Returns a row if nothing is known of a claim's attempt and event. Only its token and its source key can then refuse it.
CREATE OR REPLACE FUNCTION reward_claim_is_new(player bigint, event text, canonical text, attempt text) RETURNS SETOF boolean
LANGUAGE sql STABLE AS $$
    SELECT true WHERE coalesce(
        (SELECT true FROM claim_attempt WHERE attempt_id = attempt),
        (SELECT true FROM reward_claim_exists(player, event)),
        (SELECT true FROM reward_event_is_known(player, canonical) LIMIT 1)) IS NULL
$$;

-- Decides one claim and writes nothing. The checks and their order are those of core::decide.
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
