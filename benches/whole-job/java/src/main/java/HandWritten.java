import java.sql.Connection;
import java.sql.SQLException;
import java.util.UUID;
import javax.sql.DataSource;
import leasestore.ledger.Ledger;

/** The baseline of the Node.js benchmark: a Redis lock around BEGIN, four writes and COMMIT. The driver prepares them on the server. */
record HandWritten(RedisLock lock, DataSource pool) implements Subject.Payer {
    static final String SCHEMA = """
        CREATE TABLE resource_fence (resource text PRIMARY KEY, token bigint NOT NULL);
        CREATE TABLE reward_claim (
            claim_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, player_id bigint NOT NULL, reward_event_id text NOT NULL,
            fence_token bigint NOT NULL, status text NOT NULL DEFAULT 'applied', updated_at timestamptz NOT NULL DEFAULT now(),
            UNIQUE (player_id, reward_event_id));
        CREATE TABLE reward_ledger (
            id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, player_id bigint NOT NULL, reward_event_id text NOT NULL,
            amount bigint NOT NULL, created_at timestamptz NOT NULL DEFAULT now(), UNIQUE (player_id, reward_event_id))""";

    private static final String FENCE =
        "INSERT INTO resource_fence AS f VALUES (?, ?) ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE f.token <= excluded.token";
    private static final String CLAIM = "INSERT INTO reward_claim (player_id, reward_event_id, fence_token) VALUES (?, ?, ?) ON CONFLICT DO NOTHING";
    private static final String ENTRY = "INSERT INTO reward_ledger (player_id, reward_event_id, amount) VALUES (?, ?, ?)";
    private static final String CREDIT = "INSERT INTO wallet VALUES (?, ?) ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + excluded.gold";

    @Override
    public void pay(Job job) throws SQLException {
        String name = Ledger.playerLease(job.player());
        String owner = UUID.randomUUID().toString();
        long token = lock.acquire(name, owner);
        try (var connection = pool.getConnection()) {
            connection.setAutoCommit(false);
            if (!write(connection, FENCE, name, token)) {
                throw new IllegalStateException("the token is stale");
            }
            if (write(connection, CLAIM, job.player(), job.event(), token)) {
                write(connection, ENTRY, job.player(), job.event(), Job.GOLD);
                write(connection, CREDIT, job.player(), Job.GOLD);
            }
            connection.commit();
        }
        if (!lock.release(name, owner)) {
            throw new IllegalStateException("the lock was lost");
        }
    }

    private static boolean write(Connection connection, String sql, Object... values) throws SQLException {
        try (var statement = connection.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) {
                statement.setObject(i + 1, values[i]);
            }
            return statement.executeUpdate() > 0;
        }
    }
}
