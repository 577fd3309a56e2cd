-- How long a call waits for a lock.

-- The limit for a session without lock_timeout. It outlasts the usual settings of idle_in_transaction_session_timeout, so a
-- call gets its lock when the server ends a paused holder.
CREATE OR REPLACE FUNCTION reward_default_lock_wait() RETURNS interval
LANGUAGE sql STABLE AS $$ SELECT interval '90 seconds' $$;

-- The server looks for a deadlock only after deadlock_timeout, so a series of shorter waits would hide one.
CREATE OR REPLACE FUNCTION reward_deadlock_wait() RETURNS interval
LANGUAGE sql STABLE AS $$ SELECT least(current_setting('deadlock_timeout')::interval + '250 ms', '5 seconds') $$;

-- Sets lock_timeout until the transaction ends, or until a function returns that has a SET clause for it.
CREATE OR REPLACE FUNCTION reward_set_lock_timeout(wait interval) RETURNS text
LANGUAGE sql AS $$
    SELECT set_config('lock_timeout', least(greatest(1, 1000 * date_part('epoch', wait)), 2147483647)::integer::text, true)
$$;

-- Every public function that can wait, and has no limit of its own, starts with this call. It passes the result to
-- reward_lift_lock_limit before it returns. A SET clause would override the caller's lock_timeout.
CREATE OR REPLACE FUNCTION reward_limit_lock_waits() RETURNS boolean
LANGUAGE sql AS $$
    SELECT CASE current_setting('lock_timeout') WHEN '0' THEN reward_set_lock_timeout(reward_default_lock_wait()) END IS NOT NULL
$$;

CREATE OR REPLACE FUNCTION reward_lift_lock_limit(limited boolean) RETURNS text
LANGUAGE sql AS $$ SELECT CASE WHEN limited THEN set_config('lock_timeout', '0', true) END $$;
