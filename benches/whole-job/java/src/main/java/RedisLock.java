import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.api.StatefulRedisConnection;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.params.SetParams;

/** A lock with a fencing token, which one replica has confirmed. Acquiring it takes one round trip. */
interface RedisLock {
    /** The default of fence-client. */
    int TTL_MS = 10_000;
    String RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) else return 0 end";

    long acquire(String name, String owner);

    boolean release(String name, String owner);

    /** All callers share one connection. */
    record Shared(StatefulRedisConnection<String, String> redis) implements RedisLock {
        @Override
        public long acquire(String name, String owner) {
            var locked = redis.async().set(name, owner, SetArgs.Builder.nx().px(TTL_MS)).toCompletableFuture();
            var token = redis.async().incr("fencing-token").toCompletableFuture();
            long replicas = redis.sync().waitForReplication(1, TTL_MS);
            return checked(locked.join(), token.join(), replicas);
        }

        @Override
        public boolean release(String name, String owner) {
            return redis.sync().eval(RELEASE, ScriptOutputType.BOOLEAN, new String[] {name}, owner);
        }
    }

    /** Each caller has a connection. */
    record PerCaller(ThreadLocal<Jedis> connections) implements RedisLock {
        @Override
        public long acquire(String name, String owner) {
            try (var pipeline = connections.get().pipelined()) {
                var locked = pipeline.set(name, owner, new SetParams().nx().px(TTL_MS));
                var token = pipeline.incr("fencing-token");
                var replicas = pipeline.waitReplicas(1, TTL_MS);
                pipeline.sync();
                return checked(locked.get(), token.get(), replicas.get());
            }
        }

        @Override
        public boolean release(String name, String owner) {
            return connections.get().eval(RELEASE, 1, name, owner).equals(1L);
        }
    }

    private static long checked(String locked, long token, long replicas) {
        if (locked == null || replicas == 0) {
            throw new IllegalStateException("the lock is held, or no replica has it");
        }
        return token;
    }
}
