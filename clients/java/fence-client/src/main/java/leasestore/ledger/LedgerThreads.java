package leasestore.ledger;

import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The ledger's background threads. None of them keeps the JVM alive. */
final class LedgerThreads {
    /** Starts each task at once, so that none waits behind a blocked one. */
    static final Executor POOL =
        new ThreadPoolExecutor(0, Integer.MAX_VALUE, 5, TimeUnit.SECONDS, new SynchronousQueue<>(), LedgerThreads::daemon);

    private LedgerThreads() {}

    private static Thread daemon(Runnable task) {
        var thread = new Thread(null, task, "fence-client-ledger", 0, false);
        thread.setDaemon(true);
        thread.setContextClassLoader(LedgerThreads.class.getClassLoader());
        return thread;
    }
}
