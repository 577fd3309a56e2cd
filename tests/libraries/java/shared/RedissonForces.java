import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.regex.Pattern;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;

/** An operator forces Redisson's keys. The waiters are woken, and the dashboard's data shows what would end. */
record RedissonForces(RedissonClient a, RedissonClient b) {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private static final RedissonLocks.Kind READ = (client, name) -> client.getReadWriteLock(name).readLock();
    private static final RedissonLocks.Kind WRITE = (client, name) -> client.getReadWriteLock(name).writeLock();

    void start(Checks checks) {
        RedissonLocks.Kind plain = RedissonClient::getLock;
        checks.start("LEASE.FORCE wakes an RLock", name -> wakes(name, plain, plain));
        checks.start("LEASE.FORCE wakes a name with a hash tag", name -> wakes("{tag}" + name, plain, plain));
        checks.start("LEASE.FORCE wakes an RFencedLock", name -> wakes(name, plain, RedissonClient::getFencedLock));
        checks.start("LEASE.FORCE wakes a fair lock", name -> wakes(name, RedissonClient::getFairLock, RedissonClient::getFairLock));
        checks.start("LEASE.FORCE wakes a reader", name -> wakes(name, WRITE, READ));
        checks.start("LEASE.FORCE wakes a writer", name -> wakes(name, READ, WRITE));
        checks.start("fence force wakes an RLock", name -> RedissonLocks.wakes(a.getLock(name), b.getLock(name), RedissonForces::byFence));
        checks.start("the admin API wakes an RLock", name -> RedissonLocks.wakes(a.getLock(name), b.getLock(name), RedissonForces::byHttp));
        checks.start("the dashboard gets both readers", this::readers);
        checks.start("the dashboard gets a semaphore's keys", this::semaphore);
    }

    private void wakes(String name, RedissonLocks.Kind holder, RedissonLocks.Kind waiter) throws Exception {
        RedissonLocks.wakes(holder.apply(a, name), waiter.apply(b, name), RedissonForces::byCommand);
    }

    private static void byCommand(String name) {
        try (var jedis = new Jedis(HostAndPort.from(Checks.nodes().get(0)))) {
            Checks.check(jedis.sendCommand(() -> "LEASE.FORCE".getBytes(StandardCharsets.UTF_8), name) != null, "the lock is forced");
        }
    }

    private static void byFence(String name) throws Exception {
        String fence = Path.of(System.getenv("LEASE_TEST_PROGRAMS"), "fence").toString();
        var command = new ProcessBuilder(fence, "--servers", Checks.nodes().get(0), "force", name, "--reason", "stuck");
        Checks.equal(0, command.redirectOutput(ProcessBuilder.Redirect.DISCARD).start().waitFor());
    }

    private static void byHttp(String name) throws Exception {
        var token = Pattern.compile("\"token\":(\\d+)").matcher(history(name));
        Checks.check(token.find(), "the lock has a token");
        String body = "{\"name\": \"%s\", \"token\": %s, \"reason\": \"stuck\"}".formatted(name, token.group(1));
        var request = admin("/v1/force").POST(HttpRequest.BodyPublishers.ofString(body)).build();
        Checks.equal(204, HTTP.send(request, HttpResponse.BodyHandlers.discarding()).statusCode());
    }

    private static HttpRequest.Builder admin(String path) {
        String address = System.getenv("LEASE_NODES").strip().split("\\s+")[1];
        return HttpRequest.newBuilder(URI.create("http://" + address + path)).header("content-type", "application/json");
    }

    private static String history(String name) throws Exception {
        var request = admin("/v1/history?name=" + URLEncoder.encode(name, StandardCharsets.UTF_8)).build();
        return HTTP.send(request, HttpResponse.BodyHandlers.ofString()).body();
    }

    private static void expectInHistory(String name, String... parts) throws Exception {
        String history = history(name);
        for (String part : parts) {
            Checks.check(history.contains(part), part + " in " + history);
        }
    }

    private static String member(String name) {
        return "{\"name\":\"" + name + "\",\"value\":";
    }

    private void readers(String name) throws Exception {
        RLock mine = READ.apply(a, name);
        RLock theirs = READ.apply(b, name);
        RedissonLocks.take(mine);
        RedissonLocks.take(theirs);
        String thread = ":" + Thread.currentThread().getId();
        expectInHistory(name, "\"type\":\"hash\"", member(a.getId() + thread), member(b.getId() + thread));
        byHttp(name);
        Checks.check(!mine.isHeldByCurrentThread() && !theirs.isHeldByCurrentThread(), "both readers end");
    }

    private void semaphore(String name) throws Exception {
        var semaphore = a.getPermitExpirableSemaphore(name);
        Checks.check(semaphore.trySetPermits(3), "the permits are set");
        String permit = semaphore.acquire();
        expectInHistory(name, "\"type\":\"string\"", "\"owner\":\"2\"", "\"remaining_ms\":null");
        expectInHistory("{" + name + "}:timeout", "\"type\":\"zset\"", "\"member_count\":1");
        semaphore.release(permit);
    }
}
