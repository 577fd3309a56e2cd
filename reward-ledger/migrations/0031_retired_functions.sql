-- Drops functions of 0.10.0. Each is named with its arguments, because the schema can hold the application's.

-- It gains the parameter `adopted`.
DROP FUNCTION IF EXISTS
    ledger_record_paid(bigint, text, jsonb, jsonb, text),
    ledger_record_paid(text, text, jsonb, jsonb, text),
    ledger_record_paid(uuid, text, jsonb, jsonb, text);

-- ledger_call replaces these.
DROP FUNCTION IF EXISTS
    ledger_try_get(text, text),
    ledger_try_kept_balances(text),
    ledger_try_refund(text, text, text, text, text, bigint, bigint, interval);
