package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import javax.sql.DataSource;
import leasestore.client.Lease;
import leasestore.client.UnknownOutcomeException;

/** Connects a {@link Ledger} to a framework's transactions. Applications use {@link Ledger#create(FenceClient, DataSource)} or the Spring bean. */
public interface Transactions {
    /** The ledger's part in a commit. The methods run on the transaction's thread, if possible before the pool gets its connection back. */
    interface CommitWatch {
        /** Runs after the application's last statement. An exception prevents the commit. */
        void beforeSend();

        /**
         * Runs after the driver has reported a success.
         *
         * @throws UnknownOutcomeException if a failover can still lose the transaction
         */
        void afterSuccess();

        /** Runs after any other end. It returns the exception to report if a commit that was sent may have taken effect. */
        Optional<UnknownOutcomeException> afterFailure();
    }

    /** A transaction that the ledger began. */
    interface Owned extends AutoCloseable {
        /** Returns its connection, with autocommit off. */
        Connection connection() throws SQLException;

        /** Sends the writes that the framework has buffered. */
        default void flush() {}

        /** Returns whether the framework would turn a commit into a rollback. */
        default boolean isRollbackOnly() {
            return false;
        }

        /** Runs an action that restores the connection, after the commit or rollback and before the pool gets it back. By default, it runs at once. */
        default void restoreAtEnd(Runnable action) {
            action.run();
        }

        /** Commits it. With {@code despiteLoss}, the framework must not refuse because a lease is lost. */
        void commit(boolean despiteLoss) throws SQLException;

        /** Like {@link #commit(boolean)}, and calls the watch. */
        default void commit(boolean despiteLoss, CommitWatch watch) throws SQLException {
            watch.beforeSend();
            try {
                commit(despiteLoss);
            } catch (SQLException | RuntimeException error) {
                watch.afterFailure();
                throw error;
            }
            watch.afterSuccess();
        }

        /** Rolls it back unless it was committed, and returns the connection to its pool. */
        @Override
        void close() throws SQLException;
    }

    /** A transaction that the caller began, and will end. */
    interface Joined {
        /** Returns its connection. */
        Connection connection();

        /** Prevents its commit. */
        void setRollbackOnly();

        /** Calls the watch at its end. An unknown outcome must reach the caller that commits, and the application's callbacks. */
        void watchCommit(CommitWatch watch);

        /** Runs an action after its commit or rollback. */
        void afterCompletion(Runnable action);

        /** Runs an action at its end, before the application's callbacks that follow a commit or rollback. The action may run twice. */
        void onEnd(Runnable action);

        /** Offers a replacement for the exception with which it fails. */
        void translateFailure(UnaryOperator<RuntimeException> translator);
    }

    /** The code that has called for work under a lease. It may have read data before that lease. */
    interface Caller {
        /**
         * Runs just before the work, and throws {@link IllegalStateException} to refuse it.
         *
         * @param held null if the application has acquired the lease itself
         */
        Check enter(Lease lease, HeldLease held);

        /** Like {@link #enter}, when the work is the rest of the caller's transaction. */
        default void enterUntilCommit(Lease lease, HeldLease held) {}
    }

    /** Keeps work from saving what its caller has read. */
    interface Check extends AutoCloseable {
        /** Runs just after the work, and can refuse it too. */
        @Override
        void close();
    }

    /**
     * Begins a transaction that is independent of any other. If possible, it passes a pooled connection to {@code inspect} before the
     * application's callbacks use it. The ledger can then find work that the connection's last user left open.
     */
    Owned begin(Consumer<Connection> inspect) throws SQLException;

    /**
     * Like {@link #begin}, for a single call that runs none of the application's work. The thread's cached rows can stay. With
     * {@code mayConnectFirst}, the application's code cannot affect the choice of a connection, so that can be taken and inspected before it.
     */
    default Owned beginForCall(Consumer<Connection> inspect, boolean mayConnectFirst) throws SQLException {
        return begin(inspect);
    }

    /** Returns a class of the application that runs at the start of each transaction, where it can select a tenant. */
    default Optional<Class<?>> preparer() {
        return Optional.empty();
    }

    /** Returns whether this thread has an open transaction. */
    boolean isActive();

    /** Returns this thread's open transaction. It is called only if {@link #isActive()}. */
    Joined join();

    /** Notes what this thread has open, before a call takes its lease and begins a transaction. */
    default Caller caller(boolean allowsEarlierReads) {
        return (lease, held) -> () -> {};
    }

    /** Runs a checkout's call. A refusal in its callbacks could follow the charge. */
    default <T> T runCheckout(Supplier<T> call) {
        return call.get();
    }

    /** Returns whether this thread's innermost transaction is one of the application's on this database, and may write. */
    default boolean acceptsDefaultFence() {
        return false;
    }

    /** Gives up what this thread should not keep while it waits for a lease, such as an idle connection. */
    default void beforeWait() {}

    /** Like {@link #beforeWait()}, before a read, grant, spend, void or partial refund outside a transaction. */
    default void beforeAutocommit() {
        beforeWait();
    }

    /** Runs the application's call to its gateway, during which the framework should not keep a connection for the thread. */
    default <T> T callGateway(Callable<T> call) throws Exception {
        return call.call();
    }

    /** Returns the source of connections for calls outside a transaction. */
    default DataSource dataSource() {
        throw new UnsupportedOperationException(getClass().getName() + " must implement dataSource() for calls outside a transaction");
    }

    /** Returns a connection that this thread holds outside a transaction. The ledger uses it instead of waiting for a second one. */
    default Optional<Connection> idleConnection() throws SQLException {
        return Optional.empty();
    }

    /**
     * Returns whether the framework lets another thread run this thread's statement. It must not if its choice of a connection
     * depends on the thread. The ledger also requires a plain pool, or {@link Ledger#shareStatements}.
     */
    default boolean canShareStatements() {
        return false;
    }

    /** Returns the time until this thread's transaction times out, if it has a timeout. It may throw once that has passed. */
    default Optional<Duration> timeLeft() {
        return Optional.empty();
    }

    /** Sends the writes that the framework has buffered in this thread's transaction, because the wallet function may need them. */
    default void beforeWallet() {}

    /** Returns whether the framework saves whole rows that it read earlier, which can overwrite a balance that has no guard. */
    default boolean savesWholeRows() {
        return false;
    }

    /** Notes that this thread's transaction has written ledger entries, and so must not commit after an exception. */
    default void wroteEntries() {}
}
