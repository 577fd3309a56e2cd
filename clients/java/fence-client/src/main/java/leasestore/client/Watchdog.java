package leasestore.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Renews a client's leases in batches, and ends them at their deadlines. Its own thread only keeps time: requests,
 * logging and loss callbacks run on others.
 */
final class Watchdog {
    private static final Logger LOG = LoggerFactory.getLogger(Watchdog.class);
    /** The store's limit for LEASE.MRENEW. */
    private static final int MAX_BATCH = 1_024;
    /** Timers are paused during a suspend, so the clock is read at least this often. */
    private static final long MAX_SLEEP = 250 * Clock.MILLISECOND;

    private final Renewals renewals;
    private final Cleanup cleanup;
    private final Clock clock;
    private final Set<Hold> holds = ConcurrentHashMap.newKeySet();
    private final AtomicLong wakeAt = new AtomicLong(Long.MAX_VALUE);
    private final Semaphore wakeUps = new Semaphore(0);
    private volatile boolean closed;

    Watchdog(Cluster cluster, Cleanup cleanup, Settings settings) {
        renewals = new Renewals(cluster, settings.requestTimeout());
        this.cleanup = cleanup;
        clock = settings.clock();
        Threads.POOL.execute(this::run);
    }

    void add(Hold hold) {
        holds.add(hold);
        wakeBy(hold.alarm());
    }

    void remove(Hold hold) {
        holds.remove(hold);
    }

    /** Returns the holds that have not been released and are not under scoped work. */
    List<Hold> plainHolds() {
        return holds.stream().filter(hold -> !hold.policy.scoped()).toList();
    }

    void close() {
        closed = true;
        wakeUps.release();
    }

    /** Takes no lock, so that a burst of acquires does not delay renewals. */
    private void wakeBy(long time) {
        if (time < wakeAt.getAndAccumulate(time, Math::min)) {
            wakeUps.release();
        }
    }

    private boolean sleep() throws InterruptedException {
        for (long now = clock.now(); !closed && now < wakeAt.get(); now = clock.now()) {
            wakeUps.tryAcquire(Math.min(wakeAt.get() - now, MAX_SLEEP), TimeUnit.NANOSECONDS);
        }
        wakeAt.set(Long.MAX_VALUE);
        return !closed;
    }

    private void run() {
        while (true) {
            try {
                if (!sleep()) {
                    return;
                }
                renewWhatIsDue();
            } catch (InterruptedException | RuntimeException | Error error) {
                // For example, no memory for a thread. Deadlines must still be reported.
                wakeBy(clock.now() + MAX_SLEEP);
                LOG.error("the watchdog failed and will continue", error);
            }
        }
    }

    private void renewWhatIsDue() {
        long now = clock.now();
        long next = Long.MAX_VALUE;
        boolean anyDue = holds.stream().anyMatch(hold -> hold.alarm() <= now);
        var due = new ArrayList<Hold>();
        for (Hold hold : holds) {
            if (anyDue && hold.remaining() > 0 && hold.joinRenewal(now)) {
                due.add(hold);
            }
            // In this order, a hold that another thread ends meanwhile is either dropped or visited again.
            long alarm = hold.alarm();
            if (hold.isLost()) {
                drop(hold);
            } else {
                next = Math.min(next, alarm);
            }
        }
        wakeBy(next);
        for (int from = 0; from < due.size(); from += MAX_BATCH) {
            List<Hold> batch = due.subList(from, Math.min(from + MAX_BATCH, due.size()));
            Threads.POOL.execute(() -> renew(batch));
        }
    }

    /** After its maximum hold, a lease expires as soon as its holder has had the usual margin to stop. */
    private void drop(Hold hold) {
        holds.remove(hold);
        if (clock.now() >= hold.maxHoldEnd()) {
            cleanup.send(hold.name, () -> hold.expireCommand(Window.margin(hold.ttl)));
        }
    }

    private void renew(List<Hold> batch) {
        var result = new CompletableFuture<Renewals.Answer>();
        result.thenAccept(Watchdog::apply).whenComplete((none, failure) -> reschedule(batch, failure));
        renewals.attempt(batch, result);
    }

    private static void apply(Renewals.Answer answer) {
        for (int i = 0; i < answer.sent().size(); i++) {
            Hold hold = answer.sent().get(i);
            Reply reply = answer.replies().item(i);
            switch (reply.text(0)) {
                case "renewed" -> hold.renewed(reply.sent(), reply.number(1));
                case "lost" -> hold.lose("the store ended it (" + reply.text(1) + ")");
                default -> throw reply.unexpected();
            }
        }
    }

    /** {@code failure} wraps the cause, or is null after a success. */
    private void reschedule(List<Hold> batch, Throwable failure) {
        if (failure != null) {
            long now = clock.now();
            double jitter = ThreadLocalRandom.current().nextDouble(0.5, 1);
            batch.forEach(hold -> hold.renewalFailed(now, jitter));
        }
        wakeBy(batch.stream().mapToLong(Hold::alarm).min().orElseThrow());
        if (failure != null) {
            String cause = failure.getCause().getMessage();
            LOG.warn("cannot renew {} lease(s), among them {}; retrying: {}", batch.size(), batch.get(0).name, cause);
        }
    }
}
