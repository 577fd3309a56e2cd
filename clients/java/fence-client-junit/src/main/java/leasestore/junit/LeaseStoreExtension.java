package leasestore.junit;

import leasestore.client.FenceClient;
import leasestore.client.TestStore;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Runs a {@link TestStore} for JUnit 5 or 6.
 *
 * <pre>
 * &#64;RegisterExtension
 * static final LeaseStoreExtension STORE = new LeaseStoreExtension();
 * </pre>
 *
 * <p>The node starts when it is first used. In an instance field, it stops after each test. In a static field, it stops
 * at the end of the test run, because Spring may reuse an application context in a later test class.
 */
public final class LeaseStoreExtension implements BeforeAllCallback, BeforeEachCallback {
    /** JUnit before 5.13 closes only a CloseableResource, and later versions prefer AutoCloseable. */
    @SuppressWarnings("deprecation")
    private final class Stop implements AutoCloseable, ExtensionContext.Store.CloseableResource {
        @Override
        public void close() {
            stop();
        }
    }

    private final String[] options;
    private TestStore store;
    private FenceClient client;

    /** Takes further command-line options of {@code lease-store}. */
    public LeaseStoreExtension(String... options) {
        this.options = options.clone();
    }

    /** Returns the node's {@code HOST:PORT}. */
    public synchronized String address() {
        if (store == null) {
            store = TestStore.start(options);
        }
        return store.address();
    }

    /** Returns a client of the node. The extension closes it. */
    public synchronized FenceClient client() {
        if (client == null) {
            client = FenceClient.connect(address());
        }
        return client;
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        stopWith(context.getRoot());
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        stopWith(context);
    }

    /** A lookup also searches the enclosing contexts, so the outermost one stops the node. */
    private synchronized void stopWith(ExtensionContext context) {
        var resources = context.getStore(ExtensionContext.Namespace.create(LeaseStoreExtension.class));
        if (resources.get(this) == null) {
            resources.put(this, new Stop());
        }
    }

    private synchronized void stop() {
        if (client != null) {
            client.close();
        }
        if (store != null) {
            store.close();
        }
        client = null;
        store = null;
    }
}
