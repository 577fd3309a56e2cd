package leasestore.ledger;

import java.util.Map;
import java.util.Objects;
import java.util.UUID;

/** A reward of one or more items for a player, granted once per event. It is immutable: each option returns a new grant. */
public final class Grant {
    final RewardRequest request;

    private Grant(RewardRequest request) {
        this.request = request;
    }

    /** Starts a grant without items. The event id names the reason for the reward, and must be the same in every retry. */
    public static Grant of(String player, String event) {
        return new Grant(RewardRequest.of(player, event, null));
    }

    /** Like {@link #of(String, String)}. */
    public static Grant of(long player, String event) {
        return of(Long.toString(player), event);
    }

    /** Like {@link #of(String, String)}. */
    public static Grant of(UUID player, String event) {
        return of(Objects.toString(player, null), event);
    }

    /** Adds a positive amount of an item. Several items form a bundle, which is granted whole or not at all. */
    public Grant item(String name, long amount) {
        return new Grant(request.withItem(name, amount));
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
        return new Grant(request.withOptions(Text.checked("the source key", key), request.options().sourceOnce(), request.options().allowRandomLook()));
    }

    /** With false, lets the source key pay for several events, as a season pass does. */
    public Grant sourceOnce(boolean once) {
        return new Grant(request.withOptions(request.options().sourceKey(), once, request.options().allowRandomLook()));
    }

    /** Adds a value that is stored with the grant. */
    public Grant metadata(String key, String value) {
        return new Grant(request.withMetadata(key, value));
    }

    /** Accepts an event id that looks random. Use it only for an id that a retry repeats, such as a match's. */
    public Grant allowRandomLook() {
        return new Grant(request.withOptions(request.options().sourceKey(), request.options().sourceOnce(), true));
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Grant that && request.equals(that.request);
    }

    @Override
    public int hashCode() {
        return request.hashCode();
    }

    @Override
    public String toString() {
        return "Grant" + request.toJson();
    }
}
