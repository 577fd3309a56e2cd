package leasestore.ledger;

import java.sql.Connection;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.StoreUnavailableException;
import leasestore.client.UnknownOutcomeException;
import leasestore.ledger.JsonCalls.Subject;

/** Rewards, payments and fenced transactions in PostgreSQL. It is immutable and thread-safe: each option returns a new ledger. */
public final class Ledger {
    private final Database database;
    private final RewardRouter rewards;
    private final ThreadLeases leases;
    private final LeaseOptions options;

    private Ledger(FenceClient client, Transactions transactions) {
        this(new Database(transactions), new ThreadLeases(client, transactions), LeaseOptions.DEFAULT);
    }

    private Ledger(Database database, ThreadLeases leases, LeaseOptions options) {
        this(database, new RewardRouter(database), leases, options);
    }

    private Ledger(Database database, RewardRouter rewards, ThreadLeases leases, LeaseOptions options) {
        this.database = database;
        this.rewards = rewards;
        this.leases = leases;
        this.options = options;
    }

    /** Creates a ledger on a connection pool. It does not connect yet. In Spring, inject the bean: this one cannot write in a Spring transaction. */
    public static Ledger create(FenceClient client, DataSource database) {
        return create(client, new JdbcTransactions(database));
    }

    /** Creates a ledger whose transactions are a framework's. */
    public static Ledger create(FenceClient client, Transactions transactions) {
        return new Ledger(Objects.requireNonNull(client, "the client is null; for unfenced grants, use Ledger.withoutStore"), transactions);
    }

    /**
     * Creates a ledger that acquires no leases. Its grants are unfenced, and still paid once.
     *
     * <p>A transaction under a lease's name, {@code playerTransaction} and payments throw {@link IllegalStateException}.
     */
    public static Ledger withoutStore(DataSource database) {
        return withoutStore(new JdbcTransactions(database));
    }

    /** Like {@link #withoutStore(DataSource)}, with a framework's transactions. */
    public static Ledger withoutStore(Transactions transactions) {
        return new Ledger(null, transactions);
    }

    /** Returns the SQL that upgrades the database's ledger, or installs one. Send it whole, with {@link java.sql.Statement#execute(String)}. */
    public static String schemaSql() {
        return Schema.installer(null);
    }

    /** Like {@link #schemaSql()}, for the ledger in the given schema. */
    public static String schemaSql(String schema) {
        return Schema.installer(new Schema(schema));
    }

    /** Returns the name of the lease that {@link #grant}, {@link #spend} and {@link #playerTransaction(String, LedgerWork)} take. */
    public static String playerLease(String player) {
        return Arguments.playerLease(player);
    }

    /** Like {@link #playerLease(String)}. */
    public static String playerLease(long player) {
        return playerLease(Long.toString(player));
    }

    /** Like {@link #playerLease(String)}. */
    public static String playerLease(UUID player) {
        return playerLease(Objects.toString(player, null));
    }

    /** Sets the exact name of the ledger's schema. By default, the database's ledger is found, and a new one goes into {@code ledger}. */
    public Ledger schema(String name) {
        return new Ledger(database.withSchema(new Schema(name)), leases, options);
    }

    /** Adds a listener for outcomes, latency and takeovers. */
    public Ledger listener(LedgerListener listener) {
        return new Ledger(database.withListener(Objects.requireNonNull(listener, "listener")), leases, options);
    }

    /**
     * Sets whether concurrent grants and spends share statements, which background threads send. By default, they do so only on
     * HikariCP or pgJDBC's own data source. Pass true for another pool whose connections do not depend on the calling thread,
     * or for a Spring transaction manager whose listeners select no tenant.
     *
     * <p>A pool whose connections are the same for every thread is called <i>plain</i>. The ledger's threads use up to five of its connections.
     */
    public Ledger shareStatements(boolean share) {
        return new Ledger(database.withSharing(share), leases, options);
    }

