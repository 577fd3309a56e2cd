package leasestore.ledger;

import java.util.List;
import leasestore.ledger.LedgerTransaction.RowMapper;

/** A query of one of the ledger's functions, which is named without its schema. It is the first name that starts with {@code ledger_}. */
record Call<T>(String columns, String function, RowMapper<T> mapper, Object... arguments) {
    /** Runs calls on one connection. */
    interface Runner<E extends Exception> {
        <T> List<T> run(Call<T> call) throws E;
    }

    String sql(Schema schema) {
        int name = function.indexOf("ledger_");
        return "SELECT " + columns + " FROM " + function.substring(0, name) + schema.quoted() + "." + function.substring(name);
    }
}
