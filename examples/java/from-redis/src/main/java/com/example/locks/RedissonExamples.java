package com.example.locks;

import java.util.List;
import java.util.function.LongConsumer;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;

/** The Redisson code of the migration guide. */
final class RedissonExamples {
    private RedissonExamples() {}

    static void underBothLocks(RedissonClient redis, RedissonClient store, String name, Runnable work) {
        RLock old = redis.getLock(name), next = store.getLock(name);   // two Redisson clients
        old.lock();
        try {
            next.lock();
            try { work.run(); } finally { next.unlock(); }
        } finally { old.unlock(); }
    }

    static void fenced(RedissonClient redisson, String name, LongConsumer write) {
        RFencedLock lock = redisson.getFencedLock(name);
        long token = lock.lockAndGetToken();
        try { write.accept(token); } finally { lock.unlock(); }
    }

    /** Returns the token of an RLock that this thread holds. */
    static Long tokenOf(RedissonClient redisson, String name) {
        String holder = redisson.getId() + ":" + Thread.currentThread().getId();
        Long token = redisson.getScript(StringCodec.INSTANCE).eval(RScript.Mode.READ_WRITE,
            "return redis.call('LEASE.TOKEN', KEYS[1], ARGV[1])", RScript.ReturnType.INTEGER, List.of(name), holder);
        return token;
    }
}
