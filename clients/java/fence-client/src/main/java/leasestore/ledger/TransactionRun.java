package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.function.Supplier;
import leasestore.client.Lease;
import leasestore.client.LeaseLostException;
import leasestore.client.UnknownOutcomeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Takes one transaction to its end, and decides what a failure means. */
final class TransactionRun {
    private static final Logger LOG = LoggerFactory.getLogger(TransactionRun.class);

    private final Database database;
    /** Null unless this begins a player's transaction. */
    private TimeLimit timeLimit;
    /** Null in a transaction without a lease, and while its lease is pending. */
    private Lease lease;
    /** Null until the transaction is joined, or its work has ended. */
    private Commit commit;
    private boolean isSingleCall;
    private Exception closeFailure;

    TransactionRun(Database database, Lease lease) {
        this.database = database;
        this.lease = lease;
    }

    /** Runs the work in a new transaction. With allowStale, the work must check the token itself. */
    <T, E extends Exception> T inNew(boolean allowStale, LedgerWork<T, E> work) throws E {
        return runOwned(this::begin, new LockWait(database, tx -> tx.takeOver(allowStale)), allowStale, work);
    }

    /** Runs the work in a new transaction, under a lease that is yet to be acquired. */
    <T, E extends Exception> T inNew(PendingLease<ThreadLeases.Use> pending, LedgerWork<T, E> work) throws E {
        return runOwned(() -> begin(pending), new LockWait(database, tx -> tx.takeOver(false)), false, work);
    }

    /** The same with the player locked, and within the time limit. */
    <T, E extends Exception> T inNewForPlayer(PendingLease<ThreadLeases.Use> pending, String player, LedgerWork<T, E> work) throws E {
        timeLimit = new TimeLimit(database.transactionTimeout);
        var locks = new LockWait(database, tx -> tx.takeOver(false).lockPlayer(player, ", " + timeLimit.limitStatements()));
        try {
            return runOwned(() -> begin(pending), locks, false, tx -> {
                timeLimit.start(tx.connection(), pending.get().releaseNow());
                return work.run(tx);
            });
        } catch (Exception error) {
            timeLimit.throwIfLate(error);
            throw error;
        } finally {
            timeLimit.close();
        }
    }

    /** Runs one call that needs no lease in a new transaction. */
    <T, E extends Exception> T callInNew(LedgerWork<T, E> call) throws E {
        isSingleCall = true;
        return inNew(false, call);
    }

    /** The same for a call that needs a lease, and fences the transaction itself, within its own time limit. */
    <T, E extends Exception> T callInNew(PendingLease<ThreadLeases.Use> pending, LedgerWork<T, E> call) throws E {
        isSingleCall = true;
        return runOwned(() -> begin(pending), new LockWait(database, tx -> {}), false, call);
    }

    /** Commits the transaction of the caller's own connection. */
    void commit(Connection connection) {
        commit = new Commit(database, connection, lease);
        try {
            commit.prepareOwn(null);
            Jdbc.withTimeout(connection, database.callTimeout, () -> {
                connection.commit();
                return null;
            });
            commit.afterSuccess();
        } catch (SQLException error) {
            throw translate(SqlErrors.translate(error, lease));
        } catch (RuntimeException error) {
            throw translate(error);
        }
    }

    /** Runs the work in the caller's transaction. */
    <T, E extends Exception> T inJoined(Transactions.Joined transaction, LedgerWork<T, E> work) throws E {
        return runJoined(transaction, tx -> runWork(tx.takeOver(false), work));
    }

    /** Like {@link #inJoined}, for a call that fences the transaction itself, within its own time limit. */
    <T, E extends Exception> T callInJoined(Transactions.Joined transaction, LedgerWork<T, E> work) throws E {
        isSingleCall = true;
        return runJoined(transaction, work);
    }

    private <T, E extends Exception> T runOwned(Supplier<Transactions.Owned> begin, LockWait locks, boolean allowStale, LedgerWork<T, E> work) throws E {
        while (true) {
            closeFailure = null;
            try {
                Transactions.Owned transaction = begin.get();
                try {
                    return runAndCommit(transaction, locks, allowStale, work);
                } finally {
                    close(transaction);
                }
            } catch (LockWait.TryAgain blocked) {
                locks.pause();
            } catch (SQLException error) {
                throw translate(SqlErrors.translate(error, lease));
            } catch (RuntimeException error) {
                throw translate(error);
            }
        }
    }

    private Transactions.Owned begin(PendingLease<ThreadLeases.Use> pending) {
        Transactions.Owned transaction = pending.connect(this::begin, this::close);
        lease = pending.get().lease();
        return transaction;
    }

    /** Includes the first statement, until which a lazy data source takes no connection. */
    private Transactions.Owned begin() {
        Transactions.Owned transaction = null;
        boolean isReady = false;
        try {
            transaction = database.leaks.begin(isSingleCall);
            Connection connection = transaction.connection();
            ServerPreparation.disableUnlessDirect(transaction, connection);
            database.prepareOwn(connection);
            isReady = true;
            return transaction;
        } catch (SQLException error) {
            throw SqlErrors.translate(error, lease);
        } finally {
            if (transaction != null && !isReady) {
                close(transaction);
            }
        }
    }

    /** A single call that is refused has changed nothing, whereas the application's work may have failed halfway. */
    private <T, E extends Exception> T runJoined(Transactions.Joined transaction, LedgerWork<T, E> work) throws E {
        LedgerTransaction tx = watch(transaction);
        boolean mayCommit = false;
        try {
            T result = work.run(tx);
            mayCommit = true;
            return result;
        } catch (SQLException error) {
            throw SqlErrors.translate(error, lease);
        } catch (RuntimeException error) {
            mayCommit = isSingleCall && SqlErrors.isRefusal(error);
            discardAfter(transaction, error);
            throw translate(error);
        } finally {
            tx.end();
            if (!mayCommit) {
                transaction.setRollbackOnly();
            }
        }
    }

