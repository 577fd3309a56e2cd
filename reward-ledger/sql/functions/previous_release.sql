-- What the clients and services of 0.8.0 call, so that a ledger can upgrade under their load. Nothing else may use these.

-- A history without the kinds. A function that may be running cannot gain a column.
CREATE OR REPLACE FUNCTION ledger_internal_history(player text, before_id bigint, max_rows integer)
RETURNS TABLE (id ledger_number, event text, item text, amount bigint, recorded_at bigint, reverses bigint, reason text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(id)@;
BEGIN
    RETURN QUERY
        SELECT e.id, e.event, e.item, e.amount, e.recorded_at, e.reverses, e.reason
        FROM ledger_internal_entries(player, before_id, max_rows) e;
END
$$;

-- Without a wallet, the Node.js client's voids in a transaction call these two. They return the reversals, which the outbox delivers.
CREATE OR REPLACE FUNCTION ledger_void(player @ANY_OF(text, bigint, uuid)@, event text, reason text, credited boolean DEFAULT false)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(id)@;
    limited boolean := reward_limit_lock_waits();
    ids     bigint[];
BEGIN
    unused := reward_refuse_credited(credited);
    ids := ARRAY(SELECT reward_void_event(player::text, event, reason));
    RETURN QUERY SELECT * FROM reward_entries(ids);
    unused := reward_lift_lock_limit(limited);
END
$$;

CREATE OR REPLACE FUNCTION ledger_void_source(source_key text, reason text, credited boolean DEFAULT false)
RETURNS TABLE (id ledger_number, player_id text, event_id text, item text, amount bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(id)@;
    limited boolean := reward_limit_lock_waits();
    ids     bigint[];
BEGIN
    unused := reward_refuse_credited(credited);
    ids := ARRAY(SELECT reward_void_source(source_key, reason));
    RETURN QUERY SELECT * FROM reward_entries(ids);
    unused := reward_lift_lock_limit(limited);
END
$$;

-- That release also let an application pass `credited`.
CREATE OR REPLACE FUNCTION reward_refuse_credited(credited boolean) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF credited THEN
        RAISE 'the caller cannot apply a reversal to the wallet itself; register a wallet function with ledger_set_wallet, '
            'and use voidEvent or voidSource without credited (ledger_void_event or ledger_void_source_key)'
            USING ERRCODE = '55000', CONSTRAINT = 'wallet';
    END IF;
END
$$;

-- A call of the old ledger_grant_many may start just before the upgrade commits. It needs this even without an ordered cost.
CREATE OR REPLACE FUNCTION reward_grant_in_order(requests jsonb, path text, deferred text, OUT results reward_grant_result[])
LANGUAGE sql AS $$ SELECT reward_grant_group(requests, path, deferred) $$;

-- A void that waits for the upgrade's lock has already entered the old reward_refund. It finishes in that body, which calls these
-- three, so dropping them would fail it. Its entries have no returns.
CREATE OR REPLACE FUNCTION reward_outbox_close(id bigint) RETURNS boolean
LANGUAGE sql AS $$ SELECT reward_outbox_close(ARRAY[id]); SELECT reward_outbox_state(id) = 'delivered' $$;

CREATE OR REPLACE FUNCTION reward_is_return(reversal ledger_entry) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT false $$;

CREATE OR REPLACE FUNCTION reward_net_reversals(reversals ledger_entry[], OUT net ledger_entry[])
LANGUAGE sql IMMUTABLE AS $$ SELECT reversals $$;

-- Drops the trigger for processes older than 0.8.0, which no current writer fires. A transaction that has read its table may be
-- waiting for this upgrade, so under load that lock might never be granted. The trigger is then left to the next upgrade.
DO $$
BEGIN
    IF to_regprocedure('reward_claim_check_voids()') IS NOT NULL THEN
        LOCK reward_claim NOWAIT;
        DROP TRIGGER IF EXISTS reward_claim_of_older_process ON reward_claim;
        DROP FUNCTION reward_claim_check_voids();
    END IF;
EXCEPTION WHEN lock_not_available THEN
    NULL;
END
$$;
