package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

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
        for (int query = 0; query < 20; query++) {
            for (int id = 0; id < 1_000; id++) {
                loaded.add(new Row(id));
            }
            if (merges) {
                assertTrue(loaded.contains(kept));
            }
            System.gc();
        }
        assertTrue(loaded.size() < 5_000, loaded.size() + " of 20,000 objects are still noted");
        assertTrue(loaded.contains(kept));
        assertFalse(loaded.contains(new Row(0)));
    }
}
