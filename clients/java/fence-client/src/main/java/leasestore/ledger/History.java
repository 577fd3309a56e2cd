package leasestore.ledger;

import java.util.Objects;
import java.util.UUID;

/** Selects a page of a player's entries, for {@link Ledger#history}. It is immutable: each option returns a new object. */
public final class History {
    private static final int DEFAULT_LIMIT = 100;
    private static final int MAX_LIMIT = 500;

    private final String player;
    private final long before;
    private final int limit;

    private History(String player, long before, int limit) {
        this.player = player;
        this.before = before;
        this.limit = limit;
    }

    /** Selects the player's newest 100 entries. */
    public static History of(String player) {
        return new History(Text.checked("the player id", player), Long.MAX_VALUE, DEFAULT_LIMIT);
    }

    /** Like {@link #of(String)}. */
    public static History of(long player) {
        return of(Long.toString(player));
    }

    /** Like {@link #of(String)}. */
    public static History of(UUID player) {
        return of(Objects.toString(player, null));
    }

    /** Selects the entries that are older than this one, which is usually {@link HistoryPage#next}. Null starts at the newest. */
    public History before(Long id) {
        if (id != null && id < 0) {
            throw new IllegalArgumentException("an entry's id is not negative, but this one is " + id);
        }
        return new History(player, Objects.requireNonNullElse(id, Long.MAX_VALUE), limit);
    }

    /** Sets the size of the page, from 1 to 500. */
    public History limit(int entries) {
        if (entries < 1 || entries > MAX_LIMIT) {
            throw new IllegalArgumentException("the limit must be from 1 to " + MAX_LIMIT + ", not " + entries);
        }
        return new History(player, before, entries);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof History that && player.equals(that.player) && before == that.before && limit == that.limit;
    }

    @Override
    public int hashCode() {
        return Objects.hash(player, before, limit);
    }

    @Override
    public String toString() {
        String entries = limit == 1 ? "1 entry" : limit + " entries";
        return "up to " + entries + " of player " + player + (before == Long.MAX_VALUE ? "" : " before " + before);
    }

    <E extends Exception> HistoryPage read(Call.Runner<E> runner) throws E {
        return JsonCalls.history(runner, player, before, limit);
    }
}
