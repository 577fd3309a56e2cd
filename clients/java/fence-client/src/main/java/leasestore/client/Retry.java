package leasestore.client;

import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/** The attempts of one operation: when to try again, when to stop, and whether any of them may have been applied. */
final class Retry {
    private static final long FIRST_PAUSE = 50 * Clock.MILLISECOND;
    private static final long LONGEST_PAUSE = 400 * Clock.MILLISECOND;

    private final LongSupplier clock;
    private final String operation;
    private long until;
    private long pause = FIRST_PAUSE;
    private boolean inDoubt;

    Retry(Clock clock, String operation, long budget) {
        this(clock::now, operation, budget);
    }

    Retry(LongSupplier clock, String operation, long budget) {
        this.clock = clock;
        this.operation = operation;
        until = clock.getAsLong() + budget;
    }

    boolean inDoubt() {
        return inDoubt;
    }

    long deadline() {
        return until;
    }

    /** Excludes a time from the budget. */
    void postpone(long time) {
        until += time;
    }

    /** An interrupted attempt may have been sent. */
    void interrupted() {
        inDoubt = true;
    }

    /** Allows attempts for at least {@code budget} from now. */
    void extend(long budget) {
        until = Math.max(until, clock.getAsLong() + budget);
        pause = FIRST_PAUSE;
    }

    /** Pauses before the next attempt, or throws the operation's result if there will be none. */
    void failed(CallFailure failure) throws InterruptedException {
        // In a paused or starved process, one attempt can use up the budget. Another one usually settles its outcome.
        boolean isFirstDoubt = !inDoubt && failure.mayHaveApplied();
        inDoubt |= failure.mayHaveApplied();
        long left = until - clock.getAsLong();
        if (failure.isFinal() || (left <= 0 && !isFirstDoubt)) {
            throw result(failure);
        }
        TimeUnit.NANOSECONDS.sleep(Math.min(left, ThreadLocalRandom.current().nextLong(pause)));
        pause = Math.min(2 * pause, LONGEST_PAUSE);
    }

    LeaseException result(CallFailure failure) {
        if (inDoubt) {
            return new UnknownOutcomeException("the attempt to " + operation + " has an unknown outcome: " + failure.getMessage(), failure);
        }
        String message = "cannot " + operation + ": " + failure.getMessage();
        return failure.isRefusal() ? new LeaseException(message, failure) : new StoreUnavailableException(message, failure);
    }
}
