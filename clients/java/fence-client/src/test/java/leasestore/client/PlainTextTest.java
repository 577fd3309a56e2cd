package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrowsExactly;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class PlainTextTest {
    /** An address that is not loopback. It exists only in the network namespace of {@link #main}. */
    private static final String HOST = "192.0.2.1";

    @Test
    void aPasswordLeavesTheHostInPlainTextOnlyByChoice(@TempDir Path dir) throws IOException, InterruptedException {
        assumeTrue(inNamespace("true").waitFor() == 0, "no network namespace can be created");
        Process checks = inNamespace(System.getProperty("java.home") + "/bin/java", "-cp", System.getProperty("java.class.path"),
            "-DLEASE_STORE_BIN=" + TestStore.program(), PlainTextTest.class.getName(), Files.writeString(dir.resolve("password"), "secret").toString());
        String output = new String(checks.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertEquals(0, checks.waitFor(), output);
    }

    @Test
    void aNameThatDoesNotResolveDoesNotKeepAPasswordFromAnotherServer(@TempDir Path dir) throws IOException {
        var answer = new CompletableFuture<Void>();
        try (var store = TestStore.start("--password-file", Files.writeString(dir.resolve("password"), "secret").toString())) {
            var builder = patient(store.address() + ",slow.test:7420").password("secret").operationTimeout(Duration.ofSeconds(15));
            builder.resolver = name -> {
                if (name.equalsIgnoreCase("slow.test")) {
                    answer.join();
                    throw new UnknownHostException(name);
                }
                return InetAddress.getAllByName(name);
            };
            assertDoesNotThrow(() -> builder.connect().close());
        } finally {
            answer.complete(null);
        }
    }

    public static void main(String[] passwordFile) throws IOException {
        try (var store = TestStore.start("--password-file", passwordFile[0]); var relay = new Relay(store.address(), HOST)) {
            var refusal = assertThrowsExactly(LeaseException.class, patient(relay.address()).password("secret")::connect);
            assertTrue(refusal.getMessage().contains("redis://" + relay.address()), refusal.getMessage());
            assertFalse(refusal.isRetryable());
            assertEquals(0, relay.count("secret"));

            // The first server would accept the password, and the second is down.
            var mixed = assertThrowsExactly(LeaseException.class, patient(store.address() + "," + HOST + ":1").password("secret")::connect);
            assertTrue(mixed.getMessage().contains("redis://" + HOST + ":1"), mixed.getMessage());

            String noPassword = assertThrowsExactly(LeaseException.class, patient(relay.address())::connect).getMessage();
            assertTrue(noPassword.contains("NOAUTH"), noPassword);
            for (String servers : List.of("redis://" + relay.address(), store.address().replace("127.0.0.1", "localhost"))) {
                patient(servers).password("secret").connect().close();
            }
        }
    }

    /** {@link StoreFixture#patient} would start another store. */
    private static FenceClientBuilder patient(String servers) {
        return FenceClient.builder(servers).requestTimeout(Duration.ofMinutes(1)).operationTimeout(Duration.ofMinutes(1));
    }

    private static Process inNamespace(String... command) throws IOException {
        String setup = "ip link set lo up && ip address add " + HOST + " dev lo && exec \"$@\"";
        var words = new ArrayList<>(List.of("env", "unshare", "--map-root-user", "--net", "sh", "-c", setup, "sh"));
        words.addAll(List.of(command));
        return new ProcessBuilder(words).redirectErrorStream(true).start();
    }
}
