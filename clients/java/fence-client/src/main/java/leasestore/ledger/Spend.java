package leasestore.ledger;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;

/** A cost that a player pays from the wallet once per event, and the items that it buys. It is immutable: each option returns a new spend. */
public final class Spend {
    final RewardRequest request;

    private Spend(RewardRequest request) {
        this.request = request;
    }

    /** Starts a spend without a cost. The event id, such as an order's, must be the same in every retry. */
    public static Spend of(String player, String event) {
        return new Spend(RewardRequest.of(player, event, Map.of()));
    }

    /** Like {@link #of(String, String)}. */
    public static Spend of(long player, String event) {
        return of(Long.toString(player), event);
    }

    /** Like {@link #of(String, String)}. */
    public static Spend of(UUID player, String event) {
        return of(Objects.toString(player, null), event);
    }

    /** Adds a positive amount to take from the wallet. */
    public Spend cost(String name, long amount) {
        return new Spend(request.withCost(name, amount));
    }

    /** Adds several costs. */
    public Spend costs(Map<String, Long> amounts) {
        Spend spend = this;
        for (var entry : amounts.entrySet()) {
            spend = spend.cost(entry.getKey(), entry.getValue());
        }
        return spend;
    }

    /**
     * Sets one amount to take from the balances of several items, each as far as it goes, such as free gems before paid ones.
     * The ledger must {@linkplain Ledger#keepBalances keep the balances}. {@link SpendResult#split} tells what each item gave.
     *
     * @throws IllegalArgumentException if the spend already has a cost
     */
    public Spend costInOrder(long amount, String... from) {
        return costInOrder(amount, from == null ? null : Arrays.asList(from));
    }

    /** Like {@link #costInOrder(long, String...)}. */
    public Spend costInOrder(long amount, List<String> from) {
        return new Spend(request.withOrderedCost(new OrderedCost(amount, from)));
    }

    /** Adds a positive amount of an item that the cost buys. Costs and items apply together or not at all. */
    public Spend item(String name, long amount) {
        return new Spend(request.withItem(name, amount));
    }

    /** Adds several items. */
    public Spend items(Map<String, Long> amounts) {
        Spend spend = this;
        for (var entry : amounts.entrySet()) {
            spend = spend.item(entry.getKey(), entry.getValue());
        }
        return spend;
    }

    /** Adds a value that is stored with the spend. */
    public Spend metadata(String key, String value) {
        return new Spend(request.withMetadata(key, value));
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Spend that && request.equals(that.request);
    }

    @Override
    public int hashCode() {
        return request.hashCode();
    }

    @Override
    public String toString() {
        return "Spend" + request.toJson();
    }
}