    /** Fences the caller's transaction, and watches its end. */
    LedgerTransaction attach(Transactions.Joined transaction) {
        try {
            return watch(transaction).takeOver(false);
        } catch (RuntimeException error) {
            discardAfter(transaction, error);
            throw error;
        }
    }

    /** Like {@link #attach}, for code that has not called the ledger. It learns of a takeover as of any other loss of its lease. */
    void attachByDefault(Transactions.Joined transaction) {
        try {
            Commit.Facts facts = attach(transaction).fenceFacts;
            commit.earlyFacts = facts;
        } catch (LedgerException error) {
            if ("25000".equals(error.sqlState())) {
                throw new IllegalStateException("the ledger cannot fence a transaction above READ COMMITTED with " + lease
                    + "; use that level, or set fenced = false on @WithLease", error);
            }
            throw error;
        } finally {
            transaction.translateFailure(error -> asLoss(translate(error)));
        }
    }

    private RuntimeException asLoss(RuntimeException error) {
        try {
            if (error instanceof StaleTokenException) {
                lease.check();
            }
            return error;
        } catch (LeaseLostException lost) {
            LOG.debug("{} was taken over", lease, error);
            return lost;
        }
    }

    private LedgerTransaction watch(Transactions.Joined transaction) {
        Connection connection = transaction.connection();
        var tx = new LedgerTransaction(connection, database, lease);
        commit = new Commit(database, connection, lease);
        transaction.watchCommit(commit);
        transaction.afterCompletion(tx::end);
        transaction.onEnd(database.openFences.add(lease, connection));
        transaction.translateFailure(this::translate);
        return tx;
    }

    /** Waits for the rollback, whose failure would hide the error. */
    private static void discardAfter(Transactions.Joined transaction, RuntimeException error) {
        if (SqlErrors.isReadOnly(error)) {
            Connection connection = transaction.connection();
            transaction.afterCompletion(() -> Jdbc.discardIfDemoted(connection));
        }
    }

    private <T, E extends Exception> T runWork(LedgerTransaction tx, LedgerWork<T, E> work) throws E, SQLException {
        RunningWork running = RunningWork.enter(database.transactions, tx.connection(), lease);
        try {
            return work.run(tx);
        } finally {
            running.leave();
        }
    }

    private <T, E extends Exception> T runAndCommit(Transactions.Owned transaction, LockWait locks, boolean allowStale, LedgerWork<T, E> work)
        throws E, SQLException {
        Connection connection = transaction.connection();
        var tx = new LedgerTransaction(connection, database, lease);
        Runnable forgetFences = database.openFences.add(lease, connection);
        T result;
        try {
            locks.enter(tx);
            result = runWork(tx, work);
        } catch (SQLException | RuntimeException error) {
            if (SqlErrors.isReadOnly(error)) {
                Jdbc.discardIfDemoted(connection);
            }
            throw error;
        } finally {
            tx.end();
            forgetFences.run();
        }
        if (transaction.isRollbackOnly()) {
            throw new RolledBackException("the transaction was marked as rollback-only; catch exceptions outside the transaction", null);
        }
        transaction.flush();
        commit = new Commit(database, connection, lease);
        commit.timeLimit = timeLimit;
        commit.prepareOwn(tx.commitFacts);
        transaction.commit(allowStale, commit);
        return result;
    }

    private RuntimeException translate(RuntimeException error) {
        Long committingId = commit == null ? null : commit.transactionId();
        boolean isLostReply = committingId != null && error.getCause() instanceof Commit.LostReply;
        if (error instanceof UnknownOutcomeException && !isLostReply) {
            return error;
        }
        if (committingId != null && SqlErrors.sessionEnded(error) && !wasRolledBack(committingId)) {
            return isLostReply ? error : Commit.unknownOutcome(error);
        }
        // A framework can hide the end of the session: Hibernate's find then returns null. The failed rollback reveals it.
        if (committingId == null && !(error instanceof StaleTokenException)
            && SqlErrors.recognize(closeFailure, lease).orElse(null) instanceof StaleTokenException stale) {
            stale.addSuppressed(error);
            return stale;
        }
        if (error instanceof LedgerException) {
            return error;
        }
        if (isLostReply) {
            SQLException reason = ((Commit.LostReply) error.getCause()).reason();
            return SqlErrors.recognize(reason, lease)
                .orElseGet(() -> new LedgerException("the transaction was rolled back: " + reason.getMessage(), reason));
        }
        return SqlErrors.recognize(error, lease).map(RuntimeException.class::cast).orElse(error);
    }

    /** "committed" is not taken as proof: after a failover, the id can belong to another transaction. */
    private boolean wasRolledBack(long committingId) {
        try (Transactions.Owned transaction = database.leaks.begin(true)) {
            var tx = new LedgerTransaction(transaction.connection(), database, null);
            ServerPreparation.disableUnlessDirect(transaction, tx.connection());
            return tx.withCallTimeout(() -> tx.query("SELECT txid_status(?) = 'aborted'", row -> row.getBoolean(1), committingId)).get(0);
        } catch (SQLException | RuntimeException error) {
            LOG.debug("cannot read the status of transaction {}", committingId, error);
            return false;
        }
    }

    /** A failure here must hide neither a committed result nor the work's exception. */
    private void close(Transactions.Owned transaction) {
        if (timeLimit != null) {
            timeLimit.stopWork();
        }
        try {
            transaction.close();
        } catch (SQLException | RuntimeException error) {
            LOG.debug("cannot close the transaction", error);
            closeFailure = error;
        }
    }
}
