package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class SchemaTest {
    @Test
    void anOlderSchemasRefusalOfAnOrderedCostAsksForAMigration() {
        RuntimeException error = translated("the amount of 'from' must be a 64-bit integer");
        assertInstanceOf(SchemaException.class, error);
        assertTrue(error.getMessage().contains("reward-ledger migrate"), error.getMessage());
    }

    @Test
    void anotherRefusedValueIsAnInvalidArgument() {
        assertInstanceOf(IllegalArgumentException.class, translated("the amount of an ordered cost must be a 64-bit integer of 1 or more"));
    }

    private static RuntimeException translated(String message) {
        return Schema.DEFAULT.translate(new SqlErrors.Refusal(message, "23514", null), null);
    }
}
