package leasestore.client;

import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The client's background threads. None of them keeps the JVM alive. */
final class Threads {
    /** Starts each task at once, so that none waits behind a blocked one. */
    static final Executor POOL = new ThreadPoolExecutor(0, Integer.MAX_VALUE, 5, TimeUnit.SECONDS, new SynchronousQueue<>(), Threads::daemon);

    private Threads() {}

    static Thread daemon(Runnable task) {
        var thread = new Thread(null, task, "fence-client", 0, false);
        thread.setDaemon(true);
        // A shared thread must not keep the loader of whichever request started it. Tomcat reports that as a leak.
        thread.setContextClassLoader(Threads.class.getClassLoader());
        return thread;
    }
}
