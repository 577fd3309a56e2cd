-- The entries of the ledger, for reports and for a player's history.

-- For a new view. It reads with its owner's privileges, so default privileges would bypass any row security on the tables.
CREATE OR REPLACE FUNCTION reward_revoke_default_privileges(relation regclass) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    grantee pg_catalog.text;
BEGIN
    FOR grantee IN
        SELECT DISTINCT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) acl WHERE oid = relation AND acl.grantee <> relowner
    LOOP
        EXECUTE format('REVOKE ALL ON %s FROM %s', relation, grantee);
    END LOOP;
END
$$;

-- The EntryKind of a claim, or of its reversal. The view repeats this expression.
CREATE OR REPLACE FUNCTION reward_history_kind(receipt bytea, is_reversal boolean) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN NOT is_reversal THEN reward_receipt_kind(receipt)
        WHEN reward_receipt_kind(receipt) = 'spend' THEN 'spend_reversal' ELSE 'reversal' END
$$;

-- A view runs under its reader's search path, so it cannot call a function that calls another of the ledger.
DO $$
DECLARE
    is_new boolean := to_regclass('ledger_history') IS NULL;
BEGIN
CREATE OR REPLACE VIEW ledger_history AS
    SELECT entry.id,
        coalesce(claim.player_text, claim.player_id::text) AS player,
        entry.reward_event_id AS event,
        replace(entry.item, E'cost\t', '') AS item,
        CASE WHEN starts_with(entry.item, E'cost\t') THEN -entry.amount ELSE entry.amount END AS amount,
        entry.created_at,
        (reward_receipt_extras(claim.receipt)).source_key,
        reversal.claim_id AS reverses,
        coalesce(reversal.reason,
            CASE WHEN reward_receipt_kind(claim.receipt) = 'partial_refund' THEN reward_receipt_metadata(claim.receipt) ->> 'reason' END)
            AS reason,
        -- A return is applied with the reversal of its purchase.
        coalesce(CASE WHEN reversal.claim_id IS NOT NULL AND reward_receipt_kind(claim.receipt) = 'partial_refund'
            THEN (SELECT rest.state FROM reward_reversal v JOIN reward_outbox rest ON rest.claim_id = v.reversal_id
                WHERE v.claim_id = split_part(claim.reward_event_id, ' ', 2)::bigint)
            ELSE outbox.state END = 'delivered', true) AS applied,
        entry.player_id AS player_key,
        CASE WHEN reversal.claim_id IS NULL THEN reward_receipt_kind(claim.receipt)
            WHEN reward_receipt_kind(claim.receipt) = 'spend' THEN 'spend_reversal' ELSE 'reversal' END AS kind
    FROM reward_ledger entry
    JOIN reward_claim claim ON (claim.player_id, claim.reward_event_id) = (entry.player_id, entry.reward_event_id)
    LEFT JOIN reward_reversal reversal ON reversal.reversal_id = entry.id
    LEFT JOIN reward_outbox outbox ON outbox.claim_id = entry.id;

    PERFORM reward_revoke_default_privileges('ledger_history') WHERE is_new;
END
$$;

-- It is stable, so that a comparison with its result can use an index.
CREATE OR REPLACE FUNCTION ledger_player_key(player text, OUT key ledger_number)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(key)@;
BEGIN
    key := (reward_player(player, reward_player_id_type())).key;
END
$$;

-- A player's entries before an id, newest first, as HistoryEntry.
CREATE OR REPLACE FUNCTION ledger_internal_entries(player text, before_id bigint, max_rows integer)
RETURNS TABLE (id ledger_number, event text, item text, amount bigint, recorded_at bigint, reverses bigint, reason text, kind text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
    parsed record := reward_player(player, reward_widened_id_type());
BEGIN
    unused := reward_check_import();
    -- Whole keys are compared, so that no other index than reward_ledger_player gives the order.
    RETURN QUERY
        SELECT l.id::ledger_number,
            coalesce(notice ->> 'event', CASE strpos(c.reward_event_id, '#') WHEN 0 THEN c.reward_event_id
                ELSE reward_bundle_event(c.reward_event_id, (reward_receipt_extras(c.receipt)).bundle) END),
            reward_item_name(l.item), reward_wallet_amount(l.item, l.amount), coalesce(v.at_ms, c.recorded_at_ms), v.claim_id,
            coalesce(v.reason, notice ->> 'reason'), reward_history_kind(c.receipt, v.claim_id IS NOT NULL)
        FROM reward_ledger l CROSS JOIN reward_claim_of(l.player_id, l.reward_event_id) c
            CROSS JOIN LATERAL (SELECT CASE WHEN reward_is_part(c.receipt) THEN reward_receipt_metadata(c.receipt) END) part (notice)
            LEFT JOIN LATERAL (SELECT * FROM reward_reversal WHERE reversal_id = l.id LIMIT 1) v ON true
        WHERE (l.player_id, l.id) < (parsed.key, before_id) AND l.player_id >= parsed.key
            AND reward_balance_player(coalesce(c.player_text, c.player_id::text)) = parsed.canonical
        ORDER BY l.player_id DESC, l.id DESC LIMIT max_rows;
END
$$;