    /**
     * Declares that the data source returns connections inside transactions on purpose. By default, the ledger takes such a transaction
     * for one that the connection's last user failed to end. With true, a call runs in it, and lasts only if the transaction commits.
     *
     * <p>By default, reward calls, payments and the ledger's transactions check each connection that they take:
     *
     * <ul>
     * <li>If it is in autocommit mode, but inside a transaction, the ledger rolls that back, logs a warning, and takes another connection. If
     *     the thread already holds this one, the call throws {@link IllegalStateException}.
     * <li>If autocommit is off, and the transaction has written, the ledger discards the connection on a
     *     {@linkplain #shareStatements plain pool}. On another data source, the call throws {@code IllegalStateException}.
     * <li>If the data source's connections stay open after {@code close}, as when it lends a test's single connection, the ledger assumes that
     *     the caller has begun the transaction on purpose, and does not roll it back.
     * </ul>
     *
     * <p>In Spring, the transaction manager takes the connection for a ledger transaction. Suppose that a report runs {@code BEGIN} in SQL, and
     * fails before its {@code COMMIT}. If {@code playerTransaction} gets that connection next, it rolls the report's transaction back and begins
     * again. On a plain pool in autocommit mode, it does that for any open transaction. On other pools, it does so only for a transaction that
     * has written.
     *
     * <p>The ledger can make that check only if it sees the connection before your own code uses it:
     *
     * <ul>
     * <li>A transaction that the ledger begins is checked if you use Spring Boot 3.2 or later, and neither the transaction manager nor its
     *     {@code JpaDialect} is of your own class. On a {@code LazyConnectionDataSourceProxy}, you must also have no
     *     {@code TransactionExecutionListener}.
     * <li>A reward call that begins a transaction, because {@link #shareStatements} is false, is checked under the same conditions. It is also
     *     checked if the pool is plain, the thread holds no connection yet, and the manager is either for JDBC, or for Hibernate and does not
     *     override {@code createEntityManagerForTransaction}.
     * <li>A transaction that you begin is never checked.
     * </ul>
     */
    public Ledger allowOpenTransactions(boolean allow) {
        return new Ledger(database.withOpenTransactions(allow), leases, options);
    }

    /**
     * Sets how long a reward call, or the ledger's own commit, waits for a reply, 30 s by default. It then discards its connection and lease.
     *
     * <p>The limit is from 100 ms to one day. A shorter network timeout of the connection still applies. A call that waits too long fails as
     * follows:
     *
     * <ul>
     * <li>For the reply to a statement, it throws {@link UnknownOutcomeException}. In a transaction, it throws {@link LedgerException} instead,
     *     and nothing is committed.
     * <li>For the reply to the commit of a ledger transaction, of a payment step or of {@link LedgerTransaction#commit}, it throws
     *     {@code UnknownOutcomeException}.
     * <li>For another transaction's locks, it waits about 5 s, and at most this limit. It then throws {@link BlockedException}.
     * <li>For a shared statement, it waits until no call has had a reply for this long. It then throws {@code BlockedException}.
     * <li>For a connection, it waits for the pool's timeout, and then throws {@code LedgerException}. Even if the pool has no timeout, the
     *     call's lease ends at most 5 s after this limit.
     * </ul>
     */
    public Ledger callTimeout(Duration timeout) {
        return new Ledger(database.withCallTimeout(Arguments.timeout("the call timeout", timeout)), leases, options);
    }

    /**
     * Sets how long the work of a transaction that {@code playerTransaction} begins can take, 25 s by default. Every transaction that the
     * ledger begins can pause between two statements for 5 s more than this, and at least 30 s, unless the session has a shorter timeout.
     *
     * <p>The limit is from 100 ms to one day. After either timeout, nothing is committed, and the call throws a retryable
     * {@link LedgerException}.
     */
    public Ledger transactionTimeout(Duration timeout) {
        return new Ledger(database.withTransactionTimeout(Arguments.timeout("the transaction timeout", timeout)), leases, options);
    }

