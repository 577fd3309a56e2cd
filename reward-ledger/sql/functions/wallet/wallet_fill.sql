-- Moves balances that a ledger has kept into the application's wallet.
--
-- The export of such a ledger has the setting `balances`, and so has a ledger that stops keeping them. While it is stored,
-- wallet_proofs.sql checks each new entry. The transaction that fills the wallet deletes it. Imports by version 0.5.0 did not
-- store it.

-- Passes a whole balance to the wallet function. The result proves that the wallet had none, even if the caller's query of
-- the balances is wrong. The entry has the id of the item's last claim, in case the function requires unique ids.
CREATE OR REPLACE FUNCTION reward_fill_balance(wallet text, player text, item text, balance bigint, path text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    key     bigint := (reward_player(player, reward_widened_id_type())).key;
    last_id bigint;
    result  pg_catalog.record;
BEGIN
    IF wallet IS NULL THEN
        RAISE 'no wallet function is registered; call ledger_set_wallet first' USING ERRCODE = '55000', CONSTRAINT = 'wallet_function';
    END IF;
    -- The grouping keeps the planner from scanning all claims in the order of their ids.
    SELECT max(c.claim_id) INTO last_id FROM reward_claim c
    WHERE c.player_id = key AND reward_item_name(c.item) = reward_fill_balance.item GROUP BY c.player_id;
    result := reward_wallet_apply(wallet, ARRAY[ROW(last_id, player, 'imported-balance:' || item, item, balance)::ledger_entry],
        ARRAY[CASE WHEN balance > 0 THEN 'grant' ELSE 'reversal' END], path, NULL);
    IF result.error_code IS NOT NULL THEN
        RAISE 'nothing was filled: player % has % of %, and %', player, balance, to_json(item), result.error_message
            USING ERRCODE = result.error_code, CONSTRAINT = result.error_constraint;
    ELSIF result.balances[1] NOT IN (balance, greatest(balance, 0)) THEN
        RAISE 'nothing was filled: player % has % of %, but the wallet function returned %; check that the query lists every balance',
            player, balance, to_json(item), result.balances[1] USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
END
$$;

-- The players whose claims have several spellings, in canonical form. `chosen` is the only one that the wallet has rows for.
-- `other` is one that is not canonical. The planner cannot estimate either side of the join.
CREATE OR REPLACE FUNCTION reward_respelled_players(balances text, path text) RETURNS TABLE (player text, chosen text, other text)
LANGUAGE sql STABLE SET enable_seqscan = on SET enable_nestloop = off AS $$
    WITH respelled AS (
        SELECT reward_balance_player(id) COLLATE "C" AS player, array_agg(id ORDER BY id) AS spellings
        FROM (SELECT DISTINCT coalesce(player_text, player_id::text) FROM reward_claim) claimed (id) GROUP BY 1 HAVING count(*) > 1
    ), known AS (
        SELECT reward_balance_player(id) AS player, min(id) AS id
        FROM (SELECT DISTINCT w.player COLLATE "C" FROM reward_wallet_rows(balances, path) w) listed (id) GROUP BY 1 HAVING count(*) = 1
    )
    SELECT player, known.id, (array_remove(spellings, player))[1] FROM respelled LEFT JOIN known USING (player)
$$;

-- Fails if the wallet has stored one of these spellings as it was given, instead of its canonical form. The ledger would then
-- have chosen which of the player's spellings has the balance.
CREATE OR REPLACE FUNCTION reward_check_spellings_merged(undecided text[], balances text, path text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    players pg_catalog.text[] := ARRAY(
        SELECT reward_balance_player(id) FROM unnest(undecided) id
        INTERSECT
        SELECT reward_balance_player(w.player) FROM reward_wallet_rows(balances, path) w
        WHERE w.balance <> 0 AND w.player <> reward_balance_player(w.player) ORDER BY 1);
BEGIN
    IF players <> '{}' THEN
        RAISE 'nothing was filled: the wallet tells spellings of a player apart, and some players have several (% in all): %; make the '
            'wallet function store one spelling, or add a row with the balance 0 under the right one', cardinality(players), (
                SELECT string_agg(array_to_string(reward_player_spellings((reward_player(id, 'auto')).key), ' or '), ', ')
                FROM unnest(players[:20]) id)
            USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
END
$$;

-- Fills the balances that are zero or missing, and fails if any difference remains other than a debt that stopped at zero.
-- The wallet function's plans are made while its table is empty, so they are forced to use indexes.
CREATE OR REPLACE FUNCTION reward_fill_wallet(balances text, path text) RETURNS bigint
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    wallet      pg_catalog.text := reward_wallet();
    wallet_path pg_catalog.text := reward_wallet_path(wallet, path);
    filled      bigint := 0;
    gap         pg_catalog.record;
    undecided   pg_catalog.text[];
BEGIN
    FOR gap IN
        SELECT coalesce(r.chosen, r.other, f.player) AS player, f.item, f.ledger, r.player IS NOT NULL AND r.chosen IS NULL AS is_undecided
        FROM reward_wallet_findings(balances, path) f
            LEFT JOIN reward_respelled_players(balances, wallet_path) r ON r.player = reward_balance_player(f.player)
        WHERE f.wallet_rows = 0
    LOOP
        PERFORM reward_fill_balance(wallet, gap.player, gap.item, gap.ledger::bigint, wallet_path);
        filled := filled + 1;
        IF gap.is_undecided THEN
            undecided := undecided || gap.player;
        END IF;
    END LOOP;
    IF undecided IS NOT NULL THEN
        PERFORM reward_check_spellings_merged(undecided, balances, wallet_path);
    END IF;
    SELECT * INTO gap FROM reward_wallet_findings(balances, path) f WHERE f.wallet_rows > 0 OR f.ledger > 0 LIMIT 1;
    IF FOUND THEN
        RAISE 'nothing was filled: player % has % of %, but the wallet shows % in % %; correct the wallet or its query',
            gap.player, gap.ledger, to_json(gap.item), gap.wallet, gap.wallet_rows, CASE gap.wallet_rows WHEN 1 THEN 'row' ELSE 'rows' END
            USING ERRCODE = '55000', CONSTRAINT = 'balances';
    END IF;
    RETURN filled;
END
$$;

-- Copies kept balances into the wallet, if the ledger awaits a fill. `balances` is as in ledger_audit_wallet, or null to accept
-- the wallet unchecked. `filled` counts the entries passed to the wallet function. A failed call changes nothing.
--
-- The entry that the wallet function receives has an event id such as imported-balance:gold, and the `id` of the player's last
-- claim of that item. It is not added to the history. Its kind is grant, or reversal if the balance is negative.
--
-- The wallet function may stop such a negative balance at zero. If you have declared that, the wallet audit reports it as a
-- forgiven debt. It reports a difference instead if the player's debt was once larger than at the fill.
--
-- A player's claims can have several spellings of the id, such as a UUID in upper and in lower case. The balance then goes to
-- the spelling that your table has a row for. If it has none, the call fails and names the player, so that you can add a row
-- with the balance 0. That is not needed if the wallet stores every spelling in canonical form, as a uuid column does.
--
-- Before the fill, the ledger accepts an entry if the wallet function's result proves that the balance is there. A player's
-- first entry for an item would pass this check even in an empty table. In that case, the ledger also passes the function a
-- trial grant for another balance, and rolls it back. The call fails if that result differs from the ledger. If the function
-- rejects the trial, the ledger tries the next balance, and the call fails once up to 16 have all been rejected. Calls that
-- bypass the wallet function, such as ledger_record_paid, fail too, except ledger_mark_credited.
CREATE OR REPLACE FUNCTION ledger_fill_wallet(balances text, OUT filled ledger_number)
LANGUAGE plpgsql AS $$
DECLARE
    path    text := current_setting('search_path');
    unused  text := @ENTER_SCHEMA_OF(filled)@;
    limited boolean := reward_limit_lock_waits();
BEGIN
    filled := 0;
    -- A program may call this at every start, which must not stall the other writers.
    IF EXISTS (SELECT FROM reward_setting WHERE name = 'balances') THEN
        PERFORM reward_lock_settings(), reward_begin(true);
        PERFORM reward_check_import();
        DELETE FROM reward_setting WHERE name = 'balances';
        unused := set_config('reward.awaits_fill', '', true);
        IF FOUND AND balances IS NOT NULL THEN
            filled := reward_fill_wallet(balances, path);
        END IF;
    END IF;
    unused := reward_lift_lock_limit(limited);
    unused := set_config('search_path', path, true);
END
$$;
