package com.example.pauses;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/** A JVM that runs {@link PausingService}. */
final class ServiceProcess implements AutoCloseable {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    private final Process process;
    private final StringBuffer output = new StringBuffer();
    private final CompletableFuture<String> port = new CompletableFuture<>();
    private volatile CompletableFuture<String> stop;

    ServiceProcess(String store, String database, Duration ttl) throws IOException {
        var builder = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"), PausingService.class.getName(),
            // On a wrapped pool, each payment would otherwise look up the schema in a transaction of its own.
            "--lease-store.ledger.schema=ledger",
            "--server.port=0", "--lease-store.addresses=" + store, "--lease-store.default-ttl=" + ttl);
        builder.environment().put("JDBC_URL", database);
        process = builder.redirectErrorStream(true).start();
        new Thread(this::readOutput).start();
    }

    String awaitPort() throws Exception {
        return port.get();
    }

    /** Completes with the outcome, or the name of the exception. Step 0 does not stop. */
    CompletableFuture<String> pay(String order, int stopAtStep) throws Exception {
        stop = new CompletableFuture<>();
        var uri = URI.create("http://127.0.0.1:" + awaitPort() + "/orders/" + order + "/pay?stop=" + stopAtStep);
        return HTTP.sendAsync(HttpRequest.newBuilder(uri).POST(HttpRequest.BodyPublishers.noBody()).build(), HttpResponse.BodyHandlers.ofString())
            .thenApply(response -> response.body().replace("\"", ""));
    }

    /** Completes with the name of the step when the latest request has stopped the process. */
    CompletableFuture<String> stopped() {
        return stop;
    }

    void resume() throws IOException, InterruptedException {
        assertEquals(0, new ProcessBuilder("sh", "-c", "kill -CONT " + process.pid()).start().waitFor());
        process.getOutputStream().write('\n');
        process.getOutputStream().flush();
    }

    @Override
    public void close() {
        process.toHandle().destroyForcibly();
        process.onExit().join();
    }

    private void readOutput() {
        process.inputReader().lines().forEach(line -> {
            output.append(line).append('\n');
            if (line.startsWith("port ")) {
                port.complete(line.substring("port ".length()));
            } else if (line.startsWith("stopped ")) {
                stop.complete(line.substring("stopped ".length()));
            }
        });
        port.completeExceptionally(new IllegalStateException("the service exited:\n" + output));
    }
}
