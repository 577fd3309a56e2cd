-- Types for the functions of migration 14. No table changes.

-- A row of ledger_grant_many.
CREATE TYPE reward_grant_result AS (
    outcome          text,
    claim_id         ledger_number,
    delivery         text,
    balances         jsonb,
    error_code       text,
    error_message    text,
    error_constraint text,
    takeovers        integer
);

-- What became of entries that were passed to the wallet function together.
CREATE TYPE reward_wallet_result AS (
    balances         bigint[],
    -- Null if all of them were applied. Otherwise none was.
    error_code       text,
    error_message    text,
    error_constraint text,
    -- Whether the function could not run, as opposed to rejecting an entry.
    is_broken        boolean
);
