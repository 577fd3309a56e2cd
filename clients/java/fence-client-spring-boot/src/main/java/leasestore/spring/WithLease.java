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
 * <p>If the method returns a {@code CompletionStage}, the lease is kept until it completes. Other results that can work
 * after the return, such as a stream or a plain {@code Future}, are refused.
 *
 * <p>A thread that holds a name through this annotation or the ledger reuses that lease in nested calls. If the lease cannot
 * be acquired, the method does not run and the caller gets a {@link leasestore.client.LeaseException}. A proxy takes the
 * lease, so startup refuses private, static, final, init and destroy methods, and the calls within the bean that it can detect.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface WithLease {
    /**
     * The lease name. Each <code>#{...}</code> in it is a SpEL expression over the parameters, such as
     * <code>#{#order.id}</code> or <code>#{#p0}</code>. Its value is inserted as text and must be the same in every
     * process. Null, a collection and an array are errors.
     * All string attributes may contain <code>${...}</code> properties.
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
     */
    boolean fenced() default true;

    /**
     * Declares that the caller reads nothing that the lease protects. The method can then join the caller's transaction, which keeps the
     * lease until it ends, and save entities that were read before the lease.
     */
    boolean allowEarlierReads() default false;
}
