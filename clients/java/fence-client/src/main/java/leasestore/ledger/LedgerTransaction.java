package leasestore.ledger;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.client.UnknownOutcomeException;
import leasestore.ledger.JsonCalls.Subject;

/**
 * The ledger's operations in one open transaction. It is not thread-safe. A refused read, grant, spend, void or partial refund stores nothing,
 * so the work can catch its exception and continue. After a stale or blocked fence, or another database error, the transaction can only roll back.
 */
public final class LedgerTransaction {
    /** Converts a row of a query. */
    @FunctionalInterface
    public interface RowMapper<T> {
        /** Reads the current row. */
        T map(ResultSet row) throws SQLException;
    }

    /** The transaction's count so far. It is null, which JDBC reads as zero, before the first takeover. */
    private static final String TAKEOVERS = "nullif(current_setting('reward.takeovers', true), '')::integer";
    /** A select list that shortens the lock waits of the calls in the middle, without another round trip. */
    private static final String WITH_LOCK_TIMEOUT = "set_config('reward.own_lock_timeout', current_setting('lock_timeout'), true), "
        + "set_config('lock_timeout', '%sms', true), %s, set_config('lock_timeout', current_setting('reward.own_lock_timeout'), true)";

    private final Connection connection;
    private final Database database;
    private final Lease lease;
    /** Null until the first call. */
    private Schema schema;
    private boolean fenced;
    private LockWait.Limit lockLimit = LockWait.Limit.FULL;
    /** Null while the session's own setting applies. */
    private Duration lockTimeout;
    /** Null unless the work has selected them with its last statement. */
    Commit.Facts commitFacts;
    /** Null until the transaction is fenced. */
    Commit.Facts fenceFacts;
    private boolean isCommittedByCaller;
    private volatile boolean ended;

    LedgerTransaction(Connection connection, Database database, Lease lease) {
        this.connection = Objects.requireNonNull(connection, "connection");
        this.database = database;
        this.lease = lease;
    }

    /** Fences a transaction that the caller has begun on its own connection. The lease may be null. */
    static LedgerTransaction ofCaller(Connection connection, Database database, Lease lease) {
        var tx = new LedgerTransaction(connection, database, lease);
        tx.isCommittedByCaller = true;
        return tx.takeOver(false);
    }

    /** Like {@link Ledger#grant}, in this transaction and under its lease. In a transaction without a lease, the grant is unfenced. */
    public GrantResult grant(Grant grant) {
        return apply(grant.request).grant();
    }

    /** Like {@link Ledger#spend}, in this transaction and under its lease. */
    public SpendResult spend(Spend spend) {
        return apply(spend.request).spend();
    }

    /** Makes the player's grants, spends and voids wait for this transaction. Call it before reading the player's balance. */
    public void lockPlayer(String player) {
        lockPlayer(player, "");
    }

    /** {@code moreColumns} starts with a comma, and saves a round trip. */
    void lockPlayer(String player, String moreColumns) {
        Text.checked("the player id", player);
        try {
            rows("SELECT " + limited(checkedSchema().quoted() + ".ledger_lock_player(?::text)") + moreColumns, null, row -> null, player);
        } catch (SQLException error) {
            throw database.translate(error, lease);
        }
        database.openFences.lockedPlayers(connection).putIfAbsent(player, lease);
    }

    /** Like {@link #lockPlayer(String)}. */
    public void lockPlayer(long player) {
        lockPlayer(Long.toString(player));
    }

    /** Like {@link #lockPlayer(String)}. */
    public void lockPlayer(UUID player) {
        lockPlayer(Objects.toString(player, null));
    }

    /** Like {@link Ledger#voidEvent(String, String, String)}, in this transaction. */
    public VoidResult voidEvent(String player, String event, String reason) {
        return reverse(JsonCalls.voidOf(Subject.of(player, event), reason));
    }

    /** Like {@link #voidEvent(String, String, String)}. */
    public VoidResult voidEvent(long player, String event, String reason) {
        return voidEvent(Long.toString(player), event, reason);
    }

    /** Like {@link #voidEvent(String, String, String)}. */
    public VoidResult voidEvent(UUID player, String event, String reason) {
        return voidEvent(Objects.toString(player, null), event, reason);
    }

    /** Like {@link Ledger#voidSource}, in this transaction. */
    public VoidResult voidSource(String sourceKey, String reason) {
        return reverse(JsonCalls.voidOf(Subject.of(sourceKey), reason));
    }

