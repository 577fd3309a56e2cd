package leasestore.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.extension.RegisterExtension;

class LeaseStoreExtensionTest {
    @RegisterExtension
    static final LeaseStoreExtension SHARED = new LeaseStoreExtension();

    @RegisterExtension
    final LeaseStoreExtension own = new LeaseStoreExtension();

    @RepeatedTest(2)
    void aStaticNodeOutlivesATestAndAnInstanceNodeDoesNot(RepetitionInfo repetition) {
        assertTrue(own.client().lease("lock").tryAcquire().isPresent());
        assertEquals(repetition.getCurrentRepetition() == 1, SHARED.client().lease("lock").tryAcquire().isPresent());
    }

    @AfterAll
    static void onlyTheStaticNodeIsStillRunning() {
        List<ProcessHandle> nodes = ProcessHandle.current().children()
            .filter(child -> child.info().commandLine().orElse("").contains("--memory")).toList();
        assertEquals(1, nodes.size(), nodes::toString);
    }
}
