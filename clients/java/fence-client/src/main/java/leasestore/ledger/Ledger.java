package leasestore.ledger;

import java.sql.Connection;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.UnknownOutcomeException;

/** Fenced transactions, rewards and payments in PostgreSQL. It is immutable and thread-safe: each option returns a new ledger. */
public final class Ledger {
    private static final Duration DEFAULT_WAIT = Duration.ofSeconds(30);

    private final Transactions transactions;
    private final ThreadLeases leases;
    private final Schema schema;
    private final Duration ttl;
    private final Duration wait;

    private Ledger(Transactions transactions, ThreadLeases leases, Schema schema, Duration ttl, Duration wait) {
        this.transactions = transactions;
        this.leases = leases;
        this.schema = schema;
        this.ttl = ttl;
        this.wait = wait;
    }

    /** Creates a ledger that takes a connection for each transaction. It does not connect yet. In Spring, inject the bean instead. */
    public static Ledger create(FenceClient client, DataSource database) {
        return create(client, new JdbcTransactions(database));
    }

    /** Creates a ledger whose transactions are a framework's. */
    public static Ledger create(FenceClient client, Transactions transactions) {
        return new Ledger(transactions, new ThreadLeases(client, transactions), new Schema("ledger"), null, DEFAULT_WAIT);
    }

    /** Returns the SQL that installs or upgrades a ledger in the given schema. Send it whole, with {@link java.sql.Statement#execute(String)}. */
    public static String schemaSql(String schema) {
        return new Schema(schema).installer();
    }

    /** Sets the exact name of the ledger's schema, {@code ledger} by default. */
    public Ledger schema(String name) {
        return new Ledger(transactions, leases, new Schema(name), ttl, wait);
    }

    /** Sets the TTL of the leases. The default is the client's. */
    public Ledger ttl(Duration ttl) {
        return new Ledger(transactions, leases, schema, notNegative("the TTL", ttl), wait);
    }

    /** Sets how long a call waits for its lease, 30 s by default. */
    public Ledger waitUpTo(Duration wait) {
        return new Ledger(transactions, leases, schema, ttl, notNegative("the wait", wait));
    }

    /** Installs or upgrades the schema. It changes nothing in a ledger that is up to date. */
    public void installSchema() {
        withoutLease(tx -> {
            schema.install(tx.connection());
            return null;
        });
    }

    /**
     * Acquires the lease, runs the work in a fenced transaction, commits and releases. A committed transaction returns
     * its result even if the lease was lost meanwhile. The call joins an open Spring transaction, and then keeps the
     * lease until that one ends.
     *
     * @throws LeaseHeldException if another holder kept the lease for the whole wait
     * @throws StaleTokenException if a later holder has taken over
     * @throws UnknownOutcomeException if the reply to the acquire or the commit was lost
     */
    public <T, E extends Exception> T transaction(String name, LedgerWork<T, E> work) throws E {
        return transaction(Collections.singletonList(name), work);
    }

    /** Like {@link #transaction(String, LedgerWork)}, and fences all names. Claims are recorded under the first. */
    public <T, E extends Exception> T transaction(List<String> names, LedgerWork<T, E> work) throws E {
        if (transactions.isActive()) {
            Transactions.Joined open = joinCurrent(names);
            ThreadLeases.Use use = take(names);
            open.afterCompletion(use::close);
            return under(use.lease()).inJoined(open, work);
        }
        try (ThreadLeases.Use use = take(names)) {
            return under(use.lease()).inNew(false, work);
        }
    }

    /** Like {@link #transaction(String, LedgerWork)}, under a lease that the caller holds and releases. */
    public <T, E extends Exception> T transaction(Lease lease, LedgerWork<T, E> work) throws E {
        return run(Objects.requireNonNull(lease, "lease"), work);
    }

    /** Runs the work in a transaction that is not fenced, for voids and deliveries. */
    public <T, E extends Exception> T withoutLease(LedgerWork<T, E> work) throws E {
        return run(null, work);
    }

    /**
     * Fences the caller's transaction. Call it first, and keep the lease until the commit.
     *
     * @throws NoTransactionException if the connection is in autocommit mode
     * @throws StaleTokenException if a later holder has taken over
     */
    public LedgerTransaction fence(Connection connection, Lease lease) {
        return new LedgerTransaction(connection, schema, Objects.requireNonNull(lease, "lease")).takeOver(false);
    }

    /** Like {@link #fence(Connection, Lease)}, for this thread's Spring transaction. */
    public LedgerTransaction fence(Lease lease) {
        return under(Objects.requireNonNull(lease, "lease")).attach(joinCurrent(lease.names()));
    }

    /** Joins the caller's transaction without a lease, for voids and deliveries. */
    public LedgerTransaction join(Connection connection) {
        return new LedgerTransaction(connection, schema, null).takeOver(false);
    }

    /** Returns an object that charges orders. {@code record} marks an order as paid, in the transaction that records the approval. */
    public Payments payments(PaymentGateway gateway, Payments.Recorder record) {
        return new Payments(this, gateway, record);
    }

    /** Lists the attempts of at least this age that have no final result, oldest first. */
    public List<UnresolvedPayment> unresolvedPayments(Duration olderThan) {
        notNegative("the age", olderThan);
        return withoutLease(tx -> tx.unresolvedPayments(olderThan));
    }

    boolean isInTransaction() {
        return transactions.isActive();
    }

    ThreadLeases.Use take(List<String> names) {
        return leases.take(names, ttl, wait);
    }

    TransactionRun under(Lease lease) {
        return new TransactionRun(transactions, schema, lease);
    }

    private <T, E extends Exception> T run(Lease lease, LedgerWork<T, E> work) throws E {
        List<String> names = lease == null ? List.of() : lease.names();
        return transactions.isActive() ? under(lease).inJoined(joinCurrent(names), work) : under(lease).inNew(false, work);
    }

    private Transactions.Joined joinCurrent(List<String> names) {
        if (!transactions.isActive()) {
            throw new NoTransactionException("a fence needs an open transaction; make the method @Transactional, or use Ledger.transaction");
        }
        Transactions.Joined open = transactions.join();
        // For a name that the thread holds, this was checked when it was acquired.
        if (!names.stream().allMatch(leases::holds)) {
            open.warnOfCachedReads();
        }
        return open;
    }

    private static Duration notNegative(String what, Duration duration) {
        if (duration == null || duration.isNegative()) {
            throw new IllegalArgumentException(what + " must not be null or negative, but is " + duration);
        }
        return duration;
    }
}
