-- What every write checks and locks.
--
-- Locks are taken in this order: the ledger, fences, orders, players, source keys, outbox heads, outbox rows. Entering a
-- player's own fence also locks that player, which is why a source key comes later.

-- The advisory lock that this ledger's writers share. A migration and the start of an import take it exclusively.
CREATE OR REPLACE FUNCTION reward_ledger_lock() RETURNS bigint
LANGUAGE sql STABLE AS $$ SELECT x'7265776c00000000'::bigint + 'reward_migration'::regclass::oid::bigint $$;

CREATE OR REPLACE FUNCTION reward_now_ms() RETURNS bigint
LANGUAGE sql AS $$ SELECT floor(date_part('epoch', clock_timestamp()) * 1000)::bigint $$;

-- Whether a visible row with this xmin was written by the current transaction or one of its savepoints.
CREATE OR REPLACE FUNCTION reward_is_uncommitted(writer xid) RETURNS boolean
LANGUAGE sql AS $$
    SELECT txid_status(txid_current() + (writer::text::bigint - txid_current())::bit(32)::integer) = 'in progress'
$$;

-- Starts a transaction that writes. Settings can change under a connection, so they are checked each time.
CREATE OR REPLACE FUNCTION reward_begin(allow_fsync_off boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    unused pg_catalog.text;
    unsafe pg_catalog.text := CASE
        WHEN current_setting('fsync') = 'off' AND NOT allow_fsync_off THEN 'fsync'
        WHEN current_setting('synchronous_commit') = 'off' THEN 'synchronous_commit' END;
BEGIN
    IF unsafe IS NOT NULL THEN
        RAISE '% is off, so a crash could lose this transaction; turn it on', unsafe
            USING ERRCODE = '55000', CONSTRAINT = unsafe;
    END IF;
    -- An older snapshot would miss a void that was committed while its lock was awaited.
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'the ledger requires the isolation level READ COMMITTED' USING ERRCODE = '25000';
    END IF;
    -- Only a warning reports that the commit's wait for a standby was canceled.
    IF current_setting('client_min_messages') = 'error' THEN
        unused := set_config('client_min_messages', 'warning', true);
    END IF;
    unused := pg_advisory_xact_lock_shared(reward_ledger_lock());
    -- The trigger reward_void_inserted checks only these transactions, and so no restore.
    unused := set_config('reward.checks_voids', 'on', true);
END
$$;

CREATE OR REPLACE FUNCTION reward_check_import() RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM FROM reward_import WHERE one AND NOT is_finished;
    IF FOUND THEN
        RAISE 'an import into this ledger was not finished' USING ERRCODE = '55000', CONSTRAINT = 'import';
    END IF;
END
$$;

-- Logical replication copies rows, but not sequences. The sequence is read after the snapshot is taken, so concurrent
-- claims cannot make it appear to be behind.
CREATE OR REPLACE FUNCTION reward_check_sequence(highest bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF highest > coalesce(pg_sequence_last_value('reward_claim_number'), 0) THEN
        -- That function returns null after setval(.., false).
        IF highest > (SELECT last_value - (NOT is_called)::int FROM reward_claim_number) THEN
            RAISE 'the claim sequence is behind the highest claim id %; as its owner, run: SELECT setval(%, %);',
                highest, quote_literal((pg_identify_object('pg_class'::regclass, 'reward_claim_number'::regclass, 0)).identity), highest
                USING ERRCODE = '55000', CONSTRAINT = 'sequence';
        END IF;
    END IF;
END
$$;

-- Fails unless the ledger may number new claims and reversals.
CREATE OR REPLACE FUNCTION reward_check_numbering() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM (SELECT reward_check_import() FROM reward_import WHERE one AND NOT is_finished),
        (SELECT reward_await_fill() FROM reward_setting WHERE name = 'balances'),
        reward_check_sequence((SELECT id FROM reward_ledger ORDER BY id DESC LIMIT 1));
END
$$;

CREATE OR REPLACE FUNCTION reward_subject_hash(subject text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT hashtextextended(subject COLLATE "C", 0) $$;

-- Locks a source key, or a player by its player_id, until the commit. Claims, voids and reversals take this lock, because
-- no unique key spans them. It is a row lock, because a transaction can hold only a few thousand advisory locks.
CREATE OR REPLACE FUNCTION reward_lock_subject(subject text) RETURNS void
LANGUAGE plpgsql STRICT AS $$
BEGIN
    INSERT INTO reward_subject_lock VALUES (reward_subject_hash(subject)) ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
END
$$;

-- Locks several, in a fixed order.
CREATE OR REPLACE FUNCTION reward_lock_subjects(subjects text[]) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO reward_subject_lock SELECT DISTINCT reward_subject_hash(unnest(subjects)) ORDER BY 1
    ON CONFLICT (hash) DO UPDATE SET hash = 0 WHERE false;
END
$$;