    /** Sets the TTL of the leases. The default is the client's. */
    public Ledger ttl(Duration ttl) {
        return with(options.withTtl(Arguments.notNegative("the TTL", ttl)));
    }

    /** Sets how long a call waits for its lease, 30 s by default. */
    public Ledger waitUpTo(Duration wait) {
        return with(options.waiting(Arguments.notNegative("the wait", wait)));
    }

    /** Sets what {@link #grant} and {@link #spend} do in an outage of the store. By default, they fail. */
    public Ledger whenStoreUnavailable(WhenStoreUnavailable action) {
        return with(options.withOutageAction(Objects.requireNonNull(action, "action")));
    }

    /**
     * Declares that the callers of {@code transaction}, {@code playerTransaction} and {@code fence} read nothing that the lease protects.
     * In Spring, those calls can then take a lease inside an open transaction, and save entities that were read before it.
     *
     * <p>Set it only for the call that needs it, as in {@code ledger.allowEarlierReads().playerTransaction(...)}. A call that joins an open
     * transaction holds that transaction's connection while it waits for the lease, and keeps the lease until the transaction ends.
     */
    public Ledger allowEarlierReads() {
        return with(options.allowingEarlierReads());
    }

    /** Installs or upgrades the schema. It changes nothing in a ledger that is up to date. */
    public void installSchema() {
        run(null, tx -> {
            Schema.install(tx.connection(), database.named);
            return database.schema(tx.connection());
        });
    }

    /**
     * Makes the ledger keep the players' balances, so that it needs no wallet function. The first call needs the ledger's owner,
     * and must precede the first grant. Any role can repeat it.
     *
     * @throws SchemaException if the ledger has a wallet function or claims without balances, or the role does not own it
     */
    public void keepBalances() {
        run(null, tx -> Destination.keepBalances(tx.connection(), tx.checkedSchema(), null));
    }

    /**
     * Like {@link #keepBalances}, but also credits the entries that wait in the outbox. Discarded ones do not count.
     *
     * @throws SchemaException if the ledger has a wallet function or has ever sent an entry, or the role does not own it
     */
    public void keepBalancesAndCreditPending() {
        run(null, tx -> Destination.keepBalances(tx.connection(), tx.checkedSchema(), "credit"));
    }

    /**
     * Makes the ledger write its entries to the outbox, from which its service delivers them. A new ledger refuses entries until it has
     * the outbox, kept balances or a wallet function. The first call needs the ledger's owner. Any role can repeat it.
     *
     * @throws SchemaException if the ledger keeps balances or has a wallet function, or the role does not own it
     */
    public void useOutbox() {
        run(null, tx -> Destination.useOutbox(tx.connection(), tx.checkedSchema()));
    }

    /**
     * Returns why the wallet function cannot be used until its balance has a guard or a waiver, with the remedy. With Hibernate, the waiver
     * that an upgrade gave does not count. It only reads. The Spring Boot module calls it at startup.
     */
    public Optional<String> walletGuardProblem() {
        return rewards.walletGuardProblem();
    }

    /**
     * Returns why the application must call {@link #shareStatements}: its code can select a tenant as a transaction begins. It needs no
     * connection. The Spring Boot module calls it at startup.
     */
    public Optional<String> sharingProblem() {
        return database.sharingProblem();
    }

    /** Returns why the pool's settings could send a call to the wrong schema. It needs no connection. The Spring Boot module calls it at startup. */
    public Optional<String> poolProblem() {
        return database.poolProblem();
    }

    /** Returns the unquoted name of the ledger's schema, for use in your own SQL. It may need a connection, unless the schema was set. */
    public String schemaName() {
        return database.knownSchema().orElseGet(rewards::findSchema).name();
    }

