import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.SocketOptions;
import io.lettuce.core.resource.ClientResources;
import io.lettuce.core.resource.Delay;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;
import org.redisson.config.ConstantDelay;
import org.redisson.config.ReadMode;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.params.SetParams;

/** Holds one lock through Sentinel. Every 100 ms it renews the lock and prints `ok TOKEN` or `error TEXT`. */
final class Probe {
    private static final String SERVICE = "lease-store";
    private static final String PASSWORD = System.getenv("LEASE_PASSWORD");
    private static final List<String> SENTINELS =
        List.of(Objects.requireNonNull(System.getenv("LEASE_SENTINELS"), "LEASE_SENTINELS is not set").split(","));
    private static final String OWNER = UUID.randomUUID().toString();
    private static final String NAME = "lock:probe:" + OWNER;
    private static final long TTL_MS = 600_000;
    private static final int TIMEOUT_MS = 1_000;
    private static final String RENEW = """
        if redis.call('GET', KEYS[1]) ~= ARGV[1] then return nil end
        redis.call('PEXPIRE', KEYS[1], ARGV[2])
        return redis.call('LEASE.TOKEN', KEYS[1], ARGV[1])""";

    public static void main(String[] arguments) throws InterruptedException {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        Callable<Object> renew = switch (arguments[0]) {
            case "jedis" -> jedis();
            case "lettuce" -> lettuce();
            case "redisson" -> redisson();
            default -> throw new IllegalArgumentException("the client must be jedis, lettuce or redisson");
        };
        while (!System.out.checkError()) {
            try {
                Object token = renew.call();
                System.out.println(token == null ? "error the lock is lost" : "ok " + token);
            } catch (Exception error) {
                System.out.println("error " + error.toString().replaceAll("\\s+", " "));
            }
            Thread.sleep(100);
        }
        System.exit(0);
    }

    private static Callable<Object> jedis() {
        var config = DefaultJedisClientConfig.builder().password(PASSWORD).timeoutMillis(TIMEOUT_MS).autoNegotiateProtocol(false).build();
        var client = RedisSentinelClient.builder()
            .masterName(SERVICE)
            .sentinels(SENTINELS.stream().map(HostAndPort::from).collect(Collectors.toSet()))
            .clientConfig(config)
            .sentinelClientConfig(config)
            .build();
        client.set(NAME, OWNER, SetParams.setParams().nx().px(TTL_MS));
        return () -> client.eval(RENEW, 1, NAME, OWNER, Long.toString(TTL_MS));
    }

    private static Callable<Object> lettuce() {
        var client = RedisClient.create(ClientResources.builder().reconnectDelay(Delay.constant(Duration.ofMillis(250))).build());
        var socket = SocketOptions.builder().connectTimeout(Duration.ofMillis(TIMEOUT_MS)).build();
        client.setOptions(ClientOptions.builder().socketOptions(socket).build());
        var order = new ArrayList<>(SENTINELS);
        var connection = new AtomicReference<>(client.connect(lettuceUri(order)));
        connection.get().sync().set(NAME, OWNER, SetArgs.Builder.nx().px(TTL_MS));
        return () -> {
            try {
                return connection.get().sync().eval(RENEW, ScriptOutputType.INTEGER, new String[] {NAME}, OWNER, Long.toString(TTL_MS));
            } catch (RedisException error) {
                // Lettuce asks Sentinel only when it connects, and a frozen leader never closes the connection.
                // It also asks only the first reachable sentinel, which may be partitioned from the others.
                Collections.rotate(order, -1);
                connection.getAndSet(client.connect(lettuceUri(order))).closeAsync();
                throw error;
            }
        };
    }

    private static RedisURI lettuceUri(List<String> sentinels) {
        var uri = RedisURI.builder().withSentinelMasterId(SERVICE).withTimeout(Duration.ofMillis(TIMEOUT_MS));
        for (String address : sentinels) {
            var sentinel = RedisURI.create("redis://" + address);
            if (PASSWORD != null) {
                sentinel.setAuthentication(PASSWORD);
                uri.withPassword(PASSWORD.toCharArray());
            }
            uri.withSentinel(sentinel);
        }
        return uri.build();
    }

    private static Callable<Object> redisson() {
        var config = new Config().setPassword(PASSWORD);
        var sentinels = config.useSentinelServers()
            .setMasterName(SERVICE)
            .setReadMode(ReadMode.MASTER)
            .setScanInterval(250)
            .setConnectTimeout(TIMEOUT_MS)
            .setTimeout(TIMEOUT_MS)
            .setRetryDelay(new ConstantDelay(Duration.ofMillis(250)));
        SENTINELS.forEach(address -> sentinels.addSentinelAddress("redis://" + address));
        RedissonClient client = Redisson.create(config);
        RLock lock = client.getLock(NAME);
        lock.lock(TTL_MS, TimeUnit.MILLISECONDS);
        String field = client.getId() + ":" + Thread.currentThread().getId();
        return () -> {
            // Re-entry resets the TTL and keeps the token.
            if (!lock.tryLock(0, TTL_MS, TimeUnit.MILLISECONDS)) {
                return null;
            }
            lock.unlock();
            return client.getScript(StringCodec.INSTANCE).eval(RScript.Mode.READ_WRITE,
                "return redis.call('LEASE.TOKEN', KEYS[1], ARGV[1])", RScript.ReturnType.VALUE, List.<Object>of(NAME), field);
        };
    }
}
