-- Drops what only the processes of 0.8.0 and earlier needed. Each function is named with its arguments, because the schema can
-- hold the application's.

DROP FUNCTION IF EXISTS
    ledger_void(bigint, text, text, boolean),
    ledger_void(text, text, text, boolean),
    ledger_void(uuid, text, text, boolean),
    ledger_void_source(text, text, boolean),
    reward_check_rest(text, reward_claim),
    reward_grant_in_order(jsonb, text, text),
    reward_is_return(ledger_entry),
    reward_net_reversals(ledger_entry[]),
    reward_outbox_close(bigint),
    reward_refuse_credited(boolean);

DROP TYPE IF EXISTS reward_payment_call;
ALTER TYPE reward_payment_event DROP ATTRIBUTE IF EXISTS older_call;
