-- Costs that are taken from several kept balances in order. The rules are those of core/spend.rs.
--
-- The ledger splits such a cost once its player is locked, and then records a plain spend.

-- The plain cost of a new spend. The last item gives whatever the others cannot, so a refusal names it.
CREATE OR REPLACE FUNCTION reward_split_cost(player_id text, cost jsonb, OUT split jsonb)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    canonical pg_catalog.text := reward_balance_player(player_id);
    amount    bigint := cost ->> 'amount';
    last      integer := jsonb_array_length(cost -> 'from') - 1;
    name      pg_catalog.text;
    share     bigint;
BEGIN
    split := '{}';
    FOR place IN 0 .. last LOOP
        name := cost -> 'from' ->> place;
        share := amount;
        IF place < last AND amount > 0 THEN
            share := least(amount, greatest(0, (SELECT balance FROM reward_kept_balance WHERE player = canonical AND item = name)));
        END IF;
        CONTINUE WHEN share = 0;
        split := split || jsonb_build_object(name, share::text);
        amount := amount - share;
    END LOOP;
END
$$;

-- The plain cost of an event that starts with the claim `first_id`: its stored costs, if the amount could have been split so.
-- Otherwise it is one that differs from them, which is then refused as a conflict.
CREATE OR REPLACE FUNCTION reward_split_cost_again(first_id bigint, cost jsonb) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN sum(c.amount) = (cost ->> 'amount')::bigint AND bool_and(cost -> 'from' ? reward_item_name(c.item))
        THEN jsonb_object_agg(reward_item_name(c.item), c.amount::text)
        ELSE jsonb_build_object(cost -> 'from' ->> 0, cost ->> 'amount') END
    FROM unnest(reward_claims_of_bundle(first_id)) id, LATERAL (SELECT * FROM reward_claim WHERE claim_id = id LIMIT 1) c
    WHERE reward_is_cost(c.item)
$$;

-- Validates a request with an ordered cost as if it took one of each item, because each may give a share. Returns its first claim,
-- which is only for taking its locks.
CREATE OR REPLACE FUNCTION reward_unsplit_claim(request jsonb, id_type text) RETURNS reward_request
LANGUAGE plpgsql AS $$
DECLARE
    cost  pg_catalog.jsonb := request -> 'cost';
    size  integer := jsonb_array_length(cost -> 'from');
    plain pg_catalog.jsonb := '{}';
BEGIN
    IF cost - '{amount,from}'::text[] <> '{}' THEN
        RAISE 'an ordered cost must have only an amount and a list of items, such as {"amount": 100, "from": ["free", "paid"]}'
            USING ERRCODE = '23514';
    ELSIF (reward_bigint(cost ->> 'amount') >= 1) IS NOT true THEN
        RAISE 'the amount of an ordered cost must be a 64-bit integer of 1 or more' USING ERRCODE = '23514';
    END IF;
    FOR place IN 0 .. greatest(size - 1, 0) LOOP
        IF size NOT BETWEEN 1 AND 32 OR jsonb_typeof(cost -> 'from' -> place) <> 'string' OR cost -> 'from' ->> place = ''
            OR plain ? (cost -> 'from' ->> place) THEN
            RAISE 'an ordered cost must name 1 to 32 different items to take it from' USING ERRCODE = '23514';
        END IF;
        plain := plain || jsonb_build_object(cost -> 'from' ->> place, 1);
    END LOOP;
    RETURN (reward_grant_claims(jsonb_set(request, '{cost}', plain), id_type))[1];
END
$$;

