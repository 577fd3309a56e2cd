package leasestore.spring.entities;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.spring.Fixtures;
import leasestore.spring.ledger.SpringTransactions;
import org.hibernate.Hibernate;
import org.hibernate.SessionFactory;
import org.hibernate.stat.Statistics;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.dao.OptimisticLockingFailureException;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class UnguardedBalanceTest extends MemberFixture {
    private static final String KEEPS_VERSION = "version = version";
    private static final String RAISES_VERSION = "version = version + 1";

    @Test
    void aReplayDoesNotOverwriteTheCredit() {
        requestTwiceAtOnce(Member.Plain.class, "plain");
        assertEquals(500, stored("plain", "points"));
    }

    @ParameterizedTest
    @ValueSource(strings = {KEEPS_VERSION, RAISES_VERSION})
    void aVersionedEntityCanBeChangedAroundAGrant(String assignment) {
        walletAlsoSets(assignment);
        inTransaction(() -> {
            var member = find(Member.Versioned.class);
            member.points += 10;
            grant("versioned");
            member.points += 1;
        });
        assertEquals(511, stored("versioned", "points"));
    }

    /** The rival commits while the wallet function waits for its row, so a read before the grant would not see it. */
    @ParameterizedTest
    @ValueSource(strings = {KEEPS_VERSION, RAISES_VERSION})
    void aRivalsVersionIsNotAdopted(String assignment) {
        walletAlsoSets(assignment);
        CompletableFuture<Void> loser = template.execute(status -> {
            find(Member.Versioned.class).tickets--;
            entities.flush();
            var request = inBackground(() -> assertThrows(OptimisticLockingFailureException.class, () -> inTransaction(() -> {
                var member = find(Member.Versioned.class);
                assertEquals(1, member.tickets);
                grant("versioned");
                member.tickets--;
            })));
            String waiters = "SELECT pid FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
            Fixtures.await(() -> request.isDone() || !jdbc.queryForList(waiters).isEmpty());
            return request;
        });
        loser.join();
        assertEquals(0, stored("versioned", "tickets"));
        assertEquals(0, stored("versioned", "points"));
    }

    @Test
    void aLoginBesideAGrantFailsItsVersionCheck() {
        assertThrows(OptimisticLockingFailureException.class, () -> inTransaction(() -> {
            find(Member.Versioned.class).seen++;
            inBackground(() -> inTransaction(() -> {
                find(Member.Versioned.class);
                grant("versioned");
            })).join();
        }));
        assertEquals(500, stored("versioned", "points"));
    }

    @Test
    void childrenAddedToALoadedCollectionAreSaved() {
        inTransaction(() -> {
            List<Member.Note> notes = find(Member.Plain.class).notes;
            notes.add(note(1));
            grant("plain");
            notes.add(note(2));
        });
        assertEquals(2, jdbc.queryForObject("SELECT count(*) FROM note WHERE member = ?", Long.class, player));
        assertEquals(500, stored("plain", "points"));
    }

    @Test
    void aGrantRunsOneQueryForAllLoadedMembers() {
        Statistics statistics = factory.unwrap(SessionFactory.class).getStatistics();
        statistics.setStatisticsEnabled(true);
        inTransaction(() -> {
            for (var member : entities.createQuery("from Plain where id > 200", Member.Plain.class).getResultList()) {
                ledger.grant(Grant.of(member.id, "season-1").item("plain", 500));
                assertEquals(500, member.points);
            }
        });
        assertEquals(101, statistics.getPrepareStatementCount());
    }

    @Test
    void embeddedValuesAndForeignKeysAreReloaded() {
        walletAlsoSets("sponsor_id = 7");
        inTransaction(() -> {
            var member = find(Member.Nested.class);
            grant("nested");
            member.seen++;
            member.purse.badges.add("first");
        });
        assertEquals(500, stored("nested", "points"));
        assertEquals(7, stored("nested", "sponsor_id"));
        assertEquals(List.of("first"), jdbc.queryForList("SELECT badges FROM nested_badges", String.class));
    }

    @Test
    void proxiesAndCompositeKeysAreReloaded() {
        inTransaction(() -> {
            var paired = entities.find(Member.Paired.class, new Member.Key(player, "gold"));
            var keyed = entities.find(Member.Keyed.class, new Member.Key(player, "gold"));
            var plain = (Member.Plain) Hibernate.unproxy(entities.getReference(Member.Plain.class, player));
            List.of("paired", "keyed", "plain").forEach(this::grant);
            assertEquals(List.of(500L, 500L, 500L), List.of(paired.points, keyed.points, plain.points));
        });
    }

    @Test
    void anEntityWithoutATableIsLeftAlone() {
        grant("plain");
        template.executeWithoutResult(status -> {
            status.setRollbackOnly();
            jdbc.execute("DROP TABLE note");
            Object note = entities.createNativeQuery("SELECT 9::bigint AS id, 'computed' AS text", Member.Note.class).getSingleResult();
            grant("plain");
            assertTrue(entities.contains(note));
        });
    }

    @ParameterizedTest
    @ValueSource(classes = {Member.Dynamic.class, Member.Plain.class, Member.Versioned.class})
    void aRequestCanSaveWhatItReadBeforeTheGrant(Class<? extends Member> type) {
        inView(() -> {
            Member member = find(type);
            grant(type.getSimpleName());
            save(member);
        });
        assertEquals(500, stored(type.getSimpleName(), "points"));
        assertEquals(1, stored(type.getSimpleName(), "seen"));
    }

    @Test
    void aRequestCanReadAgainAfterTheWalletRaisedTheVersion() {
        walletAlsoSets(RAISES_VERSION);
        inView(() -> {
            find(Member.Versioned.class);
            grant("versioned");
            save(find(Member.Versioned.class));
        });
        assertEquals(500, stored("versioned", "points"));
    }

    @Test
    void oneWarningNamesTheGuard() {
        Ledger fresh = Ledger.withoutStore(new SpringTransactions(template.getTransactionManager())).schema(schema);
        Runnable request = () -> inTransaction(() -> {
            find(Member.Plain.class);
            fresh.grant(Grant.of(player, "quest-1").item("plain", 500));
        });
        Fixtures.assertContains("ledger_guard_balance", Fixtures.warnings(request));
        assertEquals("", Fixtures.warnings(request));
    }

    private static Member.Note note(long id) {
        var note = new Member.Note();
        note.id = id;
        return note;
    }
}
