package leasestore.spring.ledger;

import org.springframework.boot.autoconfigure.AutoConfiguration;

/** Marks the context of a database test slice, such as {@code @DataJpaTest}. Only there does a missing client mean a ledger without a store. */
@AutoConfiguration
class TestSlice {}
