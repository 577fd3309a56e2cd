package com.example.locks;

import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import leasestore.junit.LeaseStoreExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.redisson.api.RedissonClient;

/** The configuration also works with the single node of a development machine. */
class SingleNodeTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private final LockConfiguration configuration = new LockConfiguration();

    /** With 1 s timeouts, a connection or a request can fail on a busy machine. */
    private static void eventually(Callable<Boolean> locks) {
        await().pollInSameThread().atMost(Duration.ofSeconds(60)).ignoreExceptions().until(locks);
    }

    @Test
    void redissonLocks() {
        eventually(() -> {
            RedissonClient redisson = configuration.lockRedisson(Set.of(STORE.address()));
            try {
                return redisson.getLock(UUID.randomUUID().toString()).tryLock();
            } finally {
                redisson.shutdown();
            }
        });
    }

    @Test
    void theConnectionFactoryLocks() {
        eventually(() -> {
            var connections = configuration.lockConnections(Set.of(STORE.address()));
            try {
                connections.afterPropertiesSet();
                return configuration.lockRegistry(connections).obtain(UUID.randomUUID().toString()).tryLock();
            } finally {
                connections.destroy();
            }
        });
    }
}
