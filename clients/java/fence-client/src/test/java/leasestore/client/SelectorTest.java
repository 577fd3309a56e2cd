package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

class SelectorTest {
    @Test
    void aFailureMovesOnOnceAndPastASilentNode() {
        var selector = new Selector(3);
        selector.failed(0, true, 0);
        selector.failed(0, true, 0);
        assertEquals(1, selector.current());
        selector.failed(1, false, 0);
        selector.failed(2, false, 0);
        assertEquals(1, selector.current());
    }

    @Test
    void theLeaderOfTheHighestTermIsPreferredUnlessItWasSilent() {
        var selector = new Selector(3);
        assertEquals(-1, selector.leads(1, 4, 0));
        assertEquals(1, selector.leads(2, 5, 0));
        assertEquals(-1, selector.leads(1, 4, 0));
        assertEquals(2, selector.current());
        selector.failed(2, true, 0);
        selector.leads(2, 5, Clock.SECOND);
        assertEquals(0, selector.current());
        selector.leads(2, 5, 10 * Clock.SECOND);
        assertEquals(2, selector.current());
    }
}
