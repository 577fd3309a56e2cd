package leasestore.spring.entities;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import leasestore.ledger.Grant;
import leasestore.ledger.Spend;
import leasestore.spring.Fixtures;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.dao.DataAccessException;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class GuardedBalanceTest extends MemberFixture {
    @BeforeAll
    void guard() {
        jdbc.execute("SELECT ledger_set_wallet('credit', spends => true)");
        List.of("plain", "dynamic", "versioned", "fixed").forEach(table -> jdbc.execute("SELECT ledger_guard_balance('" + table + "', 'points')"));
    }

    @ParameterizedTest
    @ValueSource(classes = {Member.Plain.class, Member.Versioned.class})
    void anUpdatableBalanceFailsTheFirstRequest(Class<? extends Member> type) {
        var error = assertThrows(DataAccessException.class, () -> inTransaction(() -> find(type).seen++));
        Fixtures.assertContains("updatable = false", error.getMessage());
        assertEquals(0, stored(type.getSimpleName(), "seen"));
    }

    @Test
    void everyMemberKeepsTheCredit() {
        for (int i = 0; i < 20; i++) {
            player++;
            requestTwiceAtOnce(Member.Fixed.class, "fixed");
            assertEquals(500, stored("fixed", "points"));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void entitiesAreNeitherReloadedNorDetached(boolean transactional) {
        Runnable request = () -> {
            var member = find(Member.Dynamic.class);
            member.seen++;
            grant("dynamic");
            ledger.spend(Spend.of(player, "order-1").cost("dynamic", 100));
            ledger.spend(Spend.of(player, "order-2").cost("dynamic", 30));
            ledger.voidEvent(player, "order-2", "mistake");
            assertTrue(ledger.get(player, "order-1").isPresent());
            assertTrue(entities.contains(member));
            assertEquals(0, member.points);
            save(member);
        };
        assertEquals("", Fixtures.warnings(() -> inView(transactional ? () -> inTransaction(request) : request)));
        assertEquals(400, stored("dynamic", "points"));
        assertEquals(2, stored("dynamic", "seen"));
    }

    @Test
    void aDetachedCopyCannotOverwriteTheCredit() {
        Member fixed = find(Member.Fixed.class);
        Member dynamic = find(Member.Dynamic.class);
        grant("fixed");
        grant("dynamic");
        save(fixed);
        assertThrows(DataAccessException.class, () -> save(dynamic));
        assertEquals(500, stored("fixed", "points"));
        assertEquals(500, stored("dynamic", "points"));
    }

    @Test
    void aNewMemberCanBePaidInItsTransaction() {
        jdbc.update("DELETE FROM fixed WHERE id = ?", player);
        inTransaction(() -> {
            var member = new Member.Fixed();
            member.id = player;
            entities.persist(member);
            grant("fixed");
        });
        assertEquals(500, stored("fixed", "points"));
    }

    @Test
    void moreRequestsThanConnectionsFinish() {
        IntStream.range(0, 30).mapToObj(i -> inBackground(() -> inView(() -> {
            Member member = find(Member.Fixed.class);
            ledger.grant(Grant.of(player, "quest-" + i).item("fixed", 1));
            save(member);
        }))).toList().forEach(CompletableFuture::join);
        assertEquals(30, stored("fixed", "points"));
    }
}
