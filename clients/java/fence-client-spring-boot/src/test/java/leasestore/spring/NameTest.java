package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.math.BigDecimal;
import java.sql.Time;
import java.sql.Timestamp;
import java.time.DayOfWeek;
import java.time.LocalDate;
import java.time.temporal.ChronoUnit;
import java.util.Date;
import java.util.GregorianCalendar;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.expression.spel.support.StandardEvaluationContext;
import org.springframework.util.ReflectionUtils;

class NameTest {
    private static final LocalDate DAY = LocalDate.of(2026, 1, 2);

    record Key(Object part) {}

    record Account(long id, Object details) {
        @Override
        public String toString() {
            return "account-" + id;
        }
    }

    /** Spring converts a class with a string constructor through its toString(). */
    public static class Opaque {
        public Opaque(String id) {}
    }

    static class Hashed {
        @Override
        public boolean equals(Object other) {
            return other instanceof Hashed;
        }

        @Override
        public int hashCode() {
            return 0xabcdef;
        }
    }

    static void signature(Object value) {}

    private String name(String template, Object value) {
        var method = ReflectionUtils.findMethod(NameTest.class, "signature", Object.class);
        return new NameTemplate(template, method).evaluate(new Object[] {value});
    }

    @ParameterizedTest
    @ValueSource(strings = {"lock:item-#{#value}", "#{'lock:item-' + #value}", "#{#value ?: 0}"})
    void severalValuesInOneNameAreRefused(String template) {
        for (Object value : List.of(List.of(1, 2), Set.of(1), new long[] {1, 2}, new String[] {"a"}, Map.of(1, 2), Optional.of(List.of(1)))) {
            Fixtures.assertContains("FenceClient.leases(names)", assertThrows(IllegalArgumentException.class, () -> name(template, value)).getMessage());
        }
        List.of(1, "1,2", new byte[] {1, 2}, new Key(1)).forEach(value -> name(template, value));
        assertEquals("1-of2", name("#{#value[0]}-#{'of' + #value.size()}", List.of(1, 2)));
    }

    @Test
    void valuesWithTheirOwnTextWork() {
        assertEquals("2026-01-02", name("#{#value}", DAY));
        assertEquals("a,b", name("#{T(String).join(',', #value)}", List.of("a", "b")));
        assertEquals("Key[part=2026-01-02]", name("#{#value}", new Key(DAY)));
        assertEquals("account-7", name("#{#value}", new Account(7, Set.of(new Object(), 1))));
        assertEquals("John@face.example", name("#{#value.part}", new Key("John@face.example")));
    }

    /** Version 0.2.0 took each part from SpEL as a string. */
    @ParameterizedTest
    @ValueSource(strings = {"#p0", "'a' + #p0"})
    void namesThatWorkedAreUnchanged(String expression) {
        var values = List.of(42, 'c', true, new BigDecimal("1.50"), UUID.randomUUID(), ChronoUnit.DAYS, new byte[] {1}, "java.lang.Object@1234abcd");
        for (Object value : values) {
            var context = new StandardEvaluationContext();
            context.setVariable("p0", value);
            assertEquals(new SpelExpressionParser().parseExpression(expression).getValue(context, String.class), name("#{" + expression + "}", value));
        }
        assertEquals("a" + new Hashed(), name("#{'a' + #value}", new Hashed()));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#{#value}", "#{'a' + #value + 'b'}", "#{#value.toString()}", "#{'%s'.formatted({#value})}"})
    void anIdentityIsRefusedWhereverItIs(String template) {
        Runnable lambda = () -> {};
        var opaque = new Opaque("1");
        var values = List.of(new Object(), opaque, lambda, new Key(opaque), new Key(new byte[1]),
            new Key(List.of(opaque)), new Key(Map.of(1, opaque)), Optional.of(opaque));
        values.forEach(value -> assertUnstable(template, value));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#{#value}", "#{'a' + #value}"})
    void anOrderThatDiffersBetweenProcessesIsRefused(String template) {
        var values = List.of(new Key(Map.of(1, 1, 2, 2)), new Key(Set.of(1, 2)), new Key(new HashSet<>(List.of(DayOfWeek.values()))));
        values.forEach(value -> assertUnstable(template, value));
    }

    @ParameterizedTest
    @ValueSource(strings = {"#{#value}", "#{'a' + #value}"})
    void aDateInTheLocalTimeZoneIsRefused(String template) {
        List.of(new Date(0), new Key(new Date(0)), new java.sql.Date(0), new Time(0), new Timestamp(0), new GregorianCalendar())
            .forEach(value -> assertUnstable(template, value));
        assertEquals("1970-01-01T00:00:00Z", name("#{#value.toInstant()}", new Date(0)));
        assertEquals("2026-01-02", name("#{#value.toLocalDate()}", java.sql.Date.valueOf(DAY)));
    }

    private void assertUnstable(String template, Object value) {
        Fixtures.assertContains("no stable text", assertThrows(IllegalArgumentException.class, () -> name(template, value), value::toString).getMessage());
    }
}
