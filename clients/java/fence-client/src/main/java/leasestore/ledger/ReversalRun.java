package leasestore.ledger;

import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;

/** One refund outside a transaction. Each try waits briefly, so that blocked calls do not fill the pool. */
final class ReversalRun {
    private static final Duration FIRST_WAIT = Duration.ofMillis(10);
    private static final Duration LATER_WAIT = Duration.ofMillis(100);

    private final Database database;
    private final Lanes lanes;
    private final Reversal<?> call;

    ReversalRun(Database database, Lanes lanes, Reversal<?> call) {
        this.database = database;
        this.lanes = lanes;
        this.call = call;
    }

    Refund run() {
        try {
            Optional<Refund> result = send(FIRST_WAIT);
            long deadline = System.nanoTime() + database.maxBlocked().toNanos();
            while (result.isEmpty()) {
                Thread.sleep(Lanes.RETRY_PAUSE_MS);
                result = lanes.retryAlone(call, deadline, () -> send(LATER_WAIT));
            }
            return result.get();
        } catch (InterruptedException error) {
            throw Lanes.interrupted(call, error);
        }
    }

    /** Returns nothing if it was blocked. */
    private Optional<Refund> send(Duration wait) {
        try (var connection = new Autocommit(database)) {
            return Optional.of(call.run(connection, wait));
        } catch (SQLException error) {
            if (SqlErrors.isBlocked(error)) {
                return Optional.empty();
            }
            throw Autocommit.translate(database, error);
        }
    }
}
