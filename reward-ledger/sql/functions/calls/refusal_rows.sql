-- A grant that returns its refusal as a row. An error would abort the caller's transaction, and some drivers then report its
-- rollback as a commit.

-- Whether an error concerns only its own call. After a fence's error or a timeout, the transaction must not go on.
CREATE OR REPLACE FUNCTION reward_is_refusal(code text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT (left(code, 2) IN ('FN', '22', '23', '54') OR code = '55000') AND code NOT IN ('FN001', 'FN002', 'FN007')
$$;

-- Makes one grant or spend in the caller's transaction. It returns a refusal, such as a balance that is too low, as a row, so
-- that the transaction can go on. `request` is as in ledger_grant_many, and the result has that function's columns.
--
-- It takes over and waits as ledger_grant does, and keeps the fence locked even after a refusal. It still raises an error if
-- the token is stale or missing, if the fence stays locked, or if a wait times out.
CREATE OR REPLACE FUNCTION ledger_try_grant(request jsonb, OUT outcome text, OUT claim_id ledger_number, OUT delivery text,
    OUT balances jsonb, OUT error_code text, OUT error_message text, OUT error_constraint text, OUT takeovers integer)
LANGUAGE plpgsql AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := @ENTER_SCHEMA_OF(claim_id)@;
    limited boolean := reward_limit_lock_waits();
    earlier integer := reward_takeovers();
    granted record;
    hint    text;
BEGIN
    -- The fence must outlast a refusal, because it also covers the caller's later writes.
    IF request ->> 'token' IS NOT NULL THEN
        unused := ledger_take_over(request ->> 'resource', (request ->> 'token')::bigint);
    END IF;
    takeovers := reward_takeovers() - earlier;
    BEGIN
        granted := reward_grant_together(jsonb_build_array(request), path, NULL);
        unused := reward_check_applied(granted.applied);
        granted := granted.results[1];
        outcome := granted.outcome;
        claim_id := granted.claim_id;
        delivery := granted.delivery;
        balances := granted.balances;
    EXCEPTION WHEN OTHERS THEN
        IF NOT reward_is_refusal(SQLSTATE) THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT, error_constraint = CONSTRAINT_NAME;
        SELECT 'refused', SQLSTATE, concat_ws('. ', SQLERRM, nullif(hint, '')), nullif(error_constraint, '')
        INTO outcome, error_code, error_message, error_constraint;
    END;
    unused := reward_lift_lock_limit(limited);
    unused := set_config('search_path', path, true);
END
$$;