    /**
     * Grants an event to a player once, under the player's lease, and credits the balance. It is safe to repeat
     * after any exception. In an open ledger or Spring transaction, it commits or rolls back with that transaction.
     *
     * @throws WalletRejectedException if the wallet function rejected an item
     * @throws ConflictException if the event or source key was used for something else
     * @throws BlockedException if another transaction kept a lock for 5 s
     * @throws LeaseHeldException if another holder kept the lease for the whole wait
     * @throws StoreUnavailableException in an outage of the store, unless {@link #whenStoreUnavailable} allows the grant
     * @throws UnknownOutcomeException if the database's reply was lost, or its wait for a synchronous standby was canceled
     */
    public GrantResult grant(Grant grant) {
        return rewards.apply(Objects.requireNonNull(grant, "grant").request, leases, options).grant();
    }

    /**
     * Takes a cost from the wallet and credits the items that it buys, once per event. If it returns, the player has paid.
     * Its lease, transaction and other exceptions are those of {@link #grant}.
     *
     * @throws InsufficientBalanceException if the cost would leave a negative balance
     * @throws ClaimVoidedException if the event was voided, before or after the spend
     * @throws SchemaException if the wallet does not accept spends, or a cost in order has no kept balances
     */
    public SpendResult spend(Spend spend) {
        return rewards.apply(Objects.requireNonNull(spend, "spend").request, leases, options).spend();
    }

    /**
     * Voids an event, before or after its grant, and debits the wallet for what was granted. It takes no lease, is safe to
     * repeat, and joins an open ledger or Spring transaction.
     *
     * @throws BlockedException if another transaction kept a lock for 5 s
     * @throws SchemaException if the wallet function is broken; nothing is stored
     * @throws WalletRejectedException if the wallet rejected the reversal of a spend; nothing is stored
     */
    public VoidResult voidEvent(String player, String event, String reason) {
        return rewards.reverse(JsonCalls.voidOf(Subject.of(player, event), reason));
    }

    /** Like {@link #voidEvent(String, String, String)}. */
    public VoidResult voidEvent(long player, String event, String reason) {
        return voidEvent(Long.toString(player), event, reason);
    }

    /** Like {@link #voidEvent(String, String, String)}. */
    public VoidResult voidEvent(UUID player, String event, String reason) {
        return voidEvent(Objects.toString(player, null), event, reason);
    }

    /** Like {@link #voidEvent(String, String, String)}, for every grant with the source key. */
    public VoidResult voidSource(String sourceKey, String reason) {
        return rewards.reverse(JsonCalls.voidOf(Subject.of(sourceKey), reason));
    }

    /**
     * Takes back the refunded share of each item of a purchase, rounded down, even if that leaves a debt. A repeated or lower total
     * changes nothing, and the whole price voids the source key. Its transaction and other exceptions are those of {@link #voidSource}.
     *
     * @param refunded the total that the seller has refunded so far, from 0 to the price, and not the amount of the latest refund
     * @param price what the purchase cost, in the same unit
     * @throws NotGrantedException if the purchase has not been granted yet; the seller must send its notice again
     * @throws ConflictException if the source key may pay for several events
     * @throws SchemaException unless the ledger keeps the balances, or its wallet accepts spends
     */
    public PartialRefundResult refundPart(String sourceKey, long refunded, long price, String reason) {
        return rewards.reverse(JsonCalls.refundPart(sourceKey, refunded, price, reason));
    }

    /**
     * Passes the refunds of a purchase that the wallet has rejected to it again. Its transaction and other exceptions are those of {@link #voidSource}.
     *
     * @throws SchemaException if the ledger uses the outbox, whose dead letters an operator retries
     */
    public RetryResult retryOwed(String sourceKey) {
        return rewards.reverse(JsonCalls.retryOwed(Subject.of(sourceKey)));
    }

    /** Like {@link #retryOwed(String)}, for an event. */
    public RetryResult retryOwed(String player, String event) {
        return rewards.reverse(JsonCalls.retryOwed(Subject.of(player, event)));
    }