-- Whether a request, or one of an array of them, has an ordered cost.
CREATE OR REPLACE FUNCTION reward_has_ordered_cost(requests jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT requests @? '$[*].cost.from.type() ? (@ == "array")' $$;

-- For the functions that could not report a split.
CREATE OR REPLACE FUNCTION reward_plain_cost(INOUT cost jsonb)
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF jsonb_typeof(cost -> 'from') = 'array' THEN
        RAISE 'this function takes the amount of each item; for an ordered cost, use ledger_spend_in_order' USING ERRCODE = '23514';
    END IF;
END
$$;

-- Gives the ordered costs the claims of their splits, which it leaves in the setting reward.splits. `round` has the first claim
-- of each request, whose locks are held. The other arrays are also those of ledger_internal_grant.
CREATE OR REPLACE FUNCTION reward_split_costs(requests jsonb, id_type text,
    INOUT round reward_request[], INOUT later reward_request[], INOUT later_places integer[])
LANGUAGE plpgsql AS $$
DECLARE
    is_kept  boolean := reward_keeps_balances();
    -- The balances of these players depend on their other requests.
    repeated bigint[] := ARRAY(SELECT player_id FROM unnest(round) GROUP BY 1 HAVING count(*) > 1);
    request  pg_catalog.jsonb;
    claim    pg_catalog.record;
    first_id bigint;
    splits   pg_catalog.jsonb[];
    claims   round%TYPE;
BEGIN
    FOR place IN 1 .. cardinality(round) LOOP
        request := requests -> (place - 1);
        CONTINUE WHEN NOT reward_has_ordered_cost(request);
        claim := round[place];
        SELECT claim_id INTO first_id FROM reward_claim_of(claim.player_id, claim.event);
        IF FOUND THEN
            -- This needs no balance, so a retry also works after the move to a wallet function.
            splits[place] := reward_split_cost_again(first_id, request -> 'cost');
        ELSIF NOT is_kept THEN
            RAISE 'an ordered cost needs balances that the ledger keeps; %',
                coalesce('with the wallet function ' || reward_wallet() || ', name the amount of each item', reward_keep_remedy())
                USING ERRCODE = '55000', CONSTRAINT = 'spends';
        ELSIF claim.player_id = ANY (repeated) THEN
            -- reward_grant_group then tries each request by itself.
            RAISE 'an ordered cost shares its player with another request' USING ERRCODE = 'unique_violation';
        ELSE
            splits[place] := reward_split_cost(coalesce(claim.player_text, claim.player_id::text), request -> 'cost');
        END IF;
        claims := reward_grant_claims(jsonb_set(request, '{cost}', splits[place]), id_type);
        round[place] := claims[1];
        CONTINUE WHEN cardinality(claims) = 1;
        later := later || claims[2:];
        later_places := later_places || array_fill(place, ARRAY[cardinality(claims) - 1]);
    END LOOP;
    PERFORM set_config('reward.splits', splits::text, true);
END
$$;

-- The columns of ledger_grant_many are released, so the `balances` of an ordered cost also hold its split.
CREATE OR REPLACE FUNCTION reward_balances_with_splits(INOUT balances jsonb[])
LANGUAGE plpgsql AS $$
DECLARE
    splits pg_catalog.jsonb[] := current_setting('reward.splits');
BEGIN
    FOR place IN array_lower(splits, 1) .. array_upper(splits, 1) LOOP
        CONTINUE WHEN splits[place] IS NULL;
        balances[place] := jsonb_build_object('balances', balances[place], 'split', splits[place]);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION ledger_spend_in_order(player @ANY_OF(text, bigint, uuid)@, event text, amount bigint, from_items text[],
    items jsonb DEFAULT NULL, resource text DEFAULT NULL, token bigint DEFAULT NULL, unfenced boolean DEFAULT false,
    metadata jsonb DEFAULT NULL,
    OUT outcome text, OUT claim_id ledger_number, OUT delivery text, OUT balances jsonb, OUT split jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    path   text := current_setting('search_path');
    unused text := @ENTER_SCHEMA_OF(claim_id)@;
    result record := reward_grant_one(jsonb_build_object('player', player, 'event', event,
        'cost', jsonb_build_object('amount', amount, 'from', coalesce(from_items, '{}')), 'items', items,
        'resource', resource, 'token', token, 'unfenced', unfenced, 'metadata', metadata), path);
BEGIN
    outcome := result.outcome;
    claim_id := result.claim_id;
    delivery := result.delivery;
    balances := nullif(result.balances -> 'balances', 'null');
    split := result.balances -> 'split';
    unused := set_config('search_path', path, true);
END
$$;
