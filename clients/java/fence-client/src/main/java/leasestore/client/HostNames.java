package leasestore.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/**
 * Resolves a client's host names, and falls back to the last good answer while DNS is slow or failing.
 *
 * <p>The JVM caches an answer for 30 s, in which every node can move, and has no call that skips its cache. But the cache
 * compares names exactly, whereas DNS ignores case (RFC 4343). So a name is also looked up in a case that changes with time.
 * Some hosts files do not ignore case, so the extra answers are used only after both spellings have agreed on an address.
 */
final class HostNames implements Dialer.Resolver {
    /** How long a connection waits for a look-up when an earlier answer is available. */
    private static final long REFRESH_WITHIN_MS = 50;
    /** Bounds a host's entries in the JVM's cache. */
    private static final int MAX_VARIED_LETTERS = 8;
    /** Each spelling is used for at least this long, which bounds the rate of DNS queries. */
    private static final long MIN_TURN = 250 * Clock.MILLISECOND;
    /** A spelling returns only after the JVM's default cache has dropped it. */
    private static final long MIN_CYCLE = 32 * Clock.SECOND;

    private final Dialer.Resolver jvm;
    private final Clock clock;
    private final Map<String, Host> hosts = new ConcurrentHashMap<>();

    HostNames(Dialer.Resolver jvm, Clock clock) {
        this.jvm = jvm;
        this.clock = clock;
    }

    @Override
    public InetAddress[] resolve(String name) throws UnknownHostException {
        return isLiteral(name) ? jvm.resolve(name) : hosts.computeIfAbsent(name, Host::new).resolve();
    }

    static boolean isLiteral(String name) {
        return name.contains(":") || name.chars().noneMatch(Character::isLetter);
    }

    /** The bits of the current turn's number select the letters whose case is changed. At least one is. */
    static String spellingAt(String name, long now) {
        long spellings = (1L << Math.min(name.chars().filter(Character::isLetter).count(), MAX_VARIED_LETTERS)) - 1;
        long bits = 1 + Math.floorMod(now / Math.max(MIN_TURN, MIN_CYCLE / spellings), spellings);
        char[] spelling = name.toCharArray();
        for (int i = 0; i < spelling.length; i++) {
            if (Character.isLetter(spelling[i])) {
                boolean upper = Character.isUpperCase(spelling[i]) ^ (bits % 2 == 1);
                spelling[i] = upper ? Character.toUpperCase(spelling[i]) : Character.toLowerCase(spelling[i]);
                bits /= 2;
            }
        }
        return new String(spelling);
    }

    private final class Host {
        private final String name;
        private final Lookup asWritten = new Lookup(this::compare);
        private final Lookup respelled = new Lookup(this::compare);
        /** Where a hosts file does not ignore case, as with musl, another spelling would bypass it. */
        private volatile boolean haveAgreed;

        Host(String name) {
            this.name = name;
        }

        InetAddress[] resolve() throws UnknownHostException {
            CompletableFuture<Void> first = asWritten.refresh(name);
            CompletableFuture<Void> both = CompletableFuture.allOf(first, respelled.refresh(spellingAt(name, clock.now())));
            both.completeOnTimeout(null, REFRESH_WITHIN_MS, TimeUnit.MILLISECONDS).join();
            if (known().length == 0) {
                first.join();
            }
            InetAddress[] addresses = known();
            if (addresses.length == 0) {
                throw new UnknownHostException(asWritten.failure);
            }
            return addresses;
        }

        private void compare() {
            if (!Collections.disjoint(asWritten.lastGood, respelled.lastGood)) {
                haveAgreed = true;
            }
        }

        private InetAddress[] known() {
            List<InetAddress> fresher = haveAgreed ? respelled.lastGood : List.of();
            return Stream.concat(asWritten.lastGood.stream(), fresher.stream()).distinct().toArray(InetAddress[]::new);
        }
    }

    /** Runs one look-up at a time, in the background. */
    private final class Lookup {
        volatile List<InetAddress> lastGood = List.of();
        volatile String failure;
        private final Runnable onAnswer;
        private CompletableFuture<Void> running;

        Lookup(Runnable onAnswer) {
            this.onAnswer = onAnswer;
        }

        synchronized CompletableFuture<Void> refresh(String spelling) {
            if (running == null || running.isDone()) {
                running = CompletableFuture.runAsync(() -> run(spelling), Threads.POOL);
            }
            return running;
        }

        private void run(String spelling) {
            try {
                lastGood = List.of(jvm.resolve(spelling));
                onAnswer.run();
            } catch (UnknownHostException | RuntimeException error) {
                failure = error.getMessage();
            }
        }
    }
}
