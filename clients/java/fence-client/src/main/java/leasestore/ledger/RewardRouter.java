package leasestore.ledger;

import java.sql.SQLException;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;
import leasestore.client.Lease;

/** Runs grants, spends, reversals and lookups in the thread's transaction if it has one, and otherwise by themselves. */
final class RewardRouter {
    private final Database database;
    private final Transactions transactions;
    private final Lanes lanes;

    RewardRouter(Database database) {
        this.database = database;
        transactions = database.transactions;
        lanes = new Lanes(database);
    }

    RequestResult apply(RewardRequest request, ThreadLeases leases, LeaseOptions options) {
        return database.metrics.measureRequest(request, () -> write(request.player(),
            tx -> tx.runRequest(request),
            open -> leaseIn(open, request.player(), leases, options),
            () -> database.callsNeedTransactions()
                ? applyInNewTransaction(request, leases, options)
                : new GrantRun(database, lanes, leases, options, request).run()));
    }

    <T> T reverse(Reversal<T> call) {
        return call.measure(database.metrics, () -> write(call.subject().player(),
            tx -> tx.runReversal(call),
            open -> null,
            () -> database.callsNeedTransactions() ? inNewTransaction(tx -> tx.runReversal(call)) : new ReversalRun(database, lanes, call).run()));
    }

    Optional<Reward> get(JsonCalls.Subject subject) {
        return read(tx -> tx.get(subject), connection -> JsonCalls.get(connection, subject));
    }

    long balance(String player, String item) {
        return read(tx -> tx.balance(player, item), connection -> JsonCalls.balance(connection, player, item));
    }

    Map<String, Long> balances(String player) {
        return read(tx -> tx.balances(player), connection -> JsonCalls.balances(connection, player));
    }

    HistoryPage history(History page) {
        return read(tx -> tx.history(page), page::read);
    }

    Optional<String> walletGuardProblem() {
        return read(LedgerTransaction::walletGuardProblem, database.walletGuard::problem);
    }

    private interface Read<T> {
        T run(Autocommit connection) throws SQLException;
    }

    private <T> T read(Function<LedgerTransaction, T> joined, Read<T> alone) {
        Optional<LedgerTransaction> open = jdbcTransaction().or(this::frameworkTransaction);
        if (open.isPresent()) {
            return joined.apply(open.get());
        }
        transactions.beforeAutocommit();
        if (database.callsNeedTransactions()) {
            return inNewTransaction(joined);
        }
        try (var connection = new Autocommit(database)) {
            return alone.run(connection);
        } catch (SQLException error) {
            throw database.translate(error, null);
        }
    }

    /** Finds this thread's schema. On a pool that is not plain, each payment does so, and should not need another transaction. */
    Schema findSchema() {
        Optional<LedgerTransaction> open = jdbcWork().map(this::join).or(this::frameworkTransaction);
        if (open.isPresent()) {
            return open.get().findSchema();
        }
        transactions.beforeAutocommit();
        if (database.callsNeedTransactions()) {
            return inNewTransaction(LedgerTransaction::findSchema);
        }
        try (var connection = new Autocommit(database)) {
            return connection.schema();
        } catch (SQLException error) {
            throw database.translate(error, null);
        } catch (UnsupportedOperationException | IllegalStateException onlyTransactionsWork) {
            return inNewTransaction(LedgerTransaction::findSchema);
        }
    }

    private <T> T inNewTransaction(Function<LedgerTransaction, T> call) {
        return new TransactionRun(database, null).callInNew(call::apply);
    }

    private RequestResult applyInNewTransaction(RewardRequest request, ThreadLeases leases, LeaseOptions options) {
        try (PendingLease<ThreadLeases.Use> pending = leases.pendingForPlayer(request.player(), options)) {
            return new TransactionRun(database, null).callInNew(pending, tx -> tx.runRequest(request));
        }
    }

    /** The player is null if it is not known. */
    private <T> T write(String player, Function<LedgerTransaction, T> joined, Function<Transactions.Joined, Lease> leaseOf, Supplier<T> alone) {
        Optional<LedgerTransaction> own = jdbcTransaction();
        if (own.isPresent()) {
            return joined.apply(own.get());
        }
        database.refuseBesideSpringTransaction();
        Transactions.Joined open = transactions.isActive() ? transactions.join() : null;
        if (player != null) {
            database.openFences.checkPlayer(player, open == null ? null : open.connection());
        }
        if (open == null) {
            if (!database.callsNeedTransactions()) {
                database.walletGuard.beforeAutocommit(this::walletGuardProblem);
            }
            transactions.beforeAutocommit();
            return alone.get();
        }
        return new TransactionRun(database, leaseOf.apply(open)).callInJoined(open, joined::apply);
    }

    /**
     * A transaction keeps its connection while it waits for a lease, and the holder may need one. So the work of a ledger
     * transaction uses the lease that it has, and any other transaction waits briefly.
     */
    private Lease leaseIn(Transactions.Joined open, String player, ThreadLeases leases, LeaseOptions options) {
        Optional<RunningWork> fenced =
            RunningWork.find(work -> work.transactions() == transactions && work.lease() != null && work.connection() == open.connection());
        if (fenced.isPresent() && !leases.holds(Arguments.playerLease(player))) {
            return fenced.get().lease();
        }
        // The holder of the player's lease may be waiting for this transaction's lock.
        Map<String, Lease> locked = database.openFences.lockedPlayers(open.connection());
        if (locked.containsKey(player) && !leases.holds(Arguments.playerLease(player))) {
            return locked.get(player);
        }
        ThreadLeases.Use use = leases.takeForTransaction(player, options.waitingAtMost(Lanes.MAX_BLOCKED).within(transactions));
        open.afterCompletion(use::close);
        return use.lease();
    }

    private Optional<LedgerTransaction> frameworkTransaction() {
        return transactions.isActive() ? Optional.of(new LedgerTransaction(transactions.join().connection(), database, null)) : Optional.empty();
    }

    private Optional<LedgerTransaction> jdbcTransaction() {
        Optional<RunningWork> work = jdbcWork();
        if (work.isPresent() && !database.hasPlainPool()) {
            throw new IllegalStateException("this call cannot join the open ledger transaction, because the data source may have selected "
                + "another tenant since it began; call the transaction instead, as in tx.grant");
        }
        return work.map(this::join);
    }

    /** Without a framework, finds the work of any ledger on the same data source. */
    private Optional<RunningWork> jdbcWork() {
        return RunningWork.find(work -> transactions instanceof JdbcTransactions own
            && work.transactions() instanceof JdbcTransactions other && own.dataSource() == other.dataSource());
    }

    /** A separately created ledger may have another store, whose tokens must not reach this ledger's fences. */
    private LedgerTransaction join(RunningWork work) {
        return new LedgerTransaction(work.connection(), database, work.transactions() == transactions ? work.lease() : null);
    }
}
