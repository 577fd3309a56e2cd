package leasestore.ledger;

import java.util.Map;
import java.util.TreeMap;
import leasestore.client.Lease;

/** The contents of a {@link Grant} or a {@link Spend}. The cost is null in a grant. A spend with an ordered cost has no other. */
record RewardRequest(String player, String event, Map<String, String> cost, OrderedCost ordered, Map<String, String> items,
                     Map<String, String> metadata, GrantOptions options) {
    /** Each is null unless it was set. */
    record GrantOptions(String sourceKey, Boolean sourceOnce, Boolean allowRandomLook) {}

    RewardRequest {
        if (ordered != null && !cost.isEmpty()) {
            throw new IllegalArgumentException("a spend takes either cost or costInOrder, but not both");
        }
    }

    static RewardRequest of(String player, String event, Map<String, String> cost) {
        return new RewardRequest(Text.checked("the player id", player), Text.checked("the event id", event), cost, null, Map.of(), Map.of(),
            new GrantOptions(null, null, null));
    }

    RewardRequest withCost(String name, long amount) {
        return new RewardRequest(player, event, add(cost, "the cost", name, Long.toString(amount)), ordered, items, metadata, options);
    }

    RewardRequest withOrderedCost(OrderedCost added) {
        if (ordered != null) {
            throw new IllegalArgumentException("the spend already has a cost in order");
        }
        return new RewardRequest(player, event, cost, added, items, metadata, options);
    }

    RewardRequest withItem(String name, long amount) {
        return new RewardRequest(player, event, cost, ordered, add(items, "the item", name, Long.toString(amount)), metadata, options);
    }

    RewardRequest withMetadata(String key, String value) {
        Map<String, String> added = add(metadata, "the metadata key", key, Text.checked("the metadata value", value));
        return new RewardRequest(player, event, cost, ordered, items, added, options);
    }

    RewardRequest withOptions(String sourceKey, Boolean sourceOnce, Boolean allowRandomLook) {
        return new RewardRequest(player, event, cost, ordered, items, metadata, new GrantOptions(sourceKey, sourceOnce, allowRandomLook));
    }

    boolean isSpend() {
        return cost != null;
    }

    String operation() {
        return isSpend() ? "spend" : "grant";
    }

    /** The fields that the caller has set, as ledger_grant_many names them. */
    JsonObject toJson() {
        return new JsonObject().put("player", player).put("event", event)
            .put("cost", isSpend() ? costJson() : null)
            .put("items", isSpend() && items.isEmpty() ? null : JsonObject.of(items))
            .put("metadata", metadata.isEmpty() ? null : JsonObject.of(metadata))
            .put("source_key", options.sourceKey)
            .put("source_once", options.sourceOnce)
            .put("allow_random_look", options.allowRandomLook);
    }

    /** Returns the name of the lease under which the request is recorded. */
    String resource(Lease lease) {
        String own = Arguments.playerLease(player);
        return own.equals(lease.name()) || lease.names().contains(own) ? own : lease.name();
    }

    /** Names the call in error messages. */
    @Override
    public String toString() {
        return isSpend() ? "the spend " + event + " of player " + player : "the grant of " + event + " to player " + player;
    }

    private JsonObject costJson() {
        return ordered == null ? JsonObject.of(cost) : ordered.toJson();
    }

    private Map<String, String> add(Map<String, String> map, String what, String key, String value) {
        var added = new TreeMap<>(map);
        if (added.put(Text.checked(what, key), value) != null) {
            throw new IllegalArgumentException("the " + operation() + " already has " + what + " " + key);
        }
        return added;
    }
}
