package leasestore.ledger;

import java.time.Duration;
import java.util.Map;
import java.util.function.Supplier;
import leasestore.ledger.LedgerTransaction.RowMapper;

/** A void, a partial refund or a retry: a call that takes something back, needs no lease, and is safe to repeat. Its text names it in errors. */
record Reversal<T>(String call, JsonCalls.Subject subject, Map<String, String> fields, RowMapper<T> mapper) {
    /** The result, with what its metrics need. */
    record Reply<T>(T result, String outcome, Delivery delivery, Map<String, Long> owed, String problem) {}

    <E extends Exception> Reply<T> run(Call.Runner<E> runner, Duration lockWait) throws E {
        JsonObject request = subject.request(call).put("wait", lockWait.toMillis() + " ms");
        fields.forEach(request::put);
        return runner.run(JsonCalls.refund(request, row -> new Reply<>(mapper.map(row), row.getString("outcome"), JsonCalls.delivery(row),
            JsonCalls.amounts(row, "owed"), row.getString("problem")))).get(0);
    }

    /** Makes the call, and reports it. */
    T measure(Metrics metrics, Supplier<Reply<T>> send) {
        Reply<T> reply = metrics.measure(call, Reply::outcome, send::get);
        if (reply.delivery == Delivery.DEAD_LETTER) {
            metrics.leftOwed(this, reply.owed, reply.problem);
        }
        return reply.result;
    }

    @Override
    public String toString() {
        return (call.equals("void") ? "the void of " : "the refund of ") + subject;
    }
}
