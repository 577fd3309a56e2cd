package leasestore.ledger;

import java.sql.SQLException;
import leasestore.client.Lease;

/** A call of {@link Payments}, which gets the price from its caller, and can check the order before a charge. */
@Deprecated
final class CompatPaymentRun extends PaymentRun {
    /** Rolls a step back, because the order does not await a payment. */
    private static final class NotAwaited extends RuntimeException {
        private static final long serialVersionUID = 1;
        private final transient PaymentAttempt attempt;

        NotAwaited(PaymentAttempt attempt) {
            this.attempt = attempt;
        }
    }

    /** Null if the application has none. */
    private final Payments.OrderCheck check;

    private CompatPaymentRun(Ledger ledger, Lease lease, Checkout.Callbacks callbacks, Price price, Payments.OrderCheck check) {
        super(ledger, lease, callbacks, null, price);
        this.check = check;
    }

    static Factory checking(Payments.OrderCheck check) {
        return (ledger, lease, callbacks, kind, price) -> new CompatPaymentRun(ledger, lease, callbacks, price, check);
    }

    @Override
    CheckoutResult run(Request first) {
        try {
            return super.run(first);
        } catch (NotAwaited rolledBack) {
            return new CheckoutResult(PaymentOutcome.SKIPPED, rolledBack.attempt, false, null);
        }
    }

    @Override
    Step decide(LedgerTransaction tx, Request request, boolean recordFailed) throws SQLException {
        Step step = query(tx, json(request, recordFailed));
        if (step.name().equals("check_order")) {
            var checked = new Request(request.intent(), request.order(), request.data(), request.attemptId(), step.name(), request.reply());
            step = query(tx, json(checked, recordFailed).put("awaits_payment", awaitsPayment(tx, step.attempt())));
        }
        if (step.name().equals("charge") && Boolean.FALSE.equals(awaitsPayment(tx, step.attempt()))) {
            throw new NotAwaited(request.after() == null ? null : step.attempt());
        }
        return step;
    }

    private Boolean awaitsPayment(LedgerTransaction tx, PaymentAttempt attempt) throws SQLException {
        return check == null ? null : check.awaitsPayment(tx, Payment.of(attempt).withNote(""));
    }
}
