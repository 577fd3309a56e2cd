package leasestore.spring.ledger;

import java.time.Duration;
import leasestore.ledger.Ledger;
import leasestore.ledger.WhenStoreUnavailable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/** The properties under {@code lease-store.ledger}. Those without a default are null unless they are set. */
@ConfigurationProperties("lease-store.ledger")
record LedgerProperties(String schema, Duration waitUpTo, Duration callTimeout, Duration transactionTimeout, Boolean shareStatements,
                        @DefaultValue("fail") WhenStoreUnavailable whenStoreUnavailable, boolean allowOpenTransactions,
                        @DefaultValue("false") String flyway, @DefaultValue("1m") Duration finishPaymentsEvery) {
    boolean namesLedger() {
        return schema != null || !flyway.strip().equalsIgnoreCase("false");
    }

    Ledger configure(Ledger ledger) {
        Ledger configured = ledger.whenStoreUnavailable(whenStoreUnavailable).allowOpenTransactions(allowOpenTransactions);
        configured = schema == null ? configured : configured.schema(schema);
        configured = waitUpTo == null ? configured : configured.waitUpTo(waitUpTo);
        configured = callTimeout == null ? configured : configured.callTimeout(callTimeout);
        configured = transactionTimeout == null ? configured : configured.transactionTimeout(transactionTimeout);
        return shareStatements == null ? configured : configured.shareStatements(shareStatements);
    }
}
