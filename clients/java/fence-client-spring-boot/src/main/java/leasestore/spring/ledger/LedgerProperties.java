package leasestore.spring.ledger;

import java.time.Duration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/** The properties under {@code lease-store.ledger}. */
@ConfigurationProperties("lease-store.ledger")
record LedgerProperties(@DefaultValue("ledger") String schema, Duration waitUpTo) {}
