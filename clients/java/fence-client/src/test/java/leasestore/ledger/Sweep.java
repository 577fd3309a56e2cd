package leasestore.ledger;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;

/** Chooses the cases of a sweep, which is a test that repeats one check. LEASE_TEST_SAMPLE is "all", or the seed of a sample. */
final class Sweep {
    private static final String SELECTION = System.getenv().getOrDefault("LEASE_TEST_SAMPLE", "0");

    private Sweep() {}

    /** Returns whether sweeps run all of their cases, and bursts have their full size. */
    static boolean isWhole() {
        return SELECTION.equals("all");
    }

    /** Returns a seeded sample of {@code count} cases, or all of them. */
    static <T> List<T> sample(int count, List<T> cases) {
        if (isWhole()) {
            return cases;
        }
        var shuffled = new ArrayList<>(cases);
        Collections.shuffle(shuffled, new Random(Long.parseUnsignedLong(SELECTION)));
        return shuffled.stream().limit(count).toList();
    }
}
