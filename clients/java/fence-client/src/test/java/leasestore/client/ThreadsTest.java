package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertSame;

import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

class ThreadsTest {
    @Test
    void aThreadDoesNotKeepTheClassLoaderOfTheRequestThatStartedIt() throws Exception {
        var created = new FutureTask<>(() -> Threads.daemon(() -> {}));
        var request = new Thread(created);
        request.setContextClassLoader(new ClassLoader() {});
        request.start();
        assertSame(FenceClient.class.getClassLoader(), created.get().getContextClassLoader());
    }
}