    /** Like {@link #retryOwed(String, String)}. */
    public RetryResult retryOwed(long player, String event) {
        return retryOwed(Long.toString(player), event);
    }

    /** Like {@link #retryOwed(String, String)}. */
    public RetryResult retryOwed(UUID player, String event) {
        return retryOwed(Objects.toString(player, null), event);
    }

    /** Returns the record of an event, or nothing if it was neither granted nor voided. It only reads. */
    public Optional<Reward> get(String player, String event) {
        return rewards.get(Subject.of(player, event));
    }

    /** Like {@link #get(String, String)}. */
    public Optional<Reward> get(long player, String event) {
        return get(Long.toString(player), event);
    }

    /** Like {@link #get(String, String)}. */
    public Optional<Reward> get(UUID player, String event) {
        return get(Objects.toString(player, null), event);
    }

    /** Like {@link #get(String, String)}, for the purchase with a source key. Of a key that has paid for several events, it returns the first. */
    public Optional<Reward> getPurchase(String sourceKey) {
        return rewards.get(Subject.of(sourceKey));
    }

    /** Like {@link #balances(String)}, for one item. It is 0 if the player has never had it. */
    public long balance(String player, String item) {
        return rewards.balance(player, item);
    }

    /** Like {@link #balance(String, String)}. */
    public long balance(long player, String item) {
        return balance(Long.toString(player), item);
    }

    /** Like {@link #balance(String, String)}. */
    public long balance(UUID player, String item) {
        return balance(Objects.toString(player, null), item);
    }

    /**
     * Returns the balance of each item that the player has ever had. It only reads, and joins an open ledger or Spring transaction.
     *
     * @throws SchemaException unless the ledger {@linkplain #keepBalances keeps the balances}
     */
    public Map<String, Long> balances(String player) {
        return rewards.balances(player);
    }

    /** Like {@link #balances(String)}. */
    public Map<String, Long> balances(long player) {
        return balances(Long.toString(player));
    }

    /** Like {@link #balances(String)}. */
    public Map<String, Long> balances(UUID player) {
        return balances(Objects.toString(player, null));
    }

    /**
     * Returns a page of a player's entries, newest first. Its cost does not depend on how many the player has. It only reads, and joins an
     * open ledger or Spring transaction.
     */
    public HistoryPage history(History page) {
        return rewards.history(Objects.requireNonNull(page, "page"));
    }

    /**
     * Acquires the lease, runs the work in a fenced transaction, commits and releases. A committed transaction returns
     * its result even if the lease was lost meanwhile. If the call joins an open Spring transaction, it keeps the
     * lease until that one ends.
     *
     * <p>Before the work runs, a new transaction locks the fence of its lease, and its player if it has one. It waits for them for the session's
     * {@code lock_timeout}, or for 90 s if that is 0, counted from its first try. It then throws {@link TakeoverFailedException}, but only after
     * at least 5 s, even if {@code lock_timeout} is shorter. It fails sooner only if its role may not end the earlier holder's session.
     *
     * <p>Waiting transactions return their connections between tries, so locked players do not use up the pool. Only a few of them wait in
     * PostgreSQL at a time. If many are blocked, a call can therefore wait for longer than a short {@code lock_timeout}, but it fails after
     * about 95 s at most.
     *
     * @throws IllegalStateException if a Spring transaction began before the lease, unless {@link #allowEarlierReads} was called
     * @throws LeaseHeldException if another holder kept the lease for the whole wait
     * @throws StaleTokenException if a later holder has taken over
     * @throws UnknownOutcomeException if the reply to the acquire was lost, the wait for a synchronous standby was canceled, or the
     *     reply to the commit was lost, unless PostgreSQL confirms the rollback
     */
    public <T, E extends Exception> T transaction(String name, LedgerWork<T, E> work) throws E {
        return transaction(Collections.singletonList(name), work);
    }

