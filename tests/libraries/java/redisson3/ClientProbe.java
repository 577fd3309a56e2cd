import org.redisson.config.Config;

/** The failover probe for Redisson 3. */
final class ClientProbe extends Probe {
    public static void main(String[] arguments) throws InterruptedException {
        var config = new Config();
        config.useSentinelServers().setPassword(PASSWORD).setSentinelPassword(PASSWORD);
        run(() -> redisson(config));
    }
}
