-- An application's voids. The rules are those of core/reversal.rs.

-- The one writer of reversals, for the service and for applications. It reverses those of the locked players' claims that are not
-- reversed yet, each after its parts, and returns the ids of those claims' reversals, which rise in the order of the claims.
--
-- If `credited`, their outbox rows are written as reward_outbox_close would leave them, and the caller must apply the delivered ones.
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

-- The claim of an event with this spelling, or else with the first one.
CREATE OR REPLACE FUNCTION reward_claim_spelled(player bigint, event text, canonical text) RETURNS SETOF reward_claim
LANGUAGE sql STABLE AS $$
    SELECT * FROM (SELECT * FROM reward_claim_of(player, event) UNION ALL SELECT * FROM reward_claim_first(player, canonical)) c
    ORDER BY c.reward_event_id <> event LIMIT 1
$$;

-- The ids of a claim and, if it starts a bundle, of that bundle's other items.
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

-- The grants with a source key. Only the first is indexed. If the key pays once, the others have its event id with a suffix, and
-- otherwise they are among its player's later entries.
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

-- Locks the player who has redeemed a source key, if any, and then the key.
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