    /** Like {@link Ledger#refundPart}, in this transaction. */
    public PartialRefundResult refundPart(String sourceKey, long refunded, long price, String reason) {
        return reverse(JsonCalls.refundPart(sourceKey, refunded, price, reason));
    }

    /** Like {@link Ledger#retryOwed(String)}, in this transaction. */
    public RetryResult retryOwed(String sourceKey) {
        return reverse(JsonCalls.retryOwed(Subject.of(sourceKey)));
    }

    /** Like {@link #retryOwed(String)}, for an event. */
    public RetryResult retryOwed(String player, String event) {
        return reverse(JsonCalls.retryOwed(Subject.of(player, event)));
    }

    /** Like {@link #retryOwed(String, String)}. */
    public RetryResult retryOwed(long player, String event) {
        return retryOwed(Long.toString(player), event);
    }

    /** Like {@link #retryOwed(String, String)}. */
    public RetryResult retryOwed(UUID player, String event) {
        return retryOwed(Objects.toString(player, null), event);
    }

    /** Like {@link Ledger#get(String, String)}, in this transaction. */
    public Optional<Reward> get(String player, String event) {
        return get(Subject.of(player, event));
    }

    /** Like {@link #get(String, String)}. */
    public Optional<Reward> get(long player, String event) {
        return get(Long.toString(player), event);
    }

    /** Like {@link #get(String, String)}. */
    public Optional<Reward> get(UUID player, String event) {
        return get(Objects.toString(player, null), event);
    }

    /** Like {@link Ledger#getPurchase}, in this transaction. */
    public Optional<Reward> getPurchase(String sourceKey) {
        return get(Subject.of(sourceKey));
    }

    /** Like {@link Ledger#balance(String, String)}, including the changes of this transaction. */
    public long balance(String player, String item) {
        return callLedger(() -> JsonCalls.balance(this::read, player, item));
    }

    /** Like {@link #balance(String, String)}. */
    public long balance(long player, String item) {
        return balance(Long.toString(player), item);
    }

    /** Like {@link #balance(String, String)}. */
    public long balance(UUID player, String item) {
        return balance(Objects.toString(player, null), item);
    }

    /** Like {@link Ledger#balances(String)}, including the changes of this transaction. */
    public Map<String, Long> balances(String player) {
        return callLedger(() -> JsonCalls.balances(this::read, player));
    }

    /** Like {@link #balances(String)}. */
    public Map<String, Long> balances(long player) {
        return balances(Long.toString(player));
    }

    /** Like {@link #balances(String)}. */
    public Map<String, Long> balances(UUID player) {
        return balances(Objects.toString(player, null));
    }

    /** Like {@link Ledger#history}, including the entries of this transaction. */
    public HistoryPage history(History page) {
        return callLedger(() -> page.read(this::read));
    }

    /** Runs a query with {@code ?} placeholders, and returns its rows. */
    public <T> List<T> query(String sql, RowMapper<T> mapper, Object... parameters) {
        try {
            return rows(sql, null, mapper, parameters);
        } catch (SQLException error) {
            throw SqlErrors.translate(error, lease);
        }
    }

    /** Runs a statement with {@code ?} placeholders, and returns the number of rows that it changed. */
    public int update(String sql, Object... parameters) {
        try (var statement = connection().prepareStatement(sql)) {
            Jdbc.bind(statement, parameters);
            limit(statement, null);
            return statement.executeUpdate();
        } catch (SQLException error) {
            throw SqlErrors.translate(error, lease);
        }
    }

    /**
     * Commits a transaction from {@link Ledger#join} or {@link Ledger#fence(Connection, Lease)}, within the ledger's call timeout. Call it instead
     * of {@link Connection#commit}, which reports a success for a failed transaction, and for a commit that no synchronous standby has.
     * After an exception, roll back.
     *
     * @throws UnknownOutcomeException if the reply was lost, or the wait for a standby was canceled; repeat the transaction with the same ids
     * @throws RolledBackException if a statement had failed the transaction
     * @throws IllegalStateException if the ledger or Spring began the transaction
     */
    public void commit() {
        if (!isCommittedByCaller) {
            throw new IllegalStateException("the ledger or Spring commits this transaction when its work returns; remove the call of commit()");
        }
        Connection open = connection();
        end();
        new TransactionRun(database, lease).commit(open);
    }

