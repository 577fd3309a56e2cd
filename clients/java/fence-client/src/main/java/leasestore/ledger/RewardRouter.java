package leasestore.ledger;

import java.sql.SQLException;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;

/** Runs grants, voids and lookups in the thread's transaction if it has one, and otherwise in autocommit mode. */
final class RewardRouter {
    private final Database database;
    private final Transactions transactions;
    private final Lanes lanes;

    RewardRouter(Database database) {
        this.database = database;
        transactions = database.transactions;
        lanes = new Lanes(database);
    }

    GrantResult grant(Grant grant, ThreadLeases leases, LeaseOptions options) {
        return database.metrics.measureGrant(() -> route(grant.player,
            open -> grantIn(open, grant, leases, options),
            () -> new GrantRun(database, lanes, leases, options, grant).run()));
    }

    /** The player is null if it is not known. */
    VoidResult cancel(String player, RewardCalls.Voiding call) {
        return database.metrics.measureVoid(() -> route(player,
            open -> new TransactionRun(database, null).inJoined(open, tx -> tx.runVoid(call)),
            () -> new VoidRun(database, lanes, call).run()));
    }

    Optional<Reward> get(String player, String event) {
        return route(null,
            open -> new LedgerTransaction(open.connection(), database, null).get(player, event),
            () -> read(RewardCalls.get(player, event)).stream().findFirst());
    }

    private <T> T route(String lockedPlayer, Function<Transactions.Joined, T> joined, Supplier<T> alone) {
        Transactions.Joined open = transactions.isActive() ? transactions.join() : null;
        if (lockedPlayer != null) {
            database.openFences.checkPlayer(lockedPlayer, open == null ? null : open.connection());
        }
        if (open != null) {
            return joined.apply(open);
        }
        transactions.beforeWait();
        return alone.get();
    }

    /** The wait for the lease is short, because the transaction keeps its connection meanwhile. */
    private GrantResult grantIn(Transactions.Joined open, Grant grant, ThreadLeases leases, LeaseOptions options) {
        ThreadLeases.Use use = leases.takeForGrant(grant, options.waitingAtMost(Lanes.MAX_BLOCKED).within(transactions), () -> {});
        open.afterCompletion(use::close);
        return new TransactionRun(database, use.lease()).inJoined(open, tx -> tx.runGrant(grant));
    }

    private <T> List<T> read(Call<T> call) {
        try (var connection = new Autocommit(database)) {
            return connection.run(call);
        } catch (SQLException error) {
            throw database.translate(error, null);
        }
    }
}
