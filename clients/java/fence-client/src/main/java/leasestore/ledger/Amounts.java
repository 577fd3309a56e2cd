package leasestore.ledger;

import java.util.AbstractMap;
import java.util.Map;
import java.util.Set;

/**
 * A result's map of amounts, which also carries its cost and its debt. Those cannot be components of the released
 * records, because a record pattern lists every component.
 */
final class Amounts extends AbstractMap<String, Long> {
    private final Map<String, Long> amounts;
    private final Map<String, Long> cost;
    private final Map<String, Long> owed;

    private Amounts(Map<String, Long> amounts, Map<String, Long> cost, Map<String, Long> owed) {
        this.amounts = amounts;
        this.cost = cost;
        this.owed = owed;
    }

    static Map<String, Long> of(Map<String, Long> amounts, Map<String, Long> cost, Map<String, Long> owed) {
        return cost.isEmpty() && owed.isEmpty() ? amounts : new Amounts(amounts, cost, owed);
    }

    static Map<String, Long> costOf(Map<String, Long> map) {
        return map instanceof Amounts carrier ? carrier.cost : Map.of();
    }

    static Map<String, Long> owedOf(Map<String, Long> map) {
        return map instanceof Amounts carrier ? carrier.owed : Map.of();
    }

    @Override
    public Set<Entry<String, Long>> entrySet() {
        return amounts.entrySet();
    }
}
