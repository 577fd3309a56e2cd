-- The outbox, and the rows that are credited instead of delivered.

-- Keeps reward_outbox_head current, in the schema of the table that fired it.
CREATE OR REPLACE FUNCTION reward_outbox_move_heads() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Because of the SET clause above, this lasts only until the function returns.
    PERFORM set_config('search_path', format('%I, pg_temp', TG_TABLE_SCHEMA), true);

    -- An older snapshot would miss a new claim, and take away the head that it needs.
    IF TG_OP <> 'INSERT' AND current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'change reward_outbox at the isolation level READ COMMITTED';
    END IF;

    -- With a wallet, nothing would deliver an open row, and its writer may or may not have credited it. A writer that
    -- credits such rows before it commits says so in this setting.
    IF TG_OP <> 'DELETE' AND current_setting('reward.credits_wallet', true) IS DISTINCT FROM 'on' THEN
        PERFORM FROM changed WHERE due_ms IS NOT NULL AND (SELECT reward_wallet()) IS NOT NULL LIMIT 1;
        IF FOUND THEN
            RAISE 'this ledger credits the wallet function %, which an open row of reward_outbox would bypass', reward_wallet()
                USING ERRCODE = '55000', CONSTRAINT = 'wallet';
        END IF;
    END IF;

    -- Moves each head back to the first changed row, if that lies before it, and locks it either way; in the order of players.
    -- A dead letter whose player has no head was not open, and a head for each would leave versions that the next must walk through.
    INSERT INTO reward_outbox_head AS head (player_id, part, claim_id, due_ms)
    SELECT DISTINCT ON (player_id) player_id, part, claim_id, coalesce(due_ms, 0) FROM changed
    WHERE due_ms IS NOT NULL
        OR (TG_OP <> 'INSERT' AND (state <> 'dead' OR (SELECT true FROM reward_outbox_head h WHERE h.player_id = changed.player_id)))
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

-- The state of a row, even if it was pruned. A missing row counts as discarded.
CREATE OR REPLACE FUNCTION reward_outbox_state_row(id bigint) RETURNS SETOF text
LANGUAGE sql STABLE AS $$
    SELECT coalesce(
        (SELECT state FROM reward_outbox WHERE claim_id = id),
        (SELECT CASE WHEN first_id <= id THEN 'delivered' END FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1),
        'discarded')
$$;

-- The same as a value. PostgreSQL does not inline this one, so it costs more for each row.
CREATE OR REPLACE FUNCTION reward_outbox_state(id bigint) RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT * FROM reward_outbox_state_row(id));
END
$$;

-- A claim or its reversal as the wallet gets it. The amount is the change of the balance, so that of a reversal is the rest.
CREATE OR REPLACE FUNCTION reward_stored_entry(id bigint, c reward_claim) RETURNS ledger_entry
LANGUAGE sql STABLE AS $$
    SELECT ROW(id, coalesce(c.player_text, c.player_id::text), c.reward_event_id, reward_item_name(c.item),
        CASE id WHEN c.claim_id THEN reward_wallet_amount(c.item, c.amount)
            ELSE reward_parts_sum(c.player_id, c.claim_id, c.receipt) - reward_wallet_amount(c.item, c.amount) END)::ledger_entry
$$;

CREATE OR REPLACE FUNCTION reward_entries(ids bigint[])
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE sql STABLE AS $$
    SELECT wanted::ledger_number, (e).player_id, (e).event_id, (e).item, (e).amount
    FROM unnest(ids) wanted, LATERAL (
        SELECT reward_stored_entry(wanted, c) FROM reward_claim c
        WHERE claim_id = coalesce((SELECT claim_id FROM reward_reversal WHERE reversal_id = wanted), wanted) LIMIT 1) stored (e)
    ORDER BY wanted
$$;

-- Turns a row that this transaction has marked as credited into a dead letter.
CREATE OR REPLACE FUNCTION reward_outbox_hold(id bigint, problem text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE reward_outbox SET state = 'dead', note = reward_note(problem) WHERE claim_id = id AND reward_is_uncommitted(xmin);
END
$$;

-- Marks open rows as credited, and the caller must apply them. A row that may have reached a target, or that reverses an
-- undelivered grant, becomes a dead letter instead.
CREATE OR REPLACE FUNCTION reward_outbox_close(ids bigint[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    is_reversal boolean;
BEGIN
    -- The grants go first, so that their reversals see what became of them.
    FOREACH is_reversal IN ARRAY ARRAY[false, true] LOOP
        UPDATE reward_outbox o SET first_sent_ms = coalesce(first_sent_ms, since_ms), ended_ms = reward_now_ms(), due_ms = NULL,
            owner = NULL, since_ms = NULL, (state, note, in_doubt) = (
                SELECT CASE WHEN problem IS NULL THEN 'delivered' ELSE 'dead' END, coalesce(problem, 'credited'),
                    problem IS NOT NULL AND (o.in_doubt OR o.state = 'leased')
                FROM (SELECT CASE
                    -- A retry with a reason clears first_sent_ms.
                    WHEN o.state = 'leased' OR (o.in_doubt AND o.first_sent_ms IS NOT NULL)
                        THEN 'held: it may have been applied already; retry it with a reason, or discard it'
                    WHEN grant_state <> 'delivered' AND (grant_state <> 'discarded' OR o.resend_reason IS NULL)
                        THEN reward_undelivered_grant_note() END
                    FROM (SELECT CASE WHEN is_reversal THEN reward_outbox_state(o.about) END OFFSET 0) g (grant_state)) p (problem))
        WHERE claim_id = ANY (ids) AND state IN ('pending', 'leased') AND (about <> claim_id) = is_reversal;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION reward_undelivered_grant_note() RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'held: the grant was not delivered; resolve the grant, then retry or discard this reversal' $$;

-- Marks the pending rows and dead letters among `ids` as credited, and returns their number.
CREATE OR REPLACE FUNCTION reward_outbox_mark_credited(ids bigint[], OUT marked bigint)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM reward_begin(true), reward_check_import();
    PERFORM reward_check_own_wallet(reward_wallet());
    PERFORM FROM reward_outbox_head WHERE player_id = ANY (ARRAY(SELECT player_id FROM reward_outbox WHERE claim_id = ANY (ids)))
    ORDER BY player_id FOR UPDATE;
    UPDATE reward_outbox SET state = 'delivered', note = 'credited', in_doubt = false, ended_ms = reward_now_ms(), due_ms = NULL
    WHERE claim_id = ANY (ids) AND state IN ('pending', 'dead');
    GET DIAGNOSTICS marked = ROW_COUNT;
END
$$;

-- Marks the pending rows and dead letters among these delivery ids as credited, and ignores other ids. `marked` is their
-- number.
CREATE OR REPLACE FUNCTION ledger_mark_credited(ids bigint[], OUT marked ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(marked)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    marked := reward_outbox_mark_credited(ids);
    unused := reward_lift_lock_limit(limited);
END
$$;
