package leasestore.ledger;

import java.util.Collections;
import java.util.Map;
import java.util.TreeMap;

/** The queries for the balances that the ledger keeps itself. */
final class KeptBalances {
    private KeptBalances() {}

    static <E extends Exception> Map<String, Long> read(Call.Runner<E> runner, String player) throws E {
        var call = new Call<>("item, balance", "ledger_kept_balances(?::text)",
            row -> Map.entry(row.getString(1), row.getLong(2)), Text.checked("the player id", player));
        var balances = new TreeMap<String, Long>();
        runner.run(call).forEach(entry -> balances.put(entry.getKey(), entry.getValue()));
        return Collections.unmodifiableMap(balances);
    }
}
