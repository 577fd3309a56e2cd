-- A lease's holder ends the open transactions of its earlier holders. These functions run with the caller's privileges.
--
-- An uncommitted fence is invisible to other sessions, but advisory locks are not. So a transaction *marks* itself with two
-- shared advisory locks. Each has half of a 64-bit hash of the ledger and the resource, and half of the token.

-- Players may choose a part of a resource's name, so the hash is a cryptographic one.
CREATE OR REPLACE FUNCTION reward_mark_hash(resource text) RETURNS bigint
LANGUAGE sql STABLE AS $$
    SELECT ('x' || encode(sha256(int8send(reward_ledger_lock()) || convert_to(resource, 'UTF8')), 'hex'))::bit(64)::bigint
$$;

-- The number of sessions that this transaction has ended.
CREATE OR REPLACE FUNCTION reward_takeovers() RETURNS integer
LANGUAGE sql AS $$ SELECT coalesce(nullif(current_setting('reward.takeovers', true), '')::integer, 0) $$;

-- The other transactions that are marked with `hash`. The bounds differ only if one has presented several tokens.
CREATE OR REPLACE FUNCTION reward_marked_transactions(hash bigint) RETURNS TABLE (pid integer, lowest bigint, highest bigint)
LANGUAGE sql AS $$
    WITH half AS MATERIALIZED (
        SELECT l.pid, l.virtualtransaction, l.classid::bigint AS hash_half, l.objid::bigint AS token_half FROM pg_locks l
        WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.mode = 'ShareLock' AND l.pid <> pg_backend_pid()
            AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    )
    SELECT pid, min(high.token_half << 32 | low.token_half), max(high.token_half << 32 | low.token_half)
    FROM half high JOIN half low USING (pid, virtualtransaction)
    WHERE high.hash_half = (hash >> 32) & 4294967295 AND low.hash_half = hash & 4294967295
    GROUP BY pid
$$;

-- Ends the marked transactions with lower tokens, or raises FN001 if one has a higher token.
CREATE OR REPLACE FUNCTION reward_end_earlier_holders(resource text, token bigint, hash bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    other pg_catalog.record;
BEGIN
    FOR other IN SELECT * FROM reward_marked_transactions(hash) ORDER BY lowest DESC LOOP
        PERFORM reward_check_token(resource, token, other.lowest);
        CONTINUE WHEN other.highest >= token;
        BEGIN
            -- Ending one session can let the next one finish, so its mark is read again.
            PERFORM pg_terminate_backend(pid) FROM reward_marked_transactions(hash) WHERE pid = other.pid AND highest < token;
        EXCEPTION WHEN insufficient_privilege THEN
            RAISE 'process % holds the fence of % under the stale token %, and role % may not end it; '
                'run all workers as one role that is not a superuser, or run: GRANT pg_signal_backend TO %;',
                other.pid, resource, other.highest, current_user, quote_ident(current_user)
                USING ERRCODE = 'FN007', DETAIL = SQLERRM;
        END;
        PERFORM set_config('reward.takeovers', (reward_takeovers() + 1)::text, true);
        RAISE LOG 'token % took over % from token % in process %', token, quote_literal(resource), other.highest, other.pid;
    END LOOP;
END
$$;

-- Like ledger_fence, but ends the transactions with lower tokens after it has waited for 500 ms, and after each further wait.
-- With allow_stale, a stale token returns null and leaves the transaction usable.
CREATE OR REPLACE FUNCTION reward_take_over(resource text, token bigint, wait interval, allow_stale boolean, OUT highest bigint)
LANGUAGE plpgsql SET lock_timeout = '500ms' AS $$
DECLARE
    unused pg_catalog.text;
    began  pg_catalog.timestamptz := clock_timestamp();
    hash   bigint := reward_mark_hash(resource);
    waited boolean := false;
BEGIN
    unused := pg_advisory_xact_lock_shared((hash >> 32)::integer, (token >> 32)::integer);
    unused := pg_advisory_xact_lock_shared(hash::bit(32)::integer, token::bit(32)::integer);
    LOOP
        BEGIN
            IF waited THEN
                PERFORM reward_end_earlier_holders(resource, token, hash);
                PERFORM reward_set_lock_timeout(greatest(least(began + wait - clock_timestamp(), reward_deadlock_wait()), '500 ms'));
            END IF;
            highest := ledger_fence(resource, token);
            RETURN;
        EXCEPTION
            WHEN SQLSTATE 'FN001' THEN
                IF allow_stale THEN
                    RETURN;
                END IF;
                RAISE;
            WHEN lock_not_available THEN
                EXIT WHEN waited AND (clock_timestamp() < began + wait) IS NOT true;
                waited := true;
        END;
    END LOOP;
    RAISE 'the fence of % is still locked: by a transaction with the same token, one that did not call ledger_take_over, '
        'one that locked its player, or a migration; retry, or end that transaction', resource USING ERRCODE = 'FN007';
END
$$;

CREATE OR REPLACE FUNCTION ledger_take_over(resource text, token bigint, wait interval DEFAULT '5 seconds',
    allow_stale boolean DEFAULT false, OUT highest ledger_number)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused      text := @ENTER_SCHEMA_OF(highest)@;
    lock_wait   interval := coalesce(nullif(current_setting('lock_timeout'), '0')::interval, reward_default_lock_wait());
    player_wait interval;
BEGIN
    -- The end of a longer wait might not fit a timestamp.
    wait := least(greatest(wait, '0'), '100 years');
    -- By default, a player is awaited as in every other function. Released clients pass the default explicitly.
    player_wait := CASE wait WHEN '5 seconds' THEN lock_wait ELSE wait END;
    -- For reward_lock_named_player.
    unused := set_config('reward.player_wait_ms', ARRAY[reward_now_ms() + 1000 * date_part('epoch', player_wait),
        least(500, 1000 * date_part('epoch', lock_wait))]::bigint[]::text, true);
    highest := reward_take_over(resource, token, wait, allow_stale);
    unused := set_config('reward.player_wait_ms', '', true);
END
$$;
