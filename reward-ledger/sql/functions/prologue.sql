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
--
-- scripts/ledger-sql expands two macros:
--
-- @ENTER_SCHEMA_OF(result)@ sets the search path to the ledger's schema. A fixed path would name another schema after a
-- rename, so the function finds it through one of its results, which must have the type ledger_number.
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
