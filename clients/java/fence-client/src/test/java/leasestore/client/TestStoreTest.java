package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;

class TestStoreTest {
    /** A test run that never closes its node. */
    public static void main(String[] arguments) throws IOException {
        System.out.println(TestStore.start().address());
        System.in.read();
    }

    @Test
    void theNodeStopsWhenItsJvmIsKilled() throws IOException {
        Process jvm = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-DLEASE_STORE_BIN=" + TestStore.program(), "-cp", System.getProperty("java.class.path"), getClass().getName()).start();
        String address = jvm.inputReader().readLine();
        List<ProcessHandle> children = jvm.children().toList();
        try (Socket node = Relay.connect(address)) {
            node.setSoTimeout(50_000);
            node.getOutputStream().write("PING\r\n".getBytes(StandardCharsets.US_ASCII));
            assertEquals("+PONG\r\n", new String(node.getInputStream().readNBytes(7), StandardCharsets.US_ASCII));
            jvm.toHandle().destroyForcibly();
            assertEquals(-1, node.getInputStream().read());
        } finally {
            jvm.destroyForcibly();
            children.forEach(ProcessHandle::destroyForcibly);
        }
    }
}
