package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The shared scenarios test the same against the JVM's own cache. */
class HostNamesTest {
    private static final String NAME = "Store.invalid";
    private static final InetAddress[] ADDRESSES = {InetAddress.getLoopbackAddress()};

    private final List<String> lookups = new CopyOnWriteArrayList<>();
    private volatile Dialer.Resolver dns = host -> ADDRESSES;
    private final HostNames names = new HostNames(host -> {
        lookups.add(host);
        return dns.resolve(host);
    }, new Clock(() -> 0, () -> 0, () -> 0));

    @Test
    void aHungLookUpIsNeitherAwaitedNorRepeated() throws UnknownHostException {
        names.resolve(NAME);
        var answer = new CompletableFuture<InetAddress[]>();
        dns = host -> answer.join();
        for (int call = 0; call < 5; call++) {
            assertEquals(List.of(ADDRESSES), List.of(names.resolve(NAME)));
        }
        assertTrue(lookups.size() <= 4, lookups.toString());
        answer.complete(ADDRESSES);
    }

    @Test
    void aFailureCountsOnlyWithoutAnEarlierAnswer() throws UnknownHostException {
        names.resolve(NAME);
        dns = HostNamesTest::unknown;
        assertEquals(List.of(ADDRESSES), List.of(names.resolve(NAME)));
        assertEquals("other.invalid", assertThrows(UnknownHostException.class, () -> names.resolve("other.invalid")).getMessage());
    }

    @Test
    void aHostsFileThatDoesNotIgnoreCaseIsNotBypassed() throws UnknownHostException {
        dns = host -> host.equals(NAME) ? ADDRESSES : InetAddress.getAllByName("127.0.0.2");
        for (int call = 0; call < 5; call++) {
            assertEquals(List.of(ADDRESSES), List.of(names.resolve(NAME)));
        }
    }

    @Test
    void anIpAddressIsNotRespelled() throws UnknownHostException {
        names.resolve("127.0.0.1");
        names.resolve("::1%lo");
        assertEquals(List.of("127.0.0.1", "::1%lo"), lookups);
    }

    @ParameterizedTest
    @CsvSource({"lease-store-0.lease-store-nodes, 128, 255", "Node1, 15, 15", "n1, 1, 1"})
    void spellingsOutlastTheCacheAndAreBounded(String name, long in32Seconds, long inAll) {
        List<String> spellings = LongStream.range(0, 1_000).mapToObj(turn -> HostNames.spellingAt(name, turn * Clock.SECOND / 4)).toList();
        assertTrue(spellings.stream().allMatch(spelling -> spelling.equalsIgnoreCase(name) && !spelling.equals(name)));
        assertEquals(in32Seconds, spellings.stream().limit(32 * 4).distinct().count());
        assertEquals(inAll, spellings.stream().distinct().count());
    }

    private static InetAddress[] unknown(String host) throws UnknownHostException {
        throw new UnknownHostException(host);
    }
}
