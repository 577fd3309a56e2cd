-- The rows that only the SQL functions can write. ../generate runs this file last.
SELECT ledger_take_over('lock:44', 7);
SELECT ledger_claim_items('lock:44', 7, 44, 'credited', '{"gold": 500, "gems": 5}', credited => true);
SELECT ledger_claim_items('lock:44', 7, 44, 'refunded', '{"gold": 30}', credited => true, source_key => 'receipt', source_once => true);
SELECT ledger_void_source('receipt', 'refund', credited => true);
SELECT ledger_void(44, 'voided', 'refund');
SELECT ledger_mark_credited(ARRAY[claim_id::bigint]) FROM ledger_claim('lock:44', 7, 44, 'marked', 'gold', 7, '44/marked');
SELECT ledger_take_deliveries(1);
SELECT ledger_claim_items('lock:44', 7, 44, 'pending', '{"gold": 9}');
SELECT attempt_id FROM ledger_payment_start('lock:order', 7, 'order-4', 'EUR-cent', 1999) \gset
SELECT ledger_payment_report('lock:order', 7, :'attempt_id', 'approved', 'charge-4');
SELECT ledger_payment_start('lock:order', 7, 'order-5', 'EUR-cent', 1999);
