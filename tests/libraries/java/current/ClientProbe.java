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
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import org.redisson.config.Config;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.SslOptions;
import redis.clients.jedis.params.SetParams;

/** The failover probes for Jedis, Lettuce and Redisson 4. */
final class ClientProbe extends Probe {
    private static final String RENEW = """
        if redis.call('GET', KEYS[1]) ~= ARGV[1] then return nil end
        redis.call('PEXPIRE', KEYS[1], ARGV[2])
        return redis.call('LEASE.TOKEN', KEYS[1], ARGV[1])""";

    public static void main(String[] arguments) throws InterruptedException {
        run(switch (arguments[0]) {
            case "jedis" -> ClientProbe::jedis;
            case "lettuce" -> ClientProbe::lettuce;
            case "redisson" -> () -> redisson(new Config().setPassword(PASSWORD));
            default -> throw new IllegalArgumentException("the client must be jedis, lettuce or redisson");
        });
    }

    private static Callable<Object> jedis() {
        var config = DefaultJedisClientConfig.builder().password(PASSWORD).timeoutMillis(TIMEOUT_MS).autoNegotiateProtocol(false)
            .sslOptions(TLS ? SslOptions.builder().build() : null).build();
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
        var uri = RedisURI.builder().withSentinelMasterId(SERVICE).withSsl(TLS).withTimeout(Duration.ofMillis(TIMEOUT_MS));
        for (String address : sentinels) {
            var sentinel = RedisURI.create(SCHEME + address);
            if (PASSWORD != null) {
                sentinel.setAuthentication(PASSWORD);
                uri.withPassword(PASSWORD.toCharArray());
            }
            uri.withSentinel(sentinel);
        }
        return uri.build();
    }
}
