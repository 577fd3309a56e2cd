package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;
import leasestore.client.Lease;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A ledger's database, and what the ledger has learned about it. */
final class Database {
    record Found(String searchPath, Schema schema) {}

    private static final Logger LOG = LoggerFactory.getLogger(Database.class);
    private static final Pattern SUPPORTED = Pattern.compile("postgres|enterprisedb", Pattern.CASE_INSENSITIVE);
    private static final String READ_COMMITTED = "SHOW transaction_isolation; SET TRANSACTION ISOLATION LEVEL READ COMMITTED";

    final Transactions transactions;
    /** Null unless the user named the schema. */
    final Schema named;
    final Metrics metrics;
    final Duration callTimeout;
    final Duration transactionTimeout;
    final boolean allowsOpenTransactions;
    /** Shared with the ledgers that options derive from this one, so that they warn once in all. */
    private final FailoverSettings failoverSettings;
    final Standby standby = new Standby();
    final LeakedTransactions leaks = new LeakedTransactions(this);
    final OpenFences openFences = new OpenFences();
    final WalletGuard walletGuard = new WalletGuard(this);
    final LockWait.Permits lockWaits = new LockWait.Permits();
    /** The classes of the pricers that have been used with each gateway name and kind. */
    final Map<List<String>, Set<Class<?>>> pricers = new ConcurrentHashMap<>();
    /** The ids of the attempts that sweeps are continuing. Other sweeps skip them, so that a stuck order keeps only one thread. */
    final Set<String> sweptAttempts = ConcurrentHashMap.newKeySet();
    /** Null unless the user has opted in or out. */
    private final Boolean sharing;
    /** The ledger of each database and search path, because a data source can select either by tenant. */
    private final Map<String, Found> found = new ConcurrentHashMap<>();
    /** The URL and schema of each ledger whose version has passed its check. */
    private final Set<String> checked = ConcurrentHashMap.newKeySet();
    private final AtomicBoolean overridesIsolation = new AtomicBoolean();
    private final AtomicBoolean warnedOfOtherLedgers = new AtomicBoolean();
    /** The ledger of the calls that can share statements, once it is found. */
    private volatile Schema sharedSchema;
    /** The schema of the latest call, whose database was checked to be PostgreSQL. Error messages name it. */
    private volatile Schema latestSchema = Schema.DEFAULT;
    /** Null until the first call, because a pool can be configured after the ledger is created. */
    private volatile Boolean plain;

    Database(Transactions transactions) {
        this(Objects.requireNonNull(transactions, "transactions"), null, new Metrics(List.of()), Duration.ofSeconds(30), TimeLimit.DEFAULT,
            null, false, new FailoverSettings());
    }

    private Database(Transactions transactions, Schema named, Metrics metrics, Duration callTimeout, Duration transactionTimeout,
                     Boolean sharing, boolean allowsOpenTransactions, FailoverSettings failoverSettings) {
        this.transactions = transactions;
        this.named = named;
        this.metrics = metrics;
        this.callTimeout = callTimeout;
        this.transactionTimeout = transactionTimeout;
        this.sharing = sharing;
        this.allowsOpenTransactions = allowsOpenTransactions;
        this.failoverSettings = failoverSettings;
    }

    Database withSchema(Schema schema) {
        return new Database(transactions, schema, metrics, callTimeout, transactionTimeout, sharing, allowsOpenTransactions, failoverSettings);
    }

    Database withListener(LedgerListener listener) {
        return new Database(transactions, named, metrics.with(listener), callTimeout, transactionTimeout, sharing, allowsOpenTransactions, failoverSettings);
    }

    Database withCallTimeout(Duration timeout) {
        return new Database(transactions, named, metrics, timeout, transactionTimeout, sharing, allowsOpenTransactions, failoverSettings);
    }

    Database withTransactionTimeout(Duration timeout) {
        return new Database(transactions, named, metrics, callTimeout, timeout, sharing, allowsOpenTransactions, failoverSettings);
    }

    Database withSharing(boolean share) {
        return new Database(transactions, named, metrics, callTimeout, transactionTimeout, share, allowsOpenTransactions, failoverSettings);
    }

    Database withOpenTransactions(boolean allow) {
        return new Database(transactions, named, metrics, callTimeout, transactionTimeout, sharing, allow, failoverSettings);
    }

    /** Returns whether another thread may send this thread's statement. */
    boolean sharesStatements() {
        return !Boolean.FALSE.equals(sharing) && transactions.canShareStatements() && hasPlainPool() && !callsNeedTransactions();
    }

    /** Returns whether a call in autocommit mode could miss the tenant that the application selects for each transaction. */
    boolean callsNeedTransactions() {
        return !Boolean.TRUE.equals(sharing) && transactions.preparer().isPresent();
    }

    /** Neither choice is safe for every application: one can pay the wrong tenant, and the other can empty the pool. */
    Optional<String> sharingProblem() {
        return transactions.preparer().filter(type -> sharing == null).map(type -> type.getName() + " runs as each transaction begins, where it "
            + "can select a tenant. If it selects none, set lease-store.ledger.share-statements=true. Otherwise set it to false: each ledger call "
            + "then runs in a transaction, and needs a second connection after a commit. For a Ledger bean of your own, call shareStatements");
    }

    /** Calls check this each time, because a data source can select a pool by tenant. */
    Optional<String> poolProblem() {
        try {
            return Optional.of("HikariCP has a schema and no autocommit, so a rollback returns a connection to the default schema, whose wallet "
                + "would then be paid; remove HikariCP's schema, and add currentSchema to the JDBC URL")
                .filter(problem -> DataSources.canLoseSchema(transactions.dataSource()));
        } catch (UnsupportedOperationException onlyTransactionsWork) {
            return Optional.empty();
        }
    }

