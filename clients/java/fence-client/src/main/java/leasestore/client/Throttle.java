package leasestore.client;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Bounds the requests of one kind that are in flight. Further ones wait in order of arrival. That wait counts against
 * their timeout only while the store is not answering.
 */
final class Throttle {
    /** Enough to fill a commit, and few enough for a slow store to answer within the request timeout. */
    static final int MAX_IN_FLIGHT = 256;

    interface Attempt {
        Reply run() throws CallFailure, InterruptedException;
    }

    private record Outage(long since, CallFailure cause) {}

    final Permits permits = new Permits(MAX_IN_FLIGHT);
    private final Clock clock;
    private final long operationTimeout;
    /** Null if the latest attempt was answered. */
    private volatile Outage outage;

    Throttle(Settings settings) {
        clock = settings.clock();
        operationTimeout = settings.operationTimeout();
    }

    Reply call(Retry retry, Attempt attempt) throws CallFailure, InterruptedException {
        CountDownLatch permit = permits.request();
        try {
            if (permit.getCount() > 0) {
                await(permit, retry);
            }
            return observe(attempt);
        } finally {
            permits.release(permit);
        }
    }

    private void await(CountDownLatch permit, Retry retry) throws CallFailure, InterruptedException {
        long arrived = clock.now();
        while (true) {
            Outage current = outage;
            long now = clock.now();
            long healthyUntil = current == null ? now : current.since();
            long timeLeft = Math.max(retry.deadline(), healthyUntil + operationTimeout) - now;
            if (timeLeft <= 0) {
                throw current.cause().asNotSent();
            }
            if (permit.getCount() == 0) {
                retry.postpone(Math.max(0, healthyUntil - arrived));
                return;
            }
            permit.await(timeLeft, TimeUnit.NANOSECONDS);
        }
    }

    private Reply observe(Attempt attempt) throws CallFailure, InterruptedException {
        long started = clock.now();
        try {
            Reply reply = attempt.run();
            outage = null;
            return reply;
        } catch (CallFailure failure) {
            Outage current = outage;
            outage = failure.isRefusal() ? null : new Outage(current == null ? started : current.since(), failure);
            throw failure;
        }
    }
}
