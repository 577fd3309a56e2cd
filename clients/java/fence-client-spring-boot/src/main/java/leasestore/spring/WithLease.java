package leasestore.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a bean's method under an exclusive lease, which the method gets from {@link Leases#current()}.
 *
 * <pre>
 * &#64;WithLease(name = "lock:player-#{#playerId}", waitUpTo = "10s")
 * &#64;Transactional
 * public void levelUp(long playerId) { players.findById(playerId).orElseThrow().level++; }
 * </pre>
 *
 * <p>The lease is acquired before the method's transaction begins, and released after it has ended. A call that would join its
 * caller's transaction is refused. So is saving an entity that was loaded before the lease, or a new object for an existing row
 * that the transaction has not read. Once the lease is lost, every transaction on this thread rolls back at its commit, with a
 * {@link leasestore.client.LeaseLostException}. A process can pause after this check, so writes that are not
 * {@linkplain #fenced fenced} still need the token.
 *
 * <p>A thread that holds a name through this annotation or the ledger reuses that lease in nested calls. If the lease cannot
 * be acquired, the method does not run and the caller gets a {@link leasestore.client.LeaseException}.
 *
 * <h2>Asynchronous methods</h2>
 *
 * <p>An {@code @Async} method takes its lease on the executor's thread. A method that returns a {@code CompletionStage} keeps the
 * lease until the work completes, even after a {@code @TimeLimiter} has given up. Declare its return type as {@code CompletionStage}
 * or {@code CompletableFuture}. The caller then gets a copy of the future, and canceling that copy affects neither the work nor the
 * lease.
 *
 * <p>A lease cannot be reused while it protects asynchronous work. Suppose that an outer method holds {@code lock:player-42}, and
 * calls a method with this annotation for that name, which returns a {@code CompletableFuture}. Until the future completes, another
 * such method or a ledger call that needs the lease throws {@code IllegalStateException}.
 *
 * <h2>Checks at startup</h2>
 *
 * <p>A proxy acquires the lease before the method, and releases it afterwards. Startup fails if a call could bypass that proxy, or
 * if the work could continue after the release. That is the case if the method:
 *
 * <ul>
 * <li>returns a plain {@code Future} without {@code @Async}, or a stream, iterator, function, {@code DeferredResult}, emitter or
 *     collection of futures. If the declared type hides such a result, the call throws {@code IllegalStateException};
 * <li>is a Kotlin {@code suspend} function, or returns a reactive type, {@code Flow} or {@code Deferred};
 * <li>is private, static, final, an init or destroy method, or missing from an interface proxy;
 * <li>belongs to a bean that Spring creates too early for a proxy. An object that you register yourself, such as a mock, has no
 *     proxy either: it takes no lease, and causes only a warning;
 * <li>is called on {@code this}, which includes a call from a superclass or from an interface's default method, unless the calling
 *     method should already hold the lease. A call from an inner class is not detected.
 * </ul>
 *
 * <p>Startup also fails for an invalid expression or duration, and for {@link #skipIfHeld} on a method with a primitive result. Lazy
 * and prototype beans are checked by their declared class.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface WithLease {
    /**
     * The lease name. Each <code>#{...}</code> in it is a SpEL expression over the parameters, such as
     * <code>#{#order.id}</code> or <code>#{#p0}</code>. Spring's default conversion, or else {@code toString()}, turns its
     * value into text. Strings, numbers, enums, UUIDs, {@code java.time} values and records all work. A collection, a map or an array
     * is refused, except {@code byte[]} and {@code char[]}. All string attributes may contain <code>${...}</code> properties.
     *
     * <p>A call throws {@code IllegalArgumentException} if the value is null, or if its text could differ between processes:
     *
     * <ul>
     * <li>It contains an object without {@code toString()}, also within a record or a concatenation.
     * <li>It contains a set or map that each JVM orders differently, such as {@code Set.of(a, b)} or a {@code HashSet} of enums.
     * <li>It contains a {@code Calendar}, a {@code java.util.Date} or a subclass such as {@code Timestamp}, which print local time.
     * </ul>
     */
    String name();

    /** The TTL, such as {@code 5s}; every duration needs a unit. The default is {@code lease-store.default-ttl}. */
    String ttl() default "";

    /** How long to wait for the lease. */
    String waitUpTo() default "0s";

    /**
     * Whether to skip the call, instead of throwing, if another holder keeps the lease for the whole wait. A skipped call
     * returns null, an empty {@code Optional} or a future of null. An unavailable store still throws.
     */
    boolean skipIfHeld() default false;

    /** How long after the grant the name stays taken, even if the method returns or throws earlier. The caller does not wait. */
    String minHold() default "";

    /** How long after the grant the lease is lost, even if the method is still running. The method is not interrupted. */
    String maxHold() default "";

    /**
     * Whether the application's ledger, if it has one, fences the transactions that the method begins on the ledger's transaction manager.
     * It must be false if one of them writes at a level above {@code READ COMMITTED}.
     *
     * <p>The ledger stores one row for each name that it has fenced. The fence adds one round trip to a transaction, and one more in each of
     * these cases:
     *
     * <ul>
     * <li>The server has a synchronous standby, or the pool's wrappers do not let {@code unwrap} reach pgJDBC.
     * <li>You have not named the ledger's schema, and a statement precedes the fence, your connections have several search paths, or
     *     {@code unwrap} does not reach pgJDBC.
     * </ul>
     */
    boolean fenced() default true;

    /**
     * Declares that the caller reads nothing that the lease protects. The method can then join the caller's transaction, which keeps the
     * lease until it ends, and save entities that were read before the lease.
     */
    boolean allowEarlierReads() default false;
}