    /** Like {@link #transaction(String, LedgerWork)}, and fences all names. Claims are recorded under the first. */
    public <T, E extends Exception> T transaction(List<String> names, LedgerWork<T, E> work) throws E {
        return database.metrics.measureTransaction(() -> acquireAndRun(names, null, work));
    }

    /** Like {@link #transaction(String, LedgerWork)}, under a lease that the caller holds and releases. */
    public <T, E extends Exception> T transaction(Lease lease, LedgerWork<T, E> work) throws E {
        database.refuseBesideSpringTransaction();
        return database.metrics.measureTransaction(() -> run(Objects.requireNonNull(lease, "lease"), checked(work)));
    }

    /**
     * Like {@link #transaction(String, LedgerWork)}, under the player's lease. The player's grants, spends and voids wait for it.
     * Work that outlasts the {@link #transactionTimeout} is rolled back and interrupted, and the call throws a retryable {@link LedgerException}.
     */
    public <T, E extends Exception> T playerTransaction(String player, LedgerWork<T, E> work) throws E {
        return playerTransaction(player, playerLease(player), work);
    }

    /** Like {@link #playerTransaction(String, LedgerWork)}. */
    public <T, E extends Exception> T playerTransaction(long player, LedgerWork<T, E> work) throws E {
        return playerTransaction(Long.toString(player), work);
    }

    /** Like {@link #playerTransaction(String, LedgerWork)}. */
    public <T, E extends Exception> T playerTransaction(UUID player, LedgerWork<T, E> work) throws E {
        return playerTransaction(Objects.toString(player, null), work);
    }

    /**
     * Like {@link #playerTransaction(String, LedgerWork)}, under a lease with the application's own name.
     *
     * <p>If the lease is not the player's own, and the player stays locked, the call throws a retryable {@link LedgerException} with the
     * SQLSTATE {@code 55P03}, instead of a {@link TakeoverFailedException}.
     */
    public <T, E extends Exception> T playerTransaction(String player, String leaseName, LedgerWork<T, E> work) throws E {
        Text.checked("the player id", player);
        return database.metrics.measureTransaction(() -> acquireAndRun(Collections.singletonList(leaseName), player, work));
    }

    /** Like {@link #playerTransaction(String, String, LedgerWork)}. */
    public <T, E extends Exception> T playerTransaction(long player, String leaseName, LedgerWork<T, E> work) throws E {
        return playerTransaction(Long.toString(player), leaseName, work);
    }

    /** Like {@link #playerTransaction(String, String, LedgerWork)}. */
    public <T, E extends Exception> T playerTransaction(UUID player, String leaseName, LedgerWork<T, E> work) throws E {
        return playerTransaction(Objects.toString(player, null), leaseName, work);
    }

    /** Runs the work in a transaction that is not fenced, such as that of a refund. */
    public <T, E extends Exception> T withoutLease(LedgerWork<T, E> work) throws E {
        database.refuseBesideSpringTransaction();
        return database.metrics.measureTransaction(() -> run(null, work));
    }

    /**
     * Fences the caller's transaction. Call it first, end with {@link LedgerTransaction#commit}, and keep the lease until then.
     *
     * @throws NoTransactionException if the connection is in autocommit mode
     * @throws StaleTokenException if a later holder has taken over
     */
    public LedgerTransaction fence(Connection connection, Lease lease) {
        return LedgerTransaction.ofCaller(connection, database, Objects.requireNonNull(lease, "lease"));
    }

    /** Like {@link #fence(Connection, Lease)}, for this thread's Spring transaction, which Spring commits. */
    public LedgerTransaction fence(Lease lease) {
        Objects.requireNonNull(lease, "lease");
        if (!isInTransaction()) {
            throw new NoTransactionException("a fence needs an open transaction; make the method @Transactional, or use Ledger.transaction");
        }
        LedgerTransaction tx = under(lease).attach(database.transactions.join());
        caller().enterUntilCommit(lease, leases.holderOf(lease).orElse(null));
        return tx;
    }

