package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;
import java.util.function.UnaryOperator;
import leasestore.client.Lease;

/** Connects a {@link Ledger} to a framework's transactions. Applications use {@link Ledger#create(FenceClient, DataSource)} or the Spring bean. */
public interface Transactions {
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

        /** Commits it. With {@code despiteLoss}, the framework must not refuse because a lease is lost. */
        void commit(boolean despiteLoss) throws SQLException;

        /** Rolls it back unless it was committed, and returns the connection to its pool. */
        @Override
        void close() throws SQLException;
    }

    /** A transaction that the caller began, and will end. */
    interface Joined {
        /** Returns its connection. */
        Connection connection();

        /** Warns if the framework has cached rows, which may be older than the lease. */
        default void warnOfCachedReads() {}

        /** Prevents its commit. */
        void setRollbackOnly();

        /** Runs a check before its commit. An exception rolls it back. */
        void beforeCommit(Runnable check);

        /** Runs an action after its commit or rollback. */
        void afterCompletion(Runnable action);

        /** Offers a replacement for the exception with which it fails. */
        void translateFailure(UnaryOperator<RuntimeException> translator);
    }

    /** Begins a transaction that is independent of any other. */
    Owned begin() throws SQLException;

    /** Returns whether this thread has an open transaction. */
    boolean isActive();

    /** Returns this thread's open transaction. It is called only if {@link #isActive()}. */
    Joined join();

    /** Returns the lease of this name that the framework holds for this thread. */
    default Optional<Lease> heldLease(String name) {
        return Optional.empty();
    }

    /** Gives up what this thread should not keep while it waits for a lease, such as an idle connection. */
    default void beforeWait() {}
}
