package leasestore.ledger;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import leasestore.client.Lease;
import leasestore.ledger.RewardCalls.Reply;

/** One grant outside a transaction: its lease, its statement, and the retries of both. */
final class GrantRun {
    private static final Duration MAX_STALL = Duration.ofSeconds(30);
    private static final int MAX_STALE_LEASES = 3;

    private final Database database;
    private final Lanes lanes;
    private final ThreadLeases leases;
    private final LeaseOptions options;
    private final Grant grant;
    private final long startedAt = System.nanoTime();
    private boolean admitted;
    private int staleLeases;
    /** When the first blocked request was sent, or null. */
    private Long blockedAt;

    GrantRun(Database database, Lanes lanes, ThreadLeases leases, LeaseOptions options, Grant grant) {
        this.database = database;
        this.lanes = lanes;
        this.leases = leases;
        this.options = options;
        this.grant = grant;
    }

    GrantResult run() {
        try {
            while (true) {
                Optional<GrantResult> result = underOneLease();
                if (result.isPresent()) {
                    return result.get();
                }
            }
        } catch (InterruptedException error) {
            throw Lanes.interrupted(grant, error);
        } finally {
            leaveAdmission();
        }
    }

    /** Returns nothing if the grant must start again with a new lease. */
    private Optional<GrantResult> underOneLease() throws InterruptedException {
        if (blockedAt == null) {
            admit();
        }
        boolean ownsLease = !leases.holds(Ledger.playerLease(grant.player));
        try (ThreadLeases.Use use = leases.takeForGrant(grant, options, this::leaveAdmission)) {
            Lease lease = use.lease();
            Reply reply = sendUntilUnblocked(lease).orElse(null);
            // The lease is given up meanwhile: the pool's connections may belong to transactions that wait for it.
            if (reply == null) {
                checkProgress();
                return Optional.empty();
            }
            lanes.repliedAt = System.nanoTime();
            if (reply.result() != null) {
                return Optional.of(reply.result());
            }
            RuntimeException error = Autocommit.translate(database, reply.error());
            // If new tokens are stale too, the store is behind the database, which needs an operator.
            if (error instanceof StaleTokenException && ownsLease && ++staleLeases < MAX_STALE_LEASES) {
                return Optional.empty();
            }
            throw error;
        }
    }

    /** Returns nothing if there was no connection in time. */
    private Optional<Reply> sendUntilUnblocked(Lease lease) throws InterruptedException {
        while (true) {
            long sentAt = System.nanoTime();
            long blockedMs = blockedAt == null ? 0 : TimeUnit.NANOSECONDS.toMillis(sentAt - blockedAt);
            Optional<Reply> reply = send(new GrantQueue.Request(grant, lease, blockedMs));
            int takeovers = reply.map(Reply::takeovers).orElse(0);
            database.metrics.tookOver(takeovers);
            if (reply.isPresent() && !reply.get().isBlocked()) {
                return reply;
            }
            if (takeovers == 0 && blockedMs >= Lanes.MAX_BLOCKED.toMillis()) {
                throw Lanes.blocked(grant, null);
            }
            if (reply.isEmpty()) {
                return reply;
            }
            leaveAdmission();
            blockedAt = Objects.requireNonNullElse(blockedAt, sentAt);
            Thread.sleep(Lanes.RETRY_PAUSE_MS);
        }
    }

    private Optional<Reply> send(GrantQueue.Request request) throws InterruptedException {
        if (database.transactions.canShareStatements()) {
            return (blockedAt == null ? lanes.newGrants : lanes.blockedGrants).send(request);
        }
        if (blockedAt == null) {
            return Optional.of(GrantQueue.sendAlone(database, request));
        }
        return Optional.of(lanes.retryAlone(grant, blockedAt + Lanes.MAX_BLOCKED.toNanos(), () -> GrantQueue.sendAlone(database, request)));
    }

    /** A call with a statement of its own may hold a connection that the admitted calls are waiting for. */
    private void admit() throws InterruptedException {
        while (!admitted && database.transactions.canShareStatements()) {
            admitted = lanes.admission.tryAcquire(MAX_STALL.toNanos(), TimeUnit.NANOSECONDS);
            if (!admitted) {
                checkProgress();
            }
        }
    }

    private void leaveAdmission() {
        if (admitted) {
            admitted = false;
            lanes.admission.release();
        }
    }

    /** A long queue fails no call while it moves. */
    private void checkProgress() {
        long now = System.nanoTime();
        if (Math.min(now - startedAt, now - lanes.repliedAt) >= MAX_STALL.toNanos()) {
            throw new BlockedException(grant + " got no database connection within " + MAX_STALL.toSeconds() + " s", null);
        }
    }
}