    /** Returns the transaction's connection. Do not commit, roll back or close it. */
    public Connection connection() {
        if (ended) {
            throw new NoTransactionException("this ledger transaction has ended");
        }
        try {
            if (connection.getAutoCommit()) {
                throw new NoTransactionException("the connection is not in a transaction; call setAutoCommit(false) first");
            }
        } catch (SQLException error) {
            throw SqlErrors.translate(error, lease);
        }
        return connection;
    }

    /**
     * Returns the lease that fences this transaction.
     *
     * @throws IllegalStateException if there is none
     */
    public Lease lease() {
        if (lease == null) {
            throw new IllegalStateException("this transaction has no lease; use Ledger.transaction or Ledger.fence");
        }
        return lease;
    }

    /** Checks that a transaction is open, and fences it. */
    LedgerTransaction takeOver(boolean allowStale) {
        connection();
        fence(allowStale, null);
        return this;
    }

    /** Runs calls of {@link #takeOver} and {@link #lockPlayer} within the limit. A timeout that is not null replaces lock_timeout. */
    void lockWithin(LockWait.Limit limit, Duration timeout, Consumer<LedgerTransaction> locks) {
        lockLimit = limit;
        lockTimeout = timeout;
        try {
            locks.accept(this);
        } finally {
            lockLimit = LockWait.Limit.FULL;
            lockTimeout = null;
        }
    }

    /** Returns whether the transaction has a lease, and has yet to pass its fence. */
    boolean lacksFence() {
        return lease != null && !fenced;
    }

    /** Returns the session's lock_timeout, if it has one. */
    Optional<Duration> sessionLockTimeout() {
        String sql = "SELECT (1000 * date_part('epoch', current_setting('lock_timeout')::interval))::bigint";
        long millis = withCallTimeout(() -> rows(sql, null, row -> row.getLong(1))).get(0);
        return millis == 0 ? Optional.empty() : Optional.of(Duration.ofMillis(millis));
    }

    void end() {
        ended = true;
    }

    RequestResult runRequest(RewardRequest request) {
        return callWallet(request, () -> run(RewardCalls.apply(request, lease), database.maxBlocked()).get(0));
    }

    Optional<Reward> get(Subject subject) {
        return callLedger(() -> JsonCalls.get(this::read, subject));
    }

    Refund runReversal(Reversal<?> call) {
        return callWallet(call, () -> call.run(this::call, database.maxBlocked()));
    }

    /** The ledger may be missing or older than this client. */
    Schema findSchema() {
        return withCallTimeout(() -> database.schema(connection));
    }

    Schema checkedSchema() {
        if (schema == null) {
            try {
                schema = database.checkedSchema(connection());
            } catch (SQLException error) {
                throw database.translate(error, lease);
            }
        }
        return schema;
    }

    <T> T withCallTimeout(Jdbc.Work<T> work) {
        try {
            return Jdbc.withTimeout(connection(), database.callTimeout, work);
        } catch (SQLException error) {
            throw database.translate(error, lease);
        }
    }

    private <T> T callLedger(Jdbc.Work<T> work) {
        checkedSchema();
        return withCallTimeout(work);
    }

    private RequestResult apply(RewardRequest request) {
        return database.metrics.measureRequest(request, () -> runRequest(request));
    }

    private <T> T reverse(Reversal<T> call) {
        return call.measure(database.metrics, () -> runReversal(call));
    }

    /** Fences each name of the lease, in a fixed order to avoid deadlocks. The timeout may be null. */
    private void fence(boolean allowStale, Duration timeout) {
        if (lease == null || fenced) {
            return;
        }
        try {
            for (String name : lease.names().stream().sorted().toList()) {
                if (!fenceWithoutSearch(name, allowStale, timeout)) {
                    fence(checkedSchema(), null, name, allowStale, timeout);
                }
            }
        } catch (SQLException error) {
            throw database.translate(error, lease);
        }
        fenced = true;
    }

    /** A transaction's first statement saves the search for the ledger, if the search path is still the same. Returns whether it has fenced. */
    private boolean fenceWithoutSearch(String name, boolean allowStale, Duration timeout) throws SQLException {
        boolean isFirst = Driver.transactionState(connection) == Driver.TransactionState.IDLE;
        Database.Found only = isFirst ? database.onlyFound(connection).orElse(null) : null;
        try {
            if (only != null && fence(only.schema(), only.searchPath(), name, allowStale, timeout)) {
                schema = only.schema();
                return true;
            }
        } catch (SQLException error) {
            if (!(database.translate(error, lease) instanceof SchemaException)) {
                throw error;
            }
            // Another tenant's role may be unable to use that schema. The transaction has nothing to lose yet.
            connection.rollback();
        }
        return false;
    }