    /** Fences a transaction that a framework has just begun under a lease, if this ledger can. It is for framework integrations. */
    public void fenceByDefault(HeldLease held) {
        // A suspended transaction that has the fence would block this one.
        if (leases.hasClientOf(held) && !database.openFences.has(held.lease().name()) && database.transactions.acceptsDefaultFence()) {
            Transactions.Joined open = database.transactions.join();
            if (Database.isSupported(open.connection())) {
                under(held.lease()).attachByDefault(open);
            }
        }
    }

    /** Joins the caller's transaction without a lease. End it with {@link LedgerTransaction#commit}. */
    public LedgerTransaction join(Connection connection) {
        return LedgerTransaction.ofCaller(connection, database, null);
    }

    /** Returns an object that charges orders. {@code price} reads an order under its lease, and {@code record} fulfils it. */
    public Checkout checkout(Gateway gateway, Checkout.Pricer price, Checkout.Recorder record) {
        GatewayTerms.check(gateway);
        Objects.requireNonNull(price, "price");
        Objects.requireNonNull(record, "record");
        return new Checkout(this, new Checkout.Callbacks(gateway, price, record, null), null, null);
    }

    /** Lists the unresolved and unrecorded payment attempts of at least this age, oldest first. It only reads. */
    public List<PaymentAttempt> openPayments(Duration olderThan) {
        return readAttempts("ledger_open_payments(? * interval '1 millisecond')", Arguments.notNegative("the age", olderThan).toMillis());
    }

    List<PaymentAttempt> readAttempts(String function, Object... arguments) {
        var call = new Call<>("*", function + PaymentAttempt.COLUMNS, PaymentAttempt::read, arguments);
        return database.metrics.measureTransaction(() -> run(null, tx -> tx.call(call)));
    }

    Database database() {
        return database;
    }

    Metrics metrics() {
        return database.metrics;
    }

    boolean isInTransaction() {
        return database.transactions.isActive();
    }

    ThreadLeases.Use take(List<String> names) {
        return leases.take(names, options);
    }

    TransactionRun under(Lease lease) {
        return new TransactionRun(database, lease);
    }

    private Ledger with(LeaseOptions changed) {
        return new Ledger(database, rewards, leases, changed);
    }

    /** The player is null unless this is a player's transaction. */
    private <T, E extends Exception> T acquireAndRun(List<String> names, String player, LedgerWork<T, E> unchecked) throws E {
        LedgerWork<T, E> work = checked(unchecked);
        if (isInTransaction()) {
            Transactions.Joined open = database.transactions.join();
            ThreadLeases.Use use = PoolStalls.awaitLease(() -> leases.take(names, options.within(database.transactions)));
            open.afterCompletion(use::close);
            return under(use.lease()).inJoined(open, tx -> {
                if (player != null) {
                    tx.lockPlayer(player);
                }
                return work.run(tx);
            });
        }
        database.refuseBesideSpringTransaction();
        try (PendingLease<ThreadLeases.Use> pending = leases.pending(names, options)) {
            return player == null ? under(null).inNew(pending, work) : under(null).inNewForPlayer(pending, player, work);
        }
    }

    private <T, E extends Exception> T run(Lease lease, LedgerWork<T, E> work) throws E {
        if (!isInTransaction()) {
            return under(lease).inNew(false, work);
        }
        return under(lease).inJoined(database.transactions.join(), work);
    }

    /** Lets the framework refuse work that could act on what its caller has read before the lease. */
    private <T, E extends Exception> LedgerWork<T, E> checked(LedgerWork<T, E> work) {
        Transactions.Caller caller = caller();
        return tx -> {
            Transactions.Check check = caller.enter(tx.lease(), leases.holderOf(tx.lease()).orElse(null));
            try (check) {
                return work.run(tx);
            }
        };
    }

    private Transactions.Caller caller() {
        return database.transactions.caller(options.allowsEarlierReads());
    }
}
