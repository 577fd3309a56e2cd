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

-- It runs as its caller, and so does the wallet function. Only the type of `home` is used.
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
