-- The view for reports.

-- A view runs under its reader's search path, so it cannot call the functions of spends.sql, which call each other.
DO $$
DECLARE
    is_new  boolean := to_regclass('ledger_history') IS NULL;
    grantee text;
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
        reversal.reason,
        coalesce(outbox.state = 'delivered', true) AS applied,
        entry.player_id AS player_key
    FROM reward_ledger entry
    JOIN reward_claim claim ON (claim.player_id, claim.reward_event_id) = (entry.player_id, entry.reward_event_id)
    LEFT JOIN reward_reversal reversal ON reversal.reversal_id = entry.id
    LEFT JOIN reward_outbox outbox ON outbox.claim_id = entry.id;

    -- It reads with its owner's privileges, so default privileges would bypass any row security on the tables.
    FOR grantee IN
        SELECT DISTINCT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) acl WHERE is_new AND oid = 'ledger_history'::regclass AND acl.grantee <> relowner
    LOOP
        EXECUTE format('REVOKE ALL ON ledger_history FROM %s', grantee);
    END LOOP;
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