    /** A ledger on a data source would write on a second connection, and its entries would outlast the transaction's rollback. */
    void refuseBesideSpringTransaction() {
        if (transactions instanceof JdbcTransactions && DataSources.hasSpringTransaction(transactions.dataSource())) {
            throw new IllegalStateException("this ledger was created on a data source, so it cannot join the open Spring transaction, and its "
                + "writes would survive a rollback; inject the Ledger bean, or use Ledger.create(client, new SpringTransactions(manager)). "
                + "Spring also reports the transaction as open during afterCommit; move such a call to afterCompletion, for STATUS_COMMITTED");
        }
    }

    /** Returns whether the pool is recognized as plain, or the user has declared it so. */
    boolean hasPlainPool() {
        if (plain == null) {
            plain = Boolean.TRUE.equals(sharing) || DataSources.isPlain(transactions.dataSource());
        }
        return plain;
    }

    /** Returns how long a call waits for other transactions' locks. */
    Duration maxBlocked() {
        return callTimeout.compareTo(Lanes.MAX_BLOCKED) < 0 ? callTimeout : Lanes.MAX_BLOCKED;
    }

    /** Searches in each call until it has found a ledger, because another program may install one meanwhile. */
    Schema schema(Connection connection) throws SQLException {
        Schema known = knownSchema().orElse(null);
        if (known != null && known == latestSchema) {
            return known;
        }
        checkProduct(connection);
        Schema schema = known == null ? find(connection) : known;
        latestSchema = schema;
        return schema;
    }

    /** Like {@link #schema}, and refuses a ledger that is missing or older than this client. It must not run under another call's timeout. */
    Schema checkedSchema(Connection connection) throws SQLException {
        poolProblem().ifPresent(problem -> {
            throw new IllegalStateException(problem);
        });
        Schema schema = Jdbc.withTimeout(connection, callTimeout, () -> schema(connection));
        String place = place(connection, schema);
        if (!checked.contains(place)) {
            Jdbc.withTimeout(connection, callTimeout, () -> schema.checkVersion(connection));
            failoverSettings.checkOnce(connection, callTimeout, schema);
            checked.add(place);
        }
        return schema;
    }

    /** Identifies a ledger among those that a data source can reach. */
    static String place(Connection connection, Schema schema) throws SQLException {
        return connection.getMetaData().getURL() + schema.quoted();
    }

    /** Returns this thread's schema, if that is known without a connection. */
    Optional<Schema> knownSchema() {
        return Optional.ofNullable(named == null && sharesStatements() ? sharedSchema : named);
    }

    /** Returns the ledger that a search would find again, if all searches so far have had one search path in this connection's database. */
    Optional<Found> onlyFound(Connection connection) throws SQLException {
        Found only = found.size() == 1 ? found.values().iterator().next() : null;
        return Optional.ofNullable(only != null && checked.contains(place(connection, only.schema)) && poolProblem().isEmpty() ? only : null);
    }

    Schema latestSchema() {
        return latestSchema;
    }

    /** Must come first in a transaction. */
    void useReadCommitted(Connection connection) throws SQLException {
        prepare(connection, READ_COMMITTED);
    }

    /** Like {@link #useReadCommitted}, for a transaction that the ledger has begun. The server ends it if its worker pauses. */
    void prepareOwn(Connection connection) throws SQLException {
        prepare(connection, READ_COMMITTED + "; SELECT " + TimeLimit.limitPauses(transactionTimeout));
    }

    private void prepare(Connection connection, String statements) throws SQLException {
        checkProduct(connection);
        String level = Jdbc.withTimeout(connection, callTimeout, () -> Jdbc.text(connection, statements));
        if (!level.equals("read committed")) {
            overrideIsolation();
        }
    }

    boolean overridesIsolation() {
        return overridesIsolation.get();
    }

    void overrideIsolation() {
        if (!overridesIsolation.getAndSet(true)) {
            LOG.warn("the connections' default isolation level is not READ COMMITTED, which the ledger requires and uses instead. The wallet function"
                + " and your statements in the ledger's transactions do not run at SERIALIZABLE or REPEATABLE READ; lock the rows that they depend on");
        }
    }

    /** Translates the error of a ledger function. The lease may be null. */
    RuntimeException translate(SQLException error, Lease lease) {
        return latestSchema.translate(error, lease);
    }

    private Schema find(Connection connection) throws SQLException {
        String searchPath = Jdbc.text(connection, "SELECT current_schemas(false)::text");
        String place = connection.getMetaData().getURL() + searchPath;
        if (!found.containsKey(place)) {
            Schema.Search search = Schema.find(connection);
            if (!search.installed()) {
                return search.schema();
            }
            found.putIfAbsent(place, new Found(searchPath, search.schema()));
            if (search.warning() != null && !warnedOfOtherLedgers.getAndSet(true)) {
                LOG.warn(search.warning());
            }
        }
        if (sharesStatements()) {
            sharedSchema = found.get(place).schema;
        }
        return found.get(place).schema;
    }

    /** An application's tests can replace its database with one that has no ledger. A failure is left to the next statement. */
    static boolean isSupported(Connection connection) {
        try {
            return SUPPORTED.matcher(connection.getMetaData().getDatabaseProductName()).find();
        } catch (SQLException unknown) {
            return true;
        }
    }

    static void checkProduct(Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        if (!SUPPORTED.matcher(product).find()) {
            throw new SchemaException("the ledger supports only PostgreSQL, and this database is " + product
                + "; with MySQL or MariaDB, take leases with FenceClient and fence your own writes", null);
        }
    }
}
