-- Retries the refunds that the wallet has rejected. The functions are split by privilege as in grants.sql.

-- Closes the dead letters among the reversals and parts of an event or a source key. The caller must pass `entries` to the wallet
-- function. A letter that may have been applied, or whose grant was not delivered, is left to an operator.
CREATE OR REPLACE FUNCTION ledger_internal_retry(by_source boolean, subject text, event text,
    OUT wallet text, OUT entries ledger_entry[], OUT size ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(size)@;
    claims bigint[];
    ids    bigint[];
BEGIN
    PERFORM reward_begin(true), reward_check_numbering();
    wallet := reward_wallet();
    IF wallet IS NULL THEN
        RAISE 'this ledger has no wallet; retry the dead letter with reward-ledger outbox retry'
            USING ERRCODE = '55000', CONSTRAINT = 'kept_balances';
    ELSIF by_source THEN
        PERFORM reward_check_source_key(subject), reward_lock_source(subject);
    ELSE
        PERFORM reward_lock_subject((reward_player(subject)).key::text);
    END IF;
    claims := reward_claims_of_subject(by_source, subject, event);
    WITH closed AS (
        UPDATE reward_outbox SET state = 'delivered', note = 'credited', ended_ms = reward_now_ms()
        WHERE claim_id = ANY (reward_refunds_of(claims)) AND state = 'dead' AND NOT in_doubt
            AND (about = claim_id OR reward_outbox_state(about) = 'delivered')
        RETURNING claim_id
    )
    SELECT ARRAY(TABLE closed) INTO ids;
    size := cardinality(ids);
    IF size > 0 AND reward_part_ids(claims) <> '{}' THEN
        PERFORM reward_check_takes_parts(wallet, reward_event_id) FROM reward_claim WHERE claim_id = claims[1];
    END IF;
    entries := reward_refund_entries(wallet, ids);
END
$$;

CREATE OR REPLACE FUNCTION reward_retry_owed(by_source boolean, subject text, event text, wait interval, path text,
    OUT entries bigint, OUT delivery text, OUT balances jsonb, OUT problem text)
LANGUAGE plpgsql SET lock_timeout = 0 AS $$
DECLARE
    unused  pg_catalog.text := reward_set_lock_timeout(wait);
    checks  pg_catalog.text := CASE WHEN txid_current_if_assigned() IS NULL THEN 'probe' END;
    retried pg_catalog.record := ledger_internal_retry(by_source, subject, event);
BEGIN
    entries := retried.size;
    balances := reward_apply_refunds(retried.wallet, retried.entries, path, checks);
    SELECT r.delivery, r.problem INTO delivery, problem FROM ledger_internal_reversals(by_source, subject, event) r;
END
$$;
