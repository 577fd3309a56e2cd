SELECT ledger.ledger_keep_balances();
