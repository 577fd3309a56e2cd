package com.example.locks;

import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.baomidou.lock.LockInfo;
import com.baomidou.lock.LockTemplate;
import com.baomidou.lock.annotation.Lock4j;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.locks.Lock;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;

/** Needs Redis at REDIS_URL and three nodes. clients/java/test starts them. */
@EnabledIfEnvironmentVariable(named = "LEASE_NODES", matches = "(?s).+")
@EnabledIfEnvironmentVariable(named = "REDIS_URL", matches = ".+")
@SpringBootTest(properties = {"locks.nodes=${LEASE_SENTINELS}", "spring.data.redis.url=${REDIS_URL}"})
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class LockConfigurationTest {
    @Configuration
    @EnableAutoConfiguration
    @EnableCaching
    @Import({LockConfiguration.class, Shop.class})
    static class Application {}

    static class Shop {
        @Cacheable("prices")
        public String price(String item) {
            return "500";
        }

        @Lock4j(keys = "#order")
        public <T> T withLock4j(String order, Supplier<T> work) {
            return work.get();
        }
    }

    @Autowired
    Shop shop;

    @Autowired
    LockTemplate lock4j;

    @Autowired
    RedisLockRegistry registry;

    @Autowired
    @Qualifier("lockRedisson")
    RedissonClient redisson;

    @Autowired
    StringRedisTemplate applicationTemplate;

    private static String unique() {
        return UUID.randomUUID().toString();
    }

    private static HostAndPort anyNode() {
        return HostAndPort.from(System.getenv("LEASE_SENTINELS").split(",")[0]);
    }

    /** Asks the servers themselves which of them have a key that ends in the name. */
    private static List<String> serversWith(String name) {
        var servers = new ArrayList<String>();
        try (var redis = new Jedis(System.getenv("REDIS_URL")); var store = new Jedis(anyNode())) {
            if (!redis.keys("*" + name).isEmpty()) {
                servers.add("redis");
            }
            if (!store.keys("*" + name).isEmpty()) {
                servers.add("lease-store");
            }
        }
        return servers;
    }

    /** With 1 s timeouts, a request can fail on a busy machine. Each attempt uses a new name. */
    private static void eventually(Consumer<String> check) {
        await().pollInSameThread().atMost(Duration.ofSeconds(60)).ignoreExceptions().untilAsserted(() -> check.accept(unique()));
    }

    @Test
    void theCacheAndTheApplicationsTemplateStayOnRedis() {
        eventually(name -> {
            shop.price(name);
            assertEquals(List.of("redis"), serversWith(name));
            assertEquals(Set.of("prices::" + name), applicationTemplate.keys("*" + name));
        });
    }

    @Test
    void lock4jLocksOnLeaseStore() {
        eventually(name -> {
            assertEquals(List.of("lease-store"), shop.withLock4j(name, () -> serversWith(name)));
            assertEquals(List.of(), serversWith(name));
        });
    }

    @Test
    void lock4jLocksHaveRisingTokens() {
        eventually(name -> {
            long first = tokenOfOneHold(name);
            assertTrue(tokenOfOneHold(name) > first);
        });
    }

    private long tokenOfOneHold(String name) {
        LockInfo info = lock4j.lock(name);
        try (var store = new Jedis(anyNode())) {
            byte[] command = "LEASE.TOKEN".getBytes(StandardCharsets.US_ASCII);
            return (Long) store.sendCommand(() -> command, info.getLockKey(), info.getLockValue());
        } finally {
            lock4j.releaseLock(info);
        }
    }

    @Test
    void theLockRegistryLocksOnLeaseStore() {
        eventually(name -> {
            Lock lock = registry.obtain(name);
            assertTrue(lock.tryLock());
            assertEquals(List.of("lease-store"), serversWith(name));
            lock.unlock();
            assertEquals(List.of(), serversWith(name));
        });
    }

    @Test
    void redissonLocksOnLeaseStoreWithRisingTokens() {
        eventually(name -> {
            var tokens = new ArrayList<Long>();
            RedissonExamples.fenced(redisson, name, tokens::add);
            RedissonExamples.fenced(redisson, name, token -> {
                assertTrue(token > tokens.get(0));
                assertEquals(List.of("lease-store"), serversWith(name));
            });
        });
    }

    @Test
    void theFirstDeployHoldsBothLocks() {
        var config = new Config();
        config.useSingleServer().setAddress(System.getenv("REDIS_URL"));
        RedissonClient redis = Redisson.create(config);
        try {
            eventually(name -> RedissonExamples.underBothLocks(redis, redisson, name, () -> {
                assertEquals(List.of("redis", "lease-store"), serversWith(name));
                assertNotNull(RedissonExamples.tokenOf(redisson, name));
            }));
        } finally {
            redis.shutdown();
        }
    }

    @Test
    @Order(Integer.MAX_VALUE)
    void allThreeLeaveAFrozenLeader() throws Exception {
        String leader = leaderProcess();
        signal("STOP", leader);
        try {
            eventually(name -> assertEquals(name, shop.withLock4j(name, () -> name)));
            eventually(name -> assertTrue(registry.obtain(name).tryLock()));
            eventually(name -> assertTrue(redisson.getLock(name).tryLock()));
        } finally {
            signal("CONT", leader);
        }
    }

    private static String leaderProcess() {
        try (var sentinel = new Jedis(anyNode())) {
            List<String> master = await().atMost(Duration.ofSeconds(60)).until(() -> sentinel.sentinelGetMasterAddrByName("lease-store"), Objects::nonNull);
            return System.getenv("LEASE_NODES").lines().filter(node -> node.startsWith(String.join(":", master) + " ")).findFirst().orElseThrow().split(" ")[2];
        }
    }

    private static void signal(String signal, String process) throws Exception {
        assertEquals(0, new ProcessBuilder("sh", "-c", "kill -" + signal + " " + process).start().waitFor());
    }
}
