package leasestore.ledger;

import java.util.List;
import java.util.Map;

/** What the results of a void, a partial refund and a retry are made from. A partial refund counts no reversals. */
record Refund(String outcome, String player, String event, List<String> events, int reversals, Delivery delivery,
              Map<String, Long> balances, Map<String, Long> owed, String problem) {
    VoidResult toVoidResult() {
        return new VoidResult(Jdbc.constant(VoidResult.Outcome.class, outcome), player, event, events, reversals, delivery, balances, owed, problem);
    }

    PartialRefundResult toPartialRefundResult() {
        return new PartialRefundResult(Jdbc.constant(PartialRefundResult.Outcome.class, outcome), player, event, events, delivery, balances, owed, problem);
    }

    RetryResult toRetryResult() {
        return new RetryResult(Jdbc.constant(RetryResult.Outcome.class, outcome), player, event, events, reversals, delivery, balances, owed, problem);
    }
}
