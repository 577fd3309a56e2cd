package leasestore.client;

import java.util.concurrent.atomic.AtomicReference;

/** Tells a failover from an outage. A failed attempt starts a probe, which runs until the store answers or the client closes. */
final class OutageMonitor {
    private record Suspicion(long since, CallFailure cause) {}

    private final Settings settings;
    private final Runnable ping;
    private final AtomicReference<Suspicion> suspicion = new AtomicReference<>();

    OutageMonitor(Settings settings, Runnable ping) {
        this.settings = settings;
        this.ping = ping;
    }

    void failed(CallFailure failure) {
        if (!failure.isRefusal() && suspicion.compareAndSet(null, new Suspicion(settings.clock().now(), failure))) {
            Threads.POOL.execute(this::probe);
        }
    }

    /** Throws if the store has been unavailable for the operation timeout. */
    void check(String operation) {
        Suspicion current = suspicion.get();
        if (current == null) {
            return;
        }
        long lasted = settings.clock().now() - current.since();
        if (lasted >= settings.operationTimeout()) {
            throw new StoreUnavailableException("cannot %s: lease-store has been unavailable for %d ms: %s"
                .formatted(operation, lasted / Clock.MILLISECOND, current.cause().getMessage()), current.cause());
        }
    }

    /** Counts the outage from the start of an acquire that has used up its attempts. */
    void confirm() {
        long since = settings.clock().now() - settings.operationTimeout();
        suspicion.updateAndGet(current -> current == null ? null : new Suspicion(Math.min(since, current.since()), current.cause()));
    }

    private void probe() {
        try {
            boolean unavailable = true;
            while (unavailable) {
                unavailable = isUnavailable();
            }
        } finally {
            suspicion.set(null);
        }
    }

    /** The ping pauses between its attempts. */
    private boolean isUnavailable() {
        try {
            ping.run();
            return false;
        } catch (LeaseException error) {
            return error instanceof StoreUnavailableException || error instanceof UnknownOutcomeException;
        }
    }
}
