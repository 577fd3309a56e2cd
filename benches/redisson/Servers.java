import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import redis.clients.jedis.Jedis;

/** The processes of one replicated system, and the ports on which they answer Sentinel requests. */
record Servers(List<ProcessHandle> processes, List<Integer> sentinels) {
    static final String HOST = "127.0.0.1";
    static final String SERVICE = "lease-store";

    /** The nodes that with-servers has started. */
    static Servers leaseStore() throws InterruptedException {
        var servers = new Servers(new ArrayList<>(), new ArrayList<>());
        for (String node : System.getenv("LEASE_NODES").split("\n")) {
            String[] fields = node.split(" ");
            servers.sentinels.add(Integer.parseInt(fields[0].split(":")[1]));
            servers.processes.add(ProcessHandle.of(Long.parseLong(fields[2])).orElseThrow());
        }
        servers.awaitSentinels();
        return servers;
    }

    /** The Redis servers and sentinels that with-servers has started. */
    static Servers redis() {
        var processes = numbers("LEASE_TEST_REDIS_PIDS").map(id -> ProcessHandle.of(id).orElseThrow());
        return new Servers(processes.toList(), numbers("LEASE_TEST_REDIS_SENTINELS").toList());
    }

    Jedis master() {
        try (var sentinel = new Jedis(HOST, sentinels.get(0))) {
            return new Jedis(HOST, Integer.parseInt(sentinel.sentinelGetMasterAddrByName(SERVICE).get(1)));
        }
    }

    Duration cpuTime() {
        return processes.stream().map(process -> process.info().totalCpuDuration().orElseThrow()).reduce(Duration.ZERO, Duration::plus);
    }

    private static Stream<Integer> numbers(String variable) {
        return Stream.of(System.getenv(variable).split(",")).map(Integer::valueOf);
    }

    private void awaitSentinels() throws InterruptedException {
        long deadline = System.nanoTime() + Duration.ofSeconds(30).toNanos();
        while (!sentinels.stream().allMatch(Servers::knowsTheOthers)) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("the nodes did not report a leader and each other within 30 s");
            }
            Thread.sleep(100);
        }
    }

    private static boolean knowsTheOthers(int port) {
        try (var jedis = new Jedis(HOST, port)) {
            return jedis.sentinelGetMasterAddrByName(SERVICE) != null && jedis.sentinelSentinels(SERVICE).size() == 2;
        }
    }
}
