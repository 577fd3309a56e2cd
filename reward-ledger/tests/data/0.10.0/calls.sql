-- The rows that only the SQL functions can write. ../generate runs this file last.
CREATE TABLE wallet (player text, item text, balance bigint NOT NULL CHECK (balance >= 0), PRIMARY KEY (player, item));
CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
    INSERT INTO wallet VALUES (entry.player_id, entry.item, 0) ON CONFLICT DO NOTHING;
    UPDATE wallet SET balance = balance + entry.amount WHERE player = entry.player_id AND item = entry.item RETURNING balance
$$;
SELECT ledger_set_name('game');
SELECT ledger_set_wallet('credit', pending => 'credit', guarded => false);

SELECT ledger_grant(44, 'credited', '{"gold": 500, "gems": 5}', 'lock:44', 7, metadata => '{"store": "web"}');
SELECT ledger_grant(44, 'refunded', '{"gold": 30}', unfenced => true, source_key => 'receipt');
SELECT ledger_void_source_key('receipt', 'refund');
SELECT ledger_void_event(44, 'voided', 'refund');

-- The application spends 400, so the wallet rejects the reversal.
SELECT ledger_grant(45, 'owed', '{"gold": 500}', 'lock:45', 7, source_key => 'chargeback');
UPDATE wallet SET balance = balance - 400 WHERE player = '45';
SELECT ledger_void_source_key('chargeback', 'refund');

-- Checkouts that are recorded, pending, and charged but not recorded.
CREATE FUNCTION pg_temp.checkout(order_id text, result jsonb) RETURNS text LANGUAGE sql AS $$
    SELECT reported.outcome
    FROM jsonb_build_object('intent', 'pay', 'order_id', order_id, 'gateway', 'stripe', 'key_lifetime_ms', 86400000,
            'currency', 'EUR-cent', 'amount', 1999, 'data', 'visa') request,
        ledger_payment_step('lock:order', 7, request) started,
        ledger_payment_step('lock:order', 7, request || result
            || jsonb_build_object('after', 'charge', 'attempt_id', started.payment ->> 'attempt_id')) reported
$$;
SELECT pg_temp.checkout('order-4', '{"result": "approved", "reference": "pi_4", "charged_amount": 1999}');
SELECT pg_temp.checkout('order-5', '{"result": "pending", "reference": "pi_5"}');
SELECT pg_temp.checkout('order-6', '{"result": "approved", "reference": "pi_6", "charged_amount": 1999, "record_failed": true}');

SELECT ledger_set_wallet('credit', spends => true);
SELECT ledger_grant(46, 'pack', '{"gold": 500}', 'lock:46', 7);
SELECT ledger_spend(46, 'shop:1', '{"gold": 100}', '{"sword": 1}', 'lock:46', 7);
SELECT ledger_spend(46, 'shop:2', '{"gold": 30}', '{"shield": 1}', unfenced => true);
SELECT ledger_void_event(46, 'shop:2', 'bought by mistake');

INSERT INTO wallet VALUES ('47', 'gold', 70);
SELECT ledger_record_paid(47, 'opening-balance:gold', '{"gold": 70}');
SELECT ledger_guard_balance('wallet', 'balance');

-- A partial refund through a wallet function.
SELECT ledger_grant(48, 'purchase', '{"gold": 500}', 'lock:48', 7, source_key => 'in-part');
SELECT ledger_refund_part('in-part', 300, 1000, 'refund');
