package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ServersTest {
    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
        a, b:1,[::1],10.0.0.1               | [a:7420, b:1, [::1]:7420, 10.0.0.1:7420] null null null null
        REDIS://:@a/                        | [a:6379] null null null false
        rediss://pw@a:1/3                   | [a:1] null pw 3 true
        redis://u%3A:p%40%23+@a:1           | [a:1] u: p@#+ null false
        redis://u:p,@/:=%@a:1,b:2/2         | [a:1, b:2] u p,@/:=% 2 false
        c,redis://:p@a:1/2, redis://:p@b:2  | [c:7420, a:1, b:2] null p 2 false
        """)
    void aListGivesHostsCredentialsDatabaseAndTls(String list, String expected) {
        var servers = new Servers(list, null, null);
        assertEquals(expected, "%s %s %s %s %s".formatted(servers.addresses, servers.user, servers.password, servers.database, servers.tls));
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "a,", "7420", "a:0", "a:65536", "::1", "a b", "hunter2@a:1", "http://:hunter2@a", "redis://u:hunter2",
        "redis://:hunter2@", "redis://:hunter2@a/x", "redis://a?password=x@hunter2", "redis://:hunter2@a,rediss://b",
        "redis://:hunter2@a,redis://:x@b", "redis://a/1,redis://b/2"})
    void aBadListIsRefusedWithoutItsPassword(String list) {
        assertFalse(assertThrows(IllegalArgumentException.class, () -> new Servers(list, null, null)).getMessage().contains("hunter2"));
    }
}
