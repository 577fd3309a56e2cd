package leasestore.ledger;

import java.time.Duration;

/** Checks and converts the arguments of public calls. It depends on nothing else in this package. */
final class Arguments {
    private Arguments() {}

    static String playerLease(String player) {
        if (player == null) {
            throw new IllegalArgumentException("the player id is null");
        }
        return "lock:player-" + player;
    }

    static Duration notNegative(String what, Duration duration) {
        if (duration == null || duration.isNegative()) {
            throw new IllegalArgumentException(what + " must not be null or negative, but is " + duration);
        }
        return duration;
    }

    static Duration timeout(String name, Duration value) {
        if (value == null || value.compareTo(Duration.ofMillis(100)) < 0 || value.compareTo(Duration.ofDays(1)) > 0) {
            throw new IllegalArgumentException(name + " must be between 100 ms and one day, but is " + value);
        }
        return value;
    }
}
