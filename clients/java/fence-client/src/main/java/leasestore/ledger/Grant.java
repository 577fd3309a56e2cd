package leasestore.ledger;

import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.UUID;
import leasestore.client.Lease;

/** A reward of one or more items for a player, granted once per event. It is immutable: each option returns a new grant. */
public final class Grant {
    private record Source(String key, Boolean once) {}

    final String player;
    private final String event;
    private final Map<String, String> items;
    private final Source source;
    private final Map<String, String> metadata;
    private final boolean allowRandomLook;

    private Grant(String player, String event, Map<String, String> items, Source source, Map<String, String> metadata, boolean allowRandomLook) {
        this.player = player;
        this.event = event;
        this.items = items;
        this.source = source;
        this.metadata = metadata;
        this.allowRandomLook = allowRandomLook;
    }

    /** Starts a grant without items. The event id names the reason for the reward, and must be the same in every retry. */
    public static Grant of(String player, String event) {
        return new Grant(Text.checked("the player id", player), Text.checked("the event id", event), Map.of(), new Source(null, null), Map.of(), false);
    }

    /** Like {@link #of(String, String)}. */
    public static Grant of(long player, String event) {
        return of(Long.toString(player), event);
    }

    /** Like {@link #of(String, String)}. */
    public static Grant of(UUID player, String event) {
        return of(Objects.toString(player, null), event);
    }

    /** Adds an item. Several items form a bundle, which is granted whole or not at all. */
    public Grant item(String name, long amount) {
        return new Grant(player, event, with(items, "the item", name, Long.toString(amount)), source, metadata, allowRandomLook);
    }

    /** Adds several items. */
    public Grant items(Map<String, Long> amounts) {
        Grant grant = this;
        for (var entry : amounts.entrySet()) {
            grant = grant.item(entry.getKey(), entry.getValue());
        }
        return grant;
    }

    /** Sets the id of the purchase that pays for this event and no other. A refund voids it. */
    public Grant sourceKey(String key) {
        return new Grant(player, event, items, new Source(Text.checked("the source key", key), source.once()), metadata, allowRandomLook);
    }

    /** With false, lets the source key pay for several events, as a season pass does. */
    public Grant sourceOnce(boolean once) {
        return new Grant(player, event, items, new Source(source.key(), once), metadata, allowRandomLook);
    }

    /** Adds a value that is stored with the grant. */
    public Grant metadata(String key, String value) {
        return new Grant(player, event, items, source, with(metadata, "the metadata key", key, Text.checked("the metadata value", value)), allowRandomLook);
    }

    /** Accepts an event id that looks random. Use it only for an id that a retry repeats, such as a match's. */
    public Grant allowRandomLook() {
        return new Grant(player, event, items, source, metadata, true);
    }

    @Override
    public String toString() {
        return "the grant of " + event + " to player " + player;
    }

    /** A request of ledger_grant_many. Without a lease, it is unfenced. */
    String toJson(Lease lease, long blockedMs) {
        var request = new JsonObject().put("player", player).put("event", event).put("items", JsonObject.of(items));
        if (lease == null) {
            request.put("unfenced", true);
        } else {
            String resource = resource(lease);
            request.put("resource", resource).put("token", lease.token(resource));
        }
        return request
            .put("source_key", source.key())
            .put("source_once", source.once())
            .put("metadata", metadataJson())
            .put("allow_random_look", allowRandomLook ? true : null)
            .put("blocked_ms", blockedMs > 0 ? blockedMs : null)
            .toString();
    }

    /** The arguments of ledger_grant. */
    Object[] toArguments(Lease lease) {
        String resource = lease == null ? null : resource(lease);
        Long token = lease == null ? null : lease.token(resource);
        return new Object[] {player, event, JsonObject.of(items).toString(), resource, token, lease == null,
            source.key(), source.once(), Objects.toString(metadataJson(), null), allowRandomLook};
    }

    private JsonObject metadataJson() {
        return metadata.isEmpty() ? null : JsonObject.of(metadata);
    }

    private String resource(Lease lease) {
        String own = Ledger.playerLease(player);
        return own.equals(lease.name()) || lease.names().contains(own) ? own : lease.name();
    }

    private static Map<String, String> with(Map<String, String> map, String what, String key, String value) {
        var added = new TreeMap<>(map);
        if (added.put(Text.checked(what, key), value) != null) {
            throw new IllegalArgumentException("the grant already has " + what + " " + key);
        }
        return added;
    }
}
