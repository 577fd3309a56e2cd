-- The ledger's functions. A file's name is unique, so comments omit its folder.
--
--   rules/    decides and stores claims, spends, refunds and payments, as the Rust code does for the embedded stores
--   calls/    takes a caller's arguments, and returns results and refusals
--   wallet/   applies entries to a wallet function, to kept balances or to the outbox, and guards the balances
--   locks/    takes locks, and waits for locks and for standbys
--
-- The ledger_* functions are the public interface. They need a grant, because they run with their owner's privileges or call
-- one that does. Only the ledger calls the ledger_internal_* functions.
-- The reward_* functions are internal, and run with the caller's privileges and search path. Their variables have qualified
-- types: PL/pgSQL resolves those once per session, so a caller could otherwise plant its own before the owner runs them.
--
-- On the path of a claim, `unused := f()` replaces `PERFORM f()`, which would start the executor. PL/pgSQL also prepares the
-- whole of each expression that a transaction reaches, so a condition that rarely matters has an IF of its own.
-- Before PostgreSQL 18, a function in the SQL language is planned again in each transaction unless it is inlined. So one
-- that a frequent call uses is in PL/pgSQL if it has a subquery or a FROM clause.
--
-- The functions pass these settings to each other. Each lasts at most until the end of the transaction.
--
--   Setting                     Written in                        Read in                    Meaning
--
--   Results that their functions cannot return, because a function that may be running cannot gain a column:
--   reward.new_balances         grants, refunds                   grants, refunds            The kept balances after the entries
--   reward.splits               ordered_costs                     ordered_costs              The split of each ordered cost
--   reward.refunded             reads                             partial_refunds            What parts have taken of the event
--
--   Permissions, which triggers test:
--   reward.entry_kind           wallet, wallet_proofs             wallet, guard              The wallet function is running
--   reward.erase_balances       an application                    guard                      A balance may be deleted
--   reward.writes_balances      kept_writes, kept_balances,       kept_guard                 The ledger is writing kept balances
--                               test_databases
--   reward.credits_wallet       store/postgres/pool.rs            outbox                     The service will credit its open rows
--   reward.records_key_origin   dumps                             table_rules                The write needs no exclusive lock
--
--   The state of the transaction:
--   reward.checks_voids         transactions                      baseline                   It is a call, and not a restore
--   reward.awaits_fill          wallet_proofs, wallet_fill,       wallet_proofs              This ledger's wallet awaits its fill
--                               kept_balances, test_databases
--   reward.takeovers            takeover                          takeover, the clients      How many sessions it has ended
--   reward.player_wait_ms       takeover                          fences                     When the wait for a player ends
--
--   The state of an upgrade. installer.sql.in reads its own options too:
--   reward.existing_functions   prologue                          epilogue                   The functions that keep their privileges
--   reward.bound_settings       prologue                          epilogue                   The wallet's settings, to bind again
--
-- scripts/ledger-sql expands two macros:
--
-- @ENTER_SCHEMA_OF(result)@ sets the search path to the ledger's schema. A fixed path would name another schema after a
-- rename, so the function finds it through a result or a parameter, which must have the type ledger_number.
--
-- @ANY_OF(text, ...)@ makes an overload for each type, for drivers that send typed parameters. Untyped ones resolve to text.

DO $$
BEGIN
    -- Existing functions keep their privileges.
    PERFORM set_config('reward.existing_functions', ARRAY(
        SELECT oid FROM pg_proc WHERE pronamespace = quote_ident(current_schema())::regnamespace)::text, true);
    -- The definitions unbind the wallet function. In a schema-only copy, no table has its name.
    PERFORM set_config('reward.bound_settings', '{}', true);
    IF to_regprocedure('reward_bound_settings()') IS NOT NULL THEN
        PERFORM set_config('reward.bound_settings', reward_bound_settings()::text, true);
    END IF;
END
$$;
