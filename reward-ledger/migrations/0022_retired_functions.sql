-- Drops the functions for a wallet in application code and for processes older than 0.8.0, and those that lose a parameter. Each is
-- named with its arguments, because the schema can hold the application's.

DROP FUNCTION IF EXISTS
    ledger_claim(text, bigint, bigint, text, text, bigint, text, text, boolean, boolean),
    ledger_claim(text, bigint, bigint, text, text, bigint, uuid, text, boolean, boolean),
    ledger_claim(text, bigint, text, text, text, bigint, text, text, boolean, boolean),
    ledger_claim(text, bigint, text, text, text, bigint, uuid, text, boolean, boolean),
    ledger_claim(text, bigint, uuid, text, text, bigint, text, text, boolean, boolean),
    ledger_claim(text, bigint, uuid, text, text, bigint, uuid, text, boolean, boolean),
    ledger_claim_items(text, bigint, bigint, text, jsonb, boolean, text, text, boolean, boolean),
    ledger_claim_items(text, bigint, text, text, jsonb, boolean, text, text, boolean, boolean),
    ledger_claim_items(text, bigint, uuid, text, jsonb, boolean, text, text, boolean, boolean),
    ledger_take_deliveries(integer),
    reward_add_guard_trigger(regclass, text, text, text, text, jsonb),
    reward_add_to_balance(ledger_entry, bigint),
    reward_applied_amounts(),
    reward_call_wallet(text, ledger_entry[], text, text),
    reward_call_wallet_with_defaults(text, ledger_entry[], text),
    reward_claim_draw(bigint, bigint),
    reward_claim_grant_new(reward_request),
    reward_claim_insert(reward_request[], bigint[], text[], text),
    reward_claim_item(text, bigint, text, text, text, bigint, text, text, boolean, boolean, integer, boolean),
    reward_claim_items(text, bigint, text, text, jsonb, text, text, boolean, boolean, boolean),
    reward_claim_lock_one(reward_request),
    reward_claim_many(reward_request[], integer[], bigint, boolean),
    reward_claim_one(text, bigint, text, text, text, bigint, text, text, boolean, boolean),
    reward_claim_record(reward_request, boolean),
    reward_claim_refuse(text, bigint, text, text, reward_decision),
    reward_claim_request(text, bigint, text, text, text, text, bigint, text, text, boolean, boolean, integer, jsonb),
    reward_grant(jsonb, text, text),
    reward_guard_blanks(regclass),
    reward_guard_is_current(regclass, text),
    reward_insert_reversals(bigint[], text, bigint, boolean),
    reward_ordered_claims(jsonb, text),
    reward_outbox_add(bigint, bigint, bigint, text, bigint, boolean),
    reward_outbox_take(integer),
    reward_parse_ordered_cost(jsonb),
    reward_receipt(reward_request, text),
    reward_receipt_with_attempt(reward_request),
    reward_split_cost(text, bigint, text[]),
    reward_split_cost_again(bigint, bigint, text[]),
    reward_try_lock_subject(text),
    reward_void_lock(text),
    reward_warn_of_second_evaluation(bigint);

-- These guess a row's owner for a guard that was not told its columns. They stay while such a guard is installed.
DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgfoid = to_regprocedure('reward_refuse_balance_move()')) THEN
        DROP FUNCTION IF EXISTS
            ledger_internal_balances(text),
            reward_balance_owners(regclass, jsonb, numeric),
            reward_is_balance_moved(regclass, tid, jsonb, jsonb, numeric, text),
            reward_refuse_balance_move(),
            reward_wallet_writes_row(regclass, tid, ledger_entry, text);
    END IF;
END
$$;
