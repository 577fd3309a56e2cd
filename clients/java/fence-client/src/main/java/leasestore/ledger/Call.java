package leasestore.ledger;

import leasestore.ledger.LedgerTransaction.RowMapper;

/** A query of one of the ledger's functions, which is named without its schema. */
record Call<T>(String columns, String function, RowMapper<T> mapper, Object... arguments) {
    String sql(Schema schema) {
        return "SELECT " + columns + " FROM " + schema.quoted() + "." + function;
    }
}
