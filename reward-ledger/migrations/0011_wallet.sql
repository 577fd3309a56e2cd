-- The argument of a wallet function: a row of reward_ledger. A reversal has a negative amount.
CREATE TYPE ledger_entry AS (
    id        bigint,
    player_id text,
    event_id  text,
    item      text,
    amount    bigint
);

-- Leaves room for a fence's next version on its page, so that a new token adds no index entry.
ALTER TABLE resource_fence SET (fillfactor = 95);
