-- The clients' refunds and reads. Each returns the whole of its result as the HTTP API's JSON, which can gain a field.

CREATE OR REPLACE FUNCTION reward_check_call(request jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    fields pg_catalog.text[] := CASE request ->> 'call'
        WHEN 'void' THEN '{player_id,reward_event_id,source_key,reason}'
        WHEN 'refund_part' THEN '{source_key,refunded,price,reason}'
        WHEN 'retry_owed' THEN '{player_id,reward_event_id,source_key}'
        WHEN 'get' THEN '{player_id,reward_event_id,source_key}'
        WHEN 'balance' THEN '{player_id,item}'
        WHEN 'balances' THEN '{player_id}'
        WHEN 'history' THEN '{player_id,before,limit}'::text[] END;
BEGIN
    IF fields IS NULL THEN
        RAISE 'the request must be an object whose call is void, refund_part, retry_owed, get, balance, balances or history'
            USING ERRCODE = '23514';
    ELSIF request - fields - '{call,wait}'::text[] <> '{}' THEN
        RAISE 'the call % has only the fields %', request ->> 'call', array_to_string(fields, ', ') USING ERRCODE = '23514';
    END IF;
END
$$;

-- The first grant of an event or a source key, and the events of its newest `reversals`. `size` is the number of those events.
CREATE OR REPLACE FUNCTION ledger_internal_refunded_events(by_source boolean, subject text, event text, reversals bigint,
    OUT player_id text, OUT event_id text, OUT events jsonb, OUT size ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused text := @ENTER_SCHEMA_OF(size)@;
    claims bigint[];
    first  record;
BEGIN
    IF by_source THEN
        SELECT * INTO first FROM reward_claim WHERE redeemed_source = subject;
    ELSE
        claims := reward_claims_of_event(subject, event);
        SELECT * INTO first FROM reward_claim WHERE claim_id = claims[1];
    END IF;
    player_id := coalesce(first.player_text, first.player_id::text);
    event_id := first.reward_event_id;
    IF reversals = 0 THEN
        events := '[]';
    ELSIF NOT by_source OR (reward_receipt_extras(first.receipt)).source_once THEN
        events := jsonb_build_array(reward_bundle_event(event_id, (reward_receipt_extras(first.receipt)).bundle));
    ELSE
        claims := reward_claims_of_subject(by_source, subject, event);
        SELECT coalesce(jsonb_agg(reversed.event ORDER BY reversed.oldest), '[]') INTO events FROM (
            SELECT reward_bundle_event(c.reward_event_id, (reward_receipt_extras(c.receipt)).bundle), min(c.claim_id) FROM reward_claim c
            WHERE c.claim_id = ANY (ARRAY(
                SELECT v.claim_id FROM reward_reversal v WHERE v.claim_id = ANY (claims) ORDER BY v.reversal_id + 0 DESC LIMIT reversals))
            GROUP BY 1) reversed (event, oldest);
    END IF;
    size := jsonb_array_length(events);
END
$$;

-- `operation` is void, refund_part or retry_owed.
CREATE OR REPLACE FUNCTION reward_run_refund(operation text, player text, event text, source_key text, reason text, refunded bigint,
    price bigint, wait interval, path text, OUT outcome text, OUT entries bigint, OUT delivery text, OUT balances jsonb,
    OUT problem text, OUT player_id text, OUT event_id text, OUT events jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    by_source boolean := num_nonnulls(player, event) = 0;
    subject   pg_catalog.text := coalesce(source_key, player);
    reversals bigint := 0;
    named     pg_catalog.record;
    -- As in ledger_internal_grant, for a session that makes no grants.
    ballast   integer := octet_length(repeat(repeat(' ', 1024), 512));
BEGIN
    IF NOT by_source AND (source_key IS NOT NULL OR operation = 'refund_part') THEN
        RAISE 'pass a player and an event, or a source key; a partial refund needs the source key' USING ERRCODE = '23514';
    ELSIF operation = 'void' THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund(by_source, subject, event, reason, wait, path);
        reversals := entries;
    ELSIF operation = 'refund_part' THEN
        SELECT * INTO outcome, entries, delivery, balances, problem FROM reward_refund_share(source_key, refunded, price, reason, wait, path);
        reversals := CASE refunded WHEN price THEN entries ELSE 0 END;
    ELSE
        SELECT 'retried', * INTO outcome, entries, delivery, balances, problem FROM reward_retry_owed(by_source, subject, event, wait, path);
    END IF;
    named := ledger_internal_refunded_events(by_source, subject, event, reversals);
    player_id := named.player_id;
    event_id := named.event_id;
    events := named.events;
END
$$;

CREATE OR REPLACE FUNCTION reward_refund_json(request jsonb, path text, OUT result jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    r pg_catalog.record := reward_run_refund(request ->> 'call', request ->> 'player_id', request ->> 'reward_event_id',
        request ->> 'source_key', request ->> 'reason', (request ->> 'refunded')::bigint, (request ->> 'price')::bigint,
        coalesce((request ->> 'wait')::interval, '5 seconds'), path);
BEGIN
    result := jsonb_build_object('outcome', r.outcome, 'player_id', r.player_id, 'reward_event_id', r.event_id, 'events', r.events,
        'delivery', r.delivery, 'balances', coalesce(r.balances, '{}'), 'problem', r.problem);
    IF request ->> 'call' <> 'refund_part' THEN
        result := result || jsonb_build_object('was_granted', r.player_id IS NOT NULL, 'reversals', r.entries::text);
    END IF;
    result := reward_with_owed(result, request ->> 'player_id', request ->> 'reward_event_id', request ->> 'source_key');
END
$$;

CREATE OR REPLACE FUNCTION reward_history_json(player text, before_id bigint, size integer) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
    page pg_catalog.jsonb;
BEGIN
    IF size NOT BETWEEN 1 AND 500 THEN
        RAISE 'the limit must be from 1 to 500, not %', size USING ERRCODE = '23514';
    END IF;
    -- One more entry shows whether there is a next page.
    SELECT jsonb_build_object('next', NULL, 'entries', ARRAY(SELECT entry FROM (
        SELECT id::text, kind, event AS reward_event_id, item, amount::text, recorded_at::text AS recorded_at_ms, reverses::text, reason
        FROM ledger_internal_entries(player, before_id, size + 1)) entry))
    INTO page;
    IF page -> 'entries' -> size IS NULL THEN
        RETURN page;
    END IF;
    RETURN jsonb_build_object('next', page -> 'entries' -> (size - 1) -> 'id', 'entries', (page -> 'entries') - size);
END
$$;

-- Makes a refund or a read, and returns its whole result in the form of the HTTP API. A later release can add fields to it.
--
--   {"call": "refund_part", "source_key": "pi_1", "refunded": 300, "price": 1000, "reason": "refunded"}
--
--   call          Other fields of the request           Returns the reply of
--   void          The subject, reason                   POST /v1/refunds
--   refund_part   source_key, refunded, price, reason   POST /v1/partial-refunds
--   retry_owed    The subject                           POST /v1/refunds/retry
--   get           The subject                           GET /v1/rewards, or JSON's null if there is no such event
--   balance       player_id, item                       GET /v1/players/{player_id}/balances/{item}
--   balances      player_id                             GET /v1/players/{player_id}/balances
--   history       player_id, optionally before, limit   GET /v1/players/{player_id}/history
--
-- The subject is the purchase or event that the call concerns: either the field source_key, or the fields player_id and
-- reward_event_id. A number may also be written as a string. `limit` is 100 by default and 500 at most.
--
-- retry_owed passes the owed reversals and partial refunds to the wallet again. It leaves to an operator any that may have been
-- applied, or whose grant never arrived. A ledger with the outbox refuses it.
--
-- The first three calls wait for a lock for as long as the optional field `wait` says, "5 seconds" by default, and then raise
-- 55P03. The reads take no lock, and work at any isolation level and in a read-only transaction.
--
-- If the ledger refuses the request, or it has an unknown field, the function raises no error, and the transaction stays
-- usable. The result then has "outcome": "refused", and the fields error_code, error_message and error_constraint.
--
-- It runs as its caller, and so does the wallet function. A role therefore needs EXECUTE on the functions behind it. For a role
-- that may only read, grant ledger_internal_record for get, ledger_kept_balances(text, text) for the balances, and
-- ledger_internal_entries for a history. Only the type of `home` is used.
CREATE OR REPLACE FUNCTION ledger_call(request jsonb, home ledger_number DEFAULT NULL) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(home)@;
    player text;
    result jsonb;
    hint   text;
    name   text;
BEGIN
    BEGIN
        unused := reward_check_call(request);
        player := request ->> 'player_id';
        CASE request ->> 'call'
            WHEN 'get' THEN
                result := (ledger_internal_record(player, request ->> 'reward_event_id', request ->> 'source_key')).result;
            WHEN 'balance' THEN
                unused := reward_receipt_text('item', request ->> 'item', 0, 128);
                SELECT jsonb_build_object('balance', coalesce(min(balance), 0)::text) INTO result
                FROM ledger_kept_balances(player, request ->> 'item');
            WHEN 'balances' THEN
                SELECT jsonb_build_object('balances', coalesce(jsonb_object_agg(item, balance::text), '{}')) INTO result
                FROM ledger_kept_balances(player);
            WHEN 'history' THEN
                result := reward_history_json(player, coalesce((request ->> 'before')::bigint, 9223372036854775807),
                    coalesce((request ->> 'limit')::integer, 100));
            ELSE
                result := reward_refund_json(request, path);
        END CASE;
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, name = CONSTRAINT_NAME;
        result := jsonb_build_object('outcome', 'refused', 'error_code', SQLSTATE,
            'error_message', concat_ws('. ', SQLERRM, nullif(hint, '')), 'error_constraint', nullif(name, ''));
    END;
    unused := set_config('search_path', path, true);
    RETURN coalesce(result, 'null');
END
$$;
