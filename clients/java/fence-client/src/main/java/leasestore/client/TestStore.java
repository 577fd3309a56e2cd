package leasestore.client;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

/**
 * A lease-store process for tests: one in-memory node on a free loopback port. For JUnit, use the extension in
 * {@code fence-client-junit}.
 *
 * <p>The program is the one that the system property or the environment variable {@code LEASE_STORE_BIN} names, or else
 * {@code lease-store} on the {@code PATH}.
 */
public final class TestStore implements AutoCloseable {
    private static final String SETTING = "LEASE_STORE_BIN";
    private static final Pattern READY = Pattern.compile("^ready resp=(\\S+)");
    private static final int START_SECONDS = 60;

    private final Process process;
    private final StringBuffer output = new StringBuffer();
    private final String address;

    private TestStore(Process process) throws IOException {
        this.process = process;
        try {
            // A killed JVM runs no shutdown hook, but it closes this shell's input.
            Process guard = new ProcessBuilder("/bin/sh", "-c", "read line; kill -KILL " + process.pid()).start();
            process.onExit().thenRun(guard::destroyForcibly);
        } catch (IOException error) {
            close();
            throw error;
        }
        var ready = new CompletableFuture<String>();
        Threads.POOL.execute(() -> readOutput(ready));
        address = ready.completeOnTimeout(null, START_SECONDS, TimeUnit.SECONDS).join();
        if (address == null) {
            close();
            throw new IllegalStateException("lease-store exited, or was not ready within " + START_SECONDS + " s. Its output:\n" + output);
        }
    }

    /**
     * Starts a node and waits until it is ready. It is stopped by {@link #close()}, or when the JVM exits or is killed.
     *
     * @param options further command-line options of {@code lease-store}
     * @throws IllegalStateException if the program is not installed or does not start
     */
    public static TestStore start(String... options) {
        var command = new ArrayList<>(List.of(program(), "--memory", "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"));
        command.addAll(List.of(options));
        var builder = new ProcessBuilder(command).redirectErrorStream(true);
        // The server takes options from these variables, which may be meant for a real one.
        builder.environment().keySet().removeIf(name -> name.startsWith("LEASE_STORE_"));
        try {
            return new TestStore(builder.start());
        } catch (IOException error) {
            // No cause is chained: Spring reports only the root cause, which would hide this advice.
            throw new IllegalStateException(error.getMessage() + ". Install lease-store from a release archive or Debian package, or with"
                + " `cargo install --locked --path lease-store` in a clone. Then put it on the PATH, or set the system property"
                + " or environment variable " + SETTING + " to its path.");
        }
    }

    /** Returns the node's {@code HOST:PORT}, for {@link FenceClient#connect}. */
    public String address() {
        return address;
    }

    /** Kills the node and waits until it has exited. */
    @Override
    public void close() {
        process.destroyForcibly().onExit().join();
    }

    static String program() {
        String program = System.getProperty(SETTING, System.getenv(SETTING));
        return program == null || program.isEmpty() ? "lease-store" : program;
    }

    /** Keeps reading after the start, so that the node never blocks on its log. */
    private void readOutput(CompletableFuture<String> ready) {
        try (var lines = process.inputReader()) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                var match = READY.matcher(line);
                if (match.find()) {
                    ready.complete(match.group(1));
                } else if (!ready.isDone()) {
                    output.append(line).append('\n');
                }
            }
        } catch (IOException error) {
            output.append(error);
        }
        ready.complete(null);
    }
}
