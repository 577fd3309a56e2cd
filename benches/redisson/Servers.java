import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.exceptions.JedisException;

/** The processes of one replicated system, and the ports on which they answer Sentinel requests. */
record Servers(List<ProcessHandle> processes, List<Integer> sentinels) {
    static final String HOST = "127.0.0.1";
    static final String SERVICE = "lease-store";

    /** The nodes that tests/clients/cluster.py has started. */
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

    static Servers redis(String program, Path dir) throws Exception {
        List<Integer> ports = freePorts(6);
        var servers = new Servers(new ArrayList<>(), ports.subList(3, 6));
        String master = HOST + " " + ports.get(0);
        for (int i = 0; i < 3; i++) {
            servers.startRedis(program, dir, ports.get(i), "appendonly yes\nappendfsync always\nsave \"\"\nrepl-diskless-sync-delay 0\n"
                + (i == 0 ? "" : "replicaof " + master));
        }
        await("two Redis replicas", ports.get(0), jedis -> jedis.info("replication").split("state=online", -1).length == 3);
        for (int port : servers.sentinels) {
            servers.startRedis(program, dir, port, "sentinel monitor " + SERVICE + " " + master + " 2", "--sentinel");
        }
        servers.awaitSentinels();
        return servers;
    }

    Jedis master() {
        try (var sentinel = new Jedis(HOST, sentinels.get(0))) {
            return new Jedis(HOST, Integer.parseInt(sentinel.sentinelGetMasterAddrByName(SERVICE).get(1)));
        }
    }

    Duration cpuTime() {
        return processes.stream().map(process -> process.info().totalCpuDuration().orElseThrow()).reduce(Duration.ZERO, Duration::plus);
    }

    private void startRedis(String program, Path parent, int port, String settings, String... flags) throws IOException {
        Path dir = Files.createDirectories(parent.resolve("redis-" + port));
        Files.writeString(dir.resolve("redis.conf"), "bind " + HOST + "\nport " + port + "\n" + settings + "\n");
        var command = new ArrayList<>(List.of(program, "redis.conf"));
        command.addAll(List.of(flags));
        start(dir, command.toArray(String[]::new));
    }

    private void start(Path dir, String... command) throws IOException {
        Files.createDirectories(dir);
        processes.add(new ProcessBuilder(command)
            .directory(dir.toFile()).redirectErrorStream(true).redirectOutput(dir.resolve("log").toFile()).start().toHandle());
    }

    private void awaitSentinels() throws InterruptedException {
        for (int port : sentinels) {
            await("a master and two other sentinels", port, jedis ->
                jedis.sentinelGetMasterAddrByName(SERVICE) != null && jedis.sentinelSentinels(SERVICE).size() == 2);
        }
    }

    private static void await(String what, int port, Predicate<Jedis> condition) throws InterruptedException {
        long deadline = System.nanoTime() + Duration.ofSeconds(30).toNanos();
        JedisException last = null;
        while (System.nanoTime() < deadline) {
            try (var jedis = new Jedis(HOST, port)) {
                if (condition.test(jedis)) {
                    return;
                }
            } catch (JedisException error) {
                last = error;
            }
            Thread.sleep(100);
        }
        throw new IllegalStateException("port " + port + " did not report " + what + " within 30 s; see the server logs", last);
    }

    private static List<Integer> freePorts(int count) throws IOException {
        var sockets = new ArrayList<ServerSocket>();
        for (int i = 0; i < count; i++) {
            sockets.add(new ServerSocket(0, 1, InetAddress.getByName(HOST)));
        }
        for (var socket : sockets) {
            socket.close();
        }
        return sockets.stream().map(ServerSocket::getLocalPort).toList();
    }
}
