-- Fences.

CREATE OR REPLACE FUNCTION reward_check_token(resource text, token bigint, seen bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF token IS NULL OR token < 1 THEN
        RAISE 'fencing token must be 1 or more, not %', token USING ERRCODE = 'FN002';
    ELSIF seen > token THEN
        RAISE 'stale fencing token % for %: % was seen; the lease has had a newer holder, so acquire it again', token, resource, seen
            USING ERRCODE = 'FN001', HINT = 'Roll back, and do not retry under this lease.';
    END IF;
END
$$;

-- Locks a fence until the commit, raises it to at least `token`, and returns its token. An unchanged row is not rewritten,
-- because each later statement of the transaction would have to walk through its versions.
CREATE OR REPLACE FUNCTION reward_fence_raise(resource bytea, token bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
    -- An upsert would leave its lock on the new row version. Locking that again after a savepoint creates a MultiXact.
    UPDATE resource_fence SET token = $2 WHERE resource = $1 AND token < $2;
    IF FOUND THEN
        RETURN $2;
    END IF;
    INSERT INTO resource_fence AS f (resource, token) VALUES ($1, $2)
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token < excluded.token;
    IF FOUND THEN
        RETURN $2;
    END IF;
    RETURN (SELECT f.token FROM resource_fence f WHERE f.resource = $1);
END
$$;

-- Locks the player whom a lease is named for, if any, so that entries without that lease wait for its transaction.
CREATE OR REPLACE FUNCTION reward_lock_named_player(resource text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text;
    place   integer := strpos(':' || translate(resource, '-_/.', '::::'), ':player:');
    player  bigint;
    -- In ledger_take_over, when the wait ends, and how long it lasts at least.
    wait_ms bigint[] := nullif(current_setting('reward.player_wait_ms', true), '');
BEGIN
    IF place = 0 THEN
        RETURN;
    END IF;
    BEGIN
        player := (reward_player(substr(resource, place + 7), reward_player_id_type())).key;
    EXCEPTION WHEN check_violation THEN
        RETURN;
    END;
    -- The short waits of ledger_take_over are for the fence. No takeover can free a player who is locked under another lease.
    IF wait_ms IS NOT NULL THEN
        unused := reward_set_lock_timeout(greatest(wait_ms[1] - reward_now_ms(), wait_ms[2]) * interval '1 millisecond');
    END IF;
    unused := reward_lock_subject(player::text);
END
$$;

-- Locks a player, whatever the lease is named. Returns the player's key in the tables.
CREATE OR REPLACE FUNCTION ledger_lock_player(player @ANY_OF(text, bigint, uuid)@, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(player_key)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    unused := reward_begin(true);
    player_key := (reward_player(player::text)).key;
    unused := reward_lock_subject(player_key::text);
    unused := reward_lift_lock_limit(limited);
END
$$;

-- The same, and then locks the source key if there is one.
CREATE OR REPLACE FUNCTION ledger_lock_player(player @ANY_OF(text, bigint, uuid)@, source_key text, OUT player_key ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(player_key)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    player_key := ledger_lock_player(player);
    unused := reward_lock_subject(source_key);
    unused := reward_lift_lock_limit(limited);
END
$$;

-- Starts an application's write under a lease. Returns the fence's token, which is higher than `token` if that is stale.
CREATE OR REPLACE FUNCTION reward_fence_enter(resource text, token bigint) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    unused  pg_catalog.text := reward_check_token(resource, token, NULL);
    name    pg_catalog.bytea := substr(reward_receipt_text('resource', resource, 1, 1024), 3);
    highest bigint;
BEGIN
    unused := reward_begin(true);
    unused := reward_check_import();
    highest := reward_fence_raise(name, token);
    IF highest = token THEN
        unused := reward_lock_named_player(resource);
    END IF;
    RETURN highest;
END
$$;

CREATE OR REPLACE FUNCTION ledger_fence(resource text, token bigint, OUT highest ledger_number)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    unused  text := @ENTER_SCHEMA_OF(highest)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    highest := reward_fence_enter(resource, token);
    unused := reward_check_token(resource, token, highest);
    unused := reward_lift_lock_limit(limited);
END
$$;
