package leasestore.ledger;

import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import leasestore.ledger.RewardCalls.Reply;
import leasestore.ledger.ThreadLeases.Use;

/** One grant or spend outside a transaction: its lease, its statement, and the retries of both. */
final class GrantRun {
    private static final int MAX_STALE_LEASES = 3;
    private static final Duration USUAL_DELAY = Duration.ofMillis(20);

    private final Database database;
    private final Lanes lanes;
    private final ThreadLeases leases;
    private final LeaseOptions options;
    private final RewardRequest request;
    private final long startedAt = System.nanoTime();
    private boolean sharing;
    private boolean admitted;
    private int staleLeases;
    /** When the latest try began, or null. */
    private volatile Long triedAt;
    /** The request of the latest try, or null if it has none yet. */
    private volatile GrantQueue.Request latest;
    /** The first try that did not settle the request, or null. A takeover counts from its start. */
    private GrantQueue.Request unsettled;
    /** When the call gives up waiting for locks. It is null until a lone try has been blocked. */
    private Long blockedDeadline;
    /** The error of an earlier try that may have been committed, or null. */
    private SQLException lostReply;

    GrantRun(Database database, Lanes lanes, ThreadLeases leases, LeaseOptions options, RewardRequest request) {
        this.database = database;
        this.lanes = lanes;
        this.leases = leases;
        // Nothing can end a wait for the pool on the caller's thread, but the player's other calls must go on.
        this.options = options.holdingAtMost(database.callTimeout.plus(database.maxBlocked()));
        this.request = request;
        sharing = database.sharesStatements();
    }

    RequestResult run() {
        try {
            while (true) {
                Optional<RequestResult> result = underOneLease();
                if (result.isPresent()) {
                    return result.get();
                }
            }
        } catch (InterruptedException error) {
            throw failure(Lanes.interrupted(request, error));
        } catch (RuntimeException error) {
            throw failure(error);
        } finally {
            leaveAdmission();
        }
    }

    /** A failed repeat does not show that an earlier try stored nothing, unless the ledger has decided the request. */
    private RuntimeException failure(RuntimeException error) {
        boolean decided = SqlErrors.isRefusal(error)
            && !(error instanceof StaleTokenException || error instanceof TakeoverFailedException);
        if (lostReply == null || decided) {
            return error;
        }
        RuntimeException unknown = Autocommit.unknownOutcome(lostReply);
        unknown.addSuppressed(error);
        return unknown;
    }

    /** Returns nothing if the call must start again with a new lease. */
    private Optional<RequestResult> underOneLease() throws InterruptedException {
        if (unsettled == null) {
            admit();
        }
        boolean ownsLease = !leases.holds(Arguments.playerLease(request.player()));
        try (var lease = new PendingLease<>(options.maxWait(), this::acquire, Use::close)) {
            Reply reply = sendUntilSettled(lease).orElse(null);
            // The lease is given up meanwhile: the pool's connections may belong to transactions that wait for it.
            if (reply == null) {
                checkProgress();
                return Optional.empty();
            }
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

    private Use acquire(Duration wait) {
        Supplier<Use> acquire = () -> leases.takeForAutocommit(request.player(), options.waiting(wait), this::leaveAdmission, this::lacksConnection);
        return !sharing && Autocommit.isConnected(database) ? PoolStalls.awaitLease(acquire) : acquire.get();
    }

    /** Returns nothing if there was no connection in time. */
    private Optional<Reply> sendUntilSettled(PendingLease<Use> lease) throws InterruptedException {
        while (true) {
            Reply reply = send(lease).orElse(null);
            if (reply == null) {
                return Optional.empty();
            }
            GrantQueue.Request sent = latest;
            if (reply.error() == null || !SqlErrors.isConnectionFailure(reply.error())) {
                lanes.repliedAt = System.nanoTime();
            }
            database.metrics.tookOver(reply.takeovers());
            if (sent.isSettledBy(reply)) {
                if (queue() == lanes.loneGrants) {
                    lanes.newGrants.noteCollision(unsettled);
                }
                return Optional.of(reply);
            }
            prepareRepeat(sent, reply);
        }
    }

    private void prepareRepeat(GrantQueue.Request sent, Reply reply) throws InterruptedException {
        leaveAdmission();
        if (SqlErrors.sessionEnded(reply.error())) {
            lostReply = reply.error();
        }
        boolean wasLoneTry = !sharing || unsettled != null;
        unsettled = Objects.requireNonNullElse(unsettled, sent);
        if (!wasLoneTry) {
            return;
        }
        // After a takeover, the next try can succeed, so it must not expire behind other blocked calls.
        blockedDeadline = reply.takeovers() > 0 ? null : Objects.requireNonNullElse(blockedDeadline, sent.sentAt() + database.maxBlocked().toNanos());
        if (isBlockedTooLong()) {
            throw Lanes.blocked(request, reply.error());
        }
        Thread.sleep(Lanes.RETRY_PAUSE_MS);
    }

    private Optional<Reply> send(PendingLease<Use> lease) throws InterruptedException {
        lease.hold();
        latest = null;
        triedAt = System.nanoTime();
        // A queued request needs its token, so only a call that is sent alone can wait for the pool without its lease.
        if (sharing && queue().isStarved() && PoolStalls.hasLeaseWaiter()) {
            sharing = false;
            leaveAdmission();
        }
        if (sharing) {
            return queue().send(newRequest(lease), this::isBlockedTooLong);
        }
        if (blockedDeadline == null) {
            return Optional.of(sendAlone(lease));
        }
        return Optional.of(lanes.retryAlone(request, blockedDeadline, () -> sendAlone(lease)));
    }

    private Reply sendAlone(PendingLease<Use> lease) {
        try (Autocommit connection = lease.connect(() -> new Autocommit(database), Autocommit::close)) {
            return GrantQueue.sendAlone(connection, newRequest(lease));
        }
    }

    private GrantQueue.Request newRequest(PendingLease<Use> lease) {
        long blockedMs = unsettled == null ? 0 : TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - unsettled.sentAt());
        latest = new GrantQueue.Request(request, lease.get().lease(), blockedMs);
        return latest;
    }

    private boolean lacksConnection() {
        GrantQueue.Request current = latest;
        return triedAt != null && (current == null || !current.isSent()) && System.nanoTime() - triedAt > USUAL_DELAY.toNanos();
    }

    private GrantQueue queue() {
        if (unsettled == null) {
            return lanes.newGrants;
        }
        return blockedDeadline == null ? lanes.loneGrants : lanes.blockedGrants;
    }

    private boolean isBlockedTooLong() {
        long now = System.nanoTime();
        boolean timedOut = unsettled != null && now - unsettled.sentAt() >= database.callTimeout.toNanos();
        return timedOut || blockedDeadline != null && now - blockedDeadline >= 0;
    }

    /** A call with a statement of its own may hold a connection that the admitted calls are waiting for. */
    private void admit() throws InterruptedException {
        while (!admitted && sharing) {
            admitted = lanes.admission.tryAcquire(database.callTimeout.toNanos(), TimeUnit.NANOSECONDS);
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
        if (isBlockedTooLong()) {
            throw Lanes.blocked(request, null);
        }
        long now = System.nanoTime();
        if (Math.min(now - startedAt, now - lanes.repliedAt) >= database.callTimeout.toNanos()) {
            throw new BlockedException(request + " got no database connection within " + database.callTimeout.toMillis() + " ms", null);
        }
    }
}
