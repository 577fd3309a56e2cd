-- How a spend is stored. It is a bundle whose first claims are costs, and whose other claims are the items bought.
--
-- A cost has a positive amount, because a negative one means a reversal. Its `item` column has a prefix that no item can
-- have, so that a query or an older program that knows nothing of costs cannot add one to that item's credits.

CREATE OR REPLACE FUNCTION reward_cost_prefix() RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT E'cost\t' $$;

CREATE OR REPLACE FUNCTION reward_is_cost(item text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT starts_with(item, reward_cost_prefix()) $$;

-- The item of a stored row, as its receipt and the wallet name it.
CREATE OR REPLACE FUNCTION reward_item_name(item text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT replace(item, reward_cost_prefix(), '') $$;

-- What a stored row adds to the balance.
CREATE OR REPLACE FUNCTION reward_wallet_amount(item text, amount bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN reward_is_cost(item) THEN -amount ELSE amount END $$;

-- The last field of each receipt of a spend.
CREATE OR REPLACE FUNCTION reward_spend_field(is_cost boolean) RETURNS bytea
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN is_cost THEN decode('06000101', 'hex') ELSE decode('06000102', 'hex') END $$;

-- Makes a claim part of a spend. A receipt with optional fields has version 2.
CREATE OR REPLACE FUNCTION reward_spend_claim(r reward_request, is_cost boolean) RETURNS reward_request
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    r.receipt := set_byte(r.receipt, 0, 2) || reward_spend_field(is_cost);
    IF is_cost THEN
        r.item := reward_cost_prefix() || r.item;
    END IF;
    RETURN r;
END
$$;

-- Why a cost that leaves this balance is refused, or null if it is paid.
CREATE OR REPLACE FUNCTION reward_cost_problem(balance bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN balance < 0 THEN 'the balance would be ' || balance::text END $$;

-- Fails unless the wallet function takes spends. The entries of a spend and of its void never go through the outbox.
CREATE OR REPLACE FUNCTION reward_check_spends(wallet text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (wallet = reward_wallet_setting('wallet_spends')) IS NOT true THEN
        RAISE 'a spend and its void need a wallet function that subtracts a cost in full, even below zero; '
            'register it with ledger_set_wallet(%, spends => true)%', coalesce(quote_literal(wallet), 'its name'),
            CASE WHEN wallet IS NULL THEN ', or let the ledger keep the balances: ' || reward_keep_remedy() ELSE '' END
            USING ERRCODE = '55000', CONSTRAINT = 'spends';
    END IF;
END
$$;

-- Fails unless all claims of the spend with this claim are reversed.
CREATE OR REPLACE FUNCTION reward_check_spend_reversed(claim reward_claim) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    event pg_catalog.text := reward_bundle_event(claim.reward_event_id, (reward_receipt_extras(claim.receipt)).bundle);
BEGIN
    PERFORM FROM reward_claim_of(claim.player_id, event) head, unnest(reward_claims_of_bundle(head.claim_id)) id
    WHERE (SELECT true FROM reward_reversal WHERE claim_id = id) IS NULL;
    IF FOUND THEN
        RAISE 'the cost and items of a spend are only reversed together; void the event %', event
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    END IF;
END
$$;
