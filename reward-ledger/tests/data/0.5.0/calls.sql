-- The rows that only the SQL functions can write. ../generate runs this file last.
\ir ../0.4.0/calls.sql

SELECT ledger_set_wallet('credit', spends => true);
SELECT ledger_grant(46, 'pack', '{"gold": 500}', 'lock:46', 7);
SELECT ledger_spend(46, 'shop:1', '{"gold": 100}', '{"sword": 1}', 'lock:46', 7);
SELECT ledger_spend(46, 'shop:2', '{"gold": 30}', '{"shield": 1}', unfenced => true);
SELECT ledger_void_event(46, 'shop:2', 'bought by mistake');

INSERT INTO wallet VALUES ('47', 'gold', 70);
SELECT ledger_record_paid(47, 'opening-balance:gold', '{"gold": 70}');
SELECT ledger_guard_balance('wallet', 'balance');
