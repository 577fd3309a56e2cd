package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.Reference;
import java.time.Duration;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class LoadedEntitiesTest {
    private record Row(int id) {}

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void onlyCollectedObjectsAreForgotten(boolean merges) {
        var loaded = new LoadedEntities();
        var kept = new Row(0);
        loaded.add(kept);
        export(loaded, merges);
        assertTimeoutPreemptively(Duration.ofSeconds(30), () -> Fixtures.await(() -> {
            System.gc();
            return loaded.size() < 5_000;
        }));
        assertTrue(loaded.contains(kept));
        assertFalse(loaded.contains(new Row(0)));
    }

    /** Every row is reachable until the last is loaded, and no load follows. */
    private static void export(LoadedEntities loaded, boolean merges) {
        List<Row> rows = IntStream.range(0, 100_000).mapToObj(Row::new).toList();
        rows.forEach(loaded::add);
        if (merges) {
            assertTrue(rows.stream().allMatch(loaded::contains));
        }
        Reference.reachabilityFence(rows);
    }
}
