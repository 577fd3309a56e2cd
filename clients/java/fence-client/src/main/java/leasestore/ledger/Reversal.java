package leasestore.ledger;

import java.time.Duration;
import java.util.Map;
import java.util.function.Function;
import java.util.function.Supplier;

/** A void, a partial refund or a retry: a call that takes something back, needs no lease, and is safe to repeat. Its text names it in errors. */
record Reversal<T>(String call, JsonCalls.Subject subject, Map<String, String> fields, Function<Refund, T> convert) {
    <E extends Exception> Refund run(Call.Runner<E> runner, Duration lockWait) throws E {
        JsonObject request = subject.request(call).put("wait", lockWait.toMillis() + " ms");
        fields.forEach(request::put);
        return JsonCalls.refund(runner, request);
    }

    /** Makes the call, and reports it. */
    T measure(Metrics metrics, Supplier<Refund> send) {
        Refund result = metrics.measure(call, Refund::outcome, send::get);
        if (result.delivery() == Delivery.DEAD_LETTER) {
            metrics.leftOwed(this, result.owed(), result.problem());
        }
        return convert.apply(result);
    }

    @Override
    public String toString() {
        return (call.equals("void") ? "the void of " : "the refund of ") + subject;
    }
}
