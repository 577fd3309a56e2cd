-- How a partial refund is stored, as in types/partial_refund.rs. partial_refunds.sql has the call.
--
-- What a refund takes of one claim is a part: a cost with the event id `refund CLAIM_ID N`, where N counts from 1. The reversal
-- of a part is its return. A claim's parts are returned just before the claim is reversed, and at no other time.
--
-- A return never reaches the wallet, and its outbox row is credited from the start. Instead, the entry of the claim's reversal has
-- only the rest: the claim less its parts. A part or a rest that the wallet rejects is a dead letter of its own, and is owed.

-- The last field of a part's receipt.
CREATE OR REPLACE FUNCTION reward_part_field() RETURNS bytea
LANGUAGE sql IMMUTABLE AS $$ SELECT decode('06000103', 'hex') $$;

CREATE OR REPLACE FUNCTION reward_is_part(receipt bytea) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT reward_receipt_kind(receipt) = 'partial_refund' $$;

-- Saves most lookups of parts. Only a claim with source_once can have any, and that tag is the last byte of its receipt.
CREATE OR REPLACE FUNCTION reward_may_have_parts(receipt bytea) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT get_byte(receipt, length(receipt) - 1) = 5 $$;

CREATE OR REPLACE FUNCTION reward_part_prefix(purchase bigint) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT 'refund ' || purchase::text || ' ' $$;

-- The parts of a claim, oldest first.
CREATE OR REPLACE FUNCTION reward_parts_of(player bigint, purchase bigint) RETURNS TABLE (claim_id bigint, amount bigint)
LANGUAGE sql STABLE AS $$
    SELECT claim_id, amount FROM reward_claim
    WHERE player_id = player AND reward_event_id > reward_part_prefix(purchase) AND reward_event_id < reward_part_prefix(purchase) || ':'
        AND reward_is_part(receipt)
    ORDER BY length(reward_event_id), reward_event_id
$$;

-- The sum of a claim's parts.
CREATE OR REPLACE FUNCTION reward_parts_sum(player bigint, purchase bigint, receipt bytea) RETURNS bigint
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT reward_may_have_parts(receipt) THEN
        RETURN 0;
    END IF;
    RETURN (SELECT coalesce(sum(amount), 0) FROM reward_parts_of(player, purchase));
END
$$;

-- The ids of the parts of these claims.
CREATE OR REPLACE FUNCTION reward_part_ids(claims bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN ARRAY(
        SELECT p.claim_id FROM reward_claim c, reward_parts_of(c.player_id, c.claim_id) p
        WHERE c.claim_id = ANY (claims) AND reward_may_have_parts(c.receipt));
END
$$;

-- What the parts have taken of those claims that are not reversed, by item.
CREATE OR REPLACE FUNCTION reward_refunded(claims bigint[]) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (
        SELECT jsonb_object_agg(c.item, taken::text)
        FROM reward_claim c, reward_parts_sum(c.player_id, c.claim_id, c.receipt) taken
        WHERE c.claim_id = ANY (claims) AND taken > 0 AND (SELECT true FROM reward_reversal v WHERE v.claim_id = c.claim_id) IS NULL);
END
$$;

-- Fails unless the wallet takes parts and rests. An outbox target would get the wrong amounts.
CREATE OR REPLACE FUNCTION reward_check_takes_parts(wallet text, event text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (wallet = reward_wallet_setting('wallet_spends')) IS NOT true THEN
        RAISE 'the event % was refunded in part, so taking it back needs kept balances, or a wallet function that is registered '
            'with spends => true', event USING ERRCODE = '55000', CONSTRAINT = 'spends';
    END IF;
END
$$;

-- The parts of a claim that is about to be reversed. Fails unless the wallet can take the rest.
CREATE OR REPLACE FUNCTION reward_parts_to_return(player bigint, purchase bigint, event text, OUT parts bigint[])
LANGUAGE plpgsql AS $$
BEGIN
    parts := ARRAY(SELECT claim_id FROM reward_parts_of(player, purchase));
    IF parts = '{}' THEN
        RETURN;
    END IF;
    PERFORM reward_check_takes_parts(reward_wallet(), event);
    IF reward_outbox_state(purchase) <> 'delivered' THEN
        RAISE 'the event % was refunded in part, but its grant is not delivered; resolve the grant first', event USING ERRCODE = 'FN008';
    END IF;
END
$$;

-- Fails unless the wallet can take the entry `id`, which is a part or the reversal of `claim`.
CREATE OR REPLACE FUNCTION reward_check_refund(wallet text, id bigint, claim reward_claim) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF reward_is_of_spend(claim.receipt) THEN
        PERFORM reward_check_spends(wallet), reward_check_spend_reversed(claim);
    ELSIF NOT reward_is_part(claim.receipt) THEN
        PERFORM reward_check_takes_parts(wallet, claim.reward_event_id) WHERE reward_part_ids(ARRAY[claim.claim_id]) <> '{}';
    ELSIF id <> claim.claim_id THEN
        RAISE 'a partial refund is reversed only with its purchase; void the source key'
            USING ERRCODE = 'FN003', CONSTRAINT = 'reward_event_id';
    ELSE
        PERFORM reward_check_takes_parts(wallet, reward_receipt_metadata(claim.receipt) ->> 'event');
    END IF;
END
$$;