    /** Returns false, and does nothing, if a search path is given and the connection has another. */
    private boolean fence(Schema ledger, String searchPath, String name, boolean allowStale, Duration timeout) throws SQLException {
        String sql = "SELECT " + TAKEOVERS + " AS earlier, " + limited(fenceCalls(ledger, allowStale)) + ", " + TAKEOVERS + " AS total, "
            + Commit.Facts.COLUMNS + " FROM (SELECT ?::text AS name, ?::bigint AS token, ?::boolean AS allow_stale) lease"
            + " WHERE coalesce(current_schemas(false)::text = ?::text, true)";
        List<Integer> takeovers = rows(sql, timeout, row -> {
            fenceFacts = Commit.Facts.read(row);
            return row.getInt("total") - row.getInt("earlier");
        }, name, lease.token(name), allowStale, searchPath);
        takeovers.forEach(database.metrics::tookOver);
        return !takeovers.isEmpty();
    }

    /** ledger_take_over ignores a short lock_timeout. ledger_fence obeys it, but neither marks the transaction nor accepts a stale token. */
    private String fenceCalls(Schema ledger, boolean allowStale) {
        String prefix = ledger.quoted() + ".";
        String wait = lockLimit == LockWait.Limit.FULL ? "" : ", wait => '0'";
        String takeOver = prefix + "ledger_take_over(name, token, allow_stale => allow_stale" + wait + ")";
        return lockLimit == LockWait.Limit.BRIEF && !allowStale ? prefix + "ledger_fence(name, token), " + takeOver : takeOver;
    }

    private String limited(String calls) {
        return lockTimeout == null ? calls : WITH_LOCK_TIMEOUT.formatted(lockTimeout.toMillis(), calls);
    }

    Optional<String> walletGuardProblem() {
        return callLedger(() -> database.walletGuard.problem(this::read));
    }

    private <T> T callWallet(Object name, Supplier<T> statement) {
        database.transactions.wroteEntries();
        try {
            return callLedger(() -> {
                fence(false, database.maxBlocked());
                database.walletGuard.beforeWrite(connection(), checkedSchema(), this::walletGuardProblem);
                database.transactions.beforeWallet();
                return statement.get();
            });
        } catch (LedgerException error) {
            throw SqlErrors.causes(error).anyMatch(SqlErrors::isBlocked) ? Lanes.blocked(name, error.getCause()) : error;
        }
    }

    <T> List<T> call(Call<T> call) {
        Text.checkUnicode("an argument", Arrays.deepToString(call.arguments()));
        return run(call, null);
    }

    private <T> List<T> run(Call<T> call, Duration timeout) {
        try {
            return rows(call.sql(checkedSchema()), timeout, call.mapper(), call.arguments());
        } catch (SQLException error) {
            throw database.translate(error, lease);
        }
    }

    /** No error of a read fails the transaction. */
    private <T> List<T> read(Call<T> call) throws SQLException {
        return Jdbc.inSavepoint(connection(), call.sql(checkedSchema()), sql -> {
            try (var statement = connection.prepareStatement(sql)) {
                Jdbc.bind(statement, call.arguments());
                limit(statement, null);
                return Jdbc.execute(statement, call.mapper());
            }
        });
    }

    private <T> List<T> rows(String sql, Duration timeout, RowMapper<T> mapper, Object... parameters) throws SQLException {
        try (var statement = connection().prepareStatement(sql)) {
            Jdbc.bind(statement, parameters);
            limit(statement, timeout);
            return Jdbc.rows(statement.executeQuery(), mapper);
        }
    }

    /** Applies the statement's timeout, which may be null, or the transaction's if that is shorter. JDBC takes whole seconds. */
    private void limit(PreparedStatement statement, Duration timeout) throws SQLException {
        Optional<Duration> timeLeft = Stream.concat(Stream.ofNullable(timeout), database.transactions.timeLeft().stream()).min(Duration::compareTo);
        if (timeLeft.isPresent()) {
            statement.setQueryTimeout((int) timeLeft.get().plusMillis(999).toSeconds());
        }
    }
}
