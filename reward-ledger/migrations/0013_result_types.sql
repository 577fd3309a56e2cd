-- Types and columns for the functions of migration 14.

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

-- The input of reward_payment_transition.
CREATE TYPE reward_payment_event AS (
    -- The request of ledger_payment_step. The internal intents are start, report, supersede, close and mark_due.
    intent              text,
    order_id            text,
    kind                text,
    gateway             text,
    key_lifetime_ms     bigint,
    resend_window_ms    bigint,
    lookup_lag_ms       bigint,
    pending_lifetime_ms bigint,
    currency            text,
    amount              bigint,
    data                text,
    attempt_id          text,
    after               text,
    result              text,
    reference           text,
    note                text,
    charged_amount      bigint,
    record_failed       boolean,
    awaits_payment      boolean,
    -- As in payment_attempt.
    order_key           text COLLATE "C",
    order_in_kind       text,
    resource            bytea,
    -- A worker has a token, and an operator has a reason.
    token               bigint,
    reason              text,
    -- Whether the worker says that its own write has committed.
    recorded            boolean,
    -- The superseded function that was called, if any: start, report or report_only.
    older_call          text,
    -- The rest is read by the ledger. `seen` is the fence's token.
    at_ms               bigint,
    seen                bigint,
    is_new              boolean,
    other_active        boolean,
    other_contradicted  boolean,
    voided_references   text[]
);

-- These schedule a checkout's gateway calls, and are not exported. Ages count from started_at_ms. No row is rewritten.
ALTER TABLE payment_attempt
    -- How often the charge was sent, and the age from which no request is in flight. Null if that is not known.
    ADD COLUMN sends         integer,
    ADD COLUMN quiet_age_ms  bigint,
    -- When the latest look-up began.
    ADD COLUMN lookup_age_ms bigint,
    -- Whether the buyer has since chosen other data.
    ADD COLUMN superseded    boolean NOT NULL DEFAULT false;
