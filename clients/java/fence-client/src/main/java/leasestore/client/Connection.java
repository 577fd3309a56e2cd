package leasestore.client;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import javax.net.ssl.SSLSocket;
import leasestore.client.CallFailure.Kind;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.Protocol;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.util.RedisInputStream;
import redis.clients.jedis.util.RedisOutputStream;

/**
 * A pipelined connection that any number of threads share. It never resends and never reconnects.
 *
 * <p>Background threads do all I/O, so a caller can always time out or be interrupted, and requests that arrive together
 * leave in one write. Jedis encodes and decodes.
 */
final class Connection {
    /** Decides whether a node may be used, before any request is sent to it. */
    interface Admission {
        void check(Identity node) throws CallFailure;
    }

    private static final class Call {
        final Supplier<List<String>> command;
        final CompletableFuture<Reply> reply = new CompletableFuture<>();
        volatile long sent;

        Call(Supplier<List<String>> command) {
            this.command = command;
        }
    }

    /** Completes when the node has been admitted, or with the failure that prevented it. */
    final CompletableFuture<Identity> opened = new CompletableFuture<>();
    private final Admission admission;
    private final Servers.Address address;
    private final Settings settings;
    private final Socket socket = new Socket();
    private final Queue<Call> unsent = new ArrayDeque<>();
    private final Queue<Call> unanswered = new ArrayDeque<>();
    /** Null until the greeting has been accepted. */
    private RedisOutputStream output;
    private boolean writing;
    private int callers;
    private boolean retired;
    private CallFailure closed;

    /** Connects in the background. */
    Connection(Servers.Address address, Settings settings, Admission admission) {
        this.admission = admission;
        this.address = address;
        this.settings = settings;
        Threads.POOL.execute(this::run);
    }

    synchronized boolean isUsable() {
        return closed == null && !retired;
    }

    synchronized Optional<Identity> admitted() {
        return opened.isCompletedExceptionally() ? Optional.empty() : Optional.ofNullable(opened.getNow(null));
    }

    synchronized boolean isClosed() {
        return closed != null;
    }

    /** The command is built just before it is written. If it is null then, nothing is sent and the reply is empty. */
    Reply call(Supplier<List<String>> command, long timeout) throws CallFailure, InterruptedException {
        return await(new Call(command), timeout);
    }

    /** Returns null if {@code abandon} completes before the reply. The connection then takes no new calls. */
    Reply callUnless(CompletableFuture<?> abandon, Supplier<List<String>> command, long timeout) throws CallFailure, InterruptedException {
        var call = new Call(command);
        abandon.thenRun(() -> abandon(call));
        return await(call, timeout);
    }

    private synchronized void abandon(Call call) {
        unsent.remove(call);
        retired |= call.reply.complete(null);
    }

    private Reply await(Call call, long timeout) throws CallFailure, InterruptedException {
        try {
            enqueue(call);
            return call.reply.get(timeout, TimeUnit.NANOSECONDS);
        } catch (ExecutionException error) {
            throw (CallFailure) error.getCause();
        } catch (TimeoutException error) {
            throw timedOut(call, timeout);
        } finally {
            leave(call);
        }
    }

    void close(String reason) {
        close(new CallFailure(Kind.NOT_SENT, "the connection to " + address + " was closed: " + reason, null));
    }

    private synchronized void enqueue(Call call) throws CallFailure {
        callers++;
        if (closed != null) {
            throw closed;
        }
        if (!call.reply.isDone()) {
            unsent.add(call);
            startWriting();
        }
    }

    /** An open connection that times out takes no new calls. Those in progress keep their own timeouts. */
    private synchronized CallFailure timedOut(Call call, long timeout) {
        retired |= output != null;
        Kind kind = unsent.remove(call) ? Kind.NOT_SENT : Kind.TIMED_OUT;
        return new CallFailure(kind, "no reply from " + address + " within " + timeout / Clock.MILLISECOND + " ms", null);
    }

    private synchronized void leave(Call call) {
        if (!call.reply.isDone()) {
            unsent.remove(call);
        }
        if (--callers == 0 && retired) {
            close("a request timed out");
        }
    }

    private synchronized void close(CallFailure failure) {
        if (closed != null) {
            return;
        }
        closed = failure;
        opened.completeExceptionally(failure);
        unsent.forEach(call -> call.reply.completeExceptionally(failure));
        unanswered.forEach(call -> call.reply.completeExceptionally(new CallFailure(Kind.UNKNOWN, failure.getMessage(), failure.getCause())));
        unsent.clear();
        unanswered.clear();
        try {
            // The plain socket: closing a TLS socket can block.
            socket.close();
        } catch (IOException ignored) {
            // The socket is unusable either way.
        }
    }

    private void run() {
        try {
            Socket stream = connect();
            var input = new RedisInputStream(stream.getInputStream());
            greet(input, new RedisOutputStream(stream.getOutputStream()));
            while (true) {
                read(input);
            }
        } catch (CallFailure failure) {
            close(failure);
        } catch (JedisDataException error) {
            CallFailure refusal = CallFailure.ofReply(address, error.getMessage());
            close(refusal.mayHaveApplied() ? new CallFailure(Kind.NOT_SENT, refusal.getMessage(), null) : refusal);
        } catch (IOException | RuntimeException | Error error) {
            broke(error);
        }
    }

    private Socket connect() throws IOException {
        int timeout = (int) (settings.requestTimeout() / Clock.MILLISECOND);
        socket.setTcpNoDelay(true);
        socket.setSoTimeout(timeout);
        socket.connect(new InetSocketAddress(address.host(), address.port()), timeout);
        if (settings.tls() == null) {
            return socket;
        }
        var secure = (SSLSocket) settings.tls().getSocketFactory().createSocket(socket, address.host(), address.port(), true);
        var parameters = secure.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        secure.setSSLParameters(parameters);
        secure.startHandshake();
        return secure;
    }

    @SuppressWarnings("deprecation") // Its replacement is experimental, and differs only for RESP3.
    private static Object decode(RedisInputStream input) {
        return Protocol.read(input);
    }

    private static void encode(List<String> command, RedisOutputStream output) {
        var arguments = new CommandArguments(() -> command.get(0).getBytes(StandardCharsets.UTF_8));
        command.subList(1, command.size()).forEach(argument -> arguments.add(argument.getBytes(StandardCharsets.UTF_8)));
        Protocol.sendCommand(output, arguments);
    }

    private void greet(RedisInputStream input, RedisOutputStream stream) throws IOException, CallFailure {
        settings.greeting().forEach(command -> encode(command, stream));
        encode(List.of("INFO", "cluster"), stream);
        stream.flush();
        settings.greeting().forEach(command -> decode(input));
        Identity node = readIdentity(input);
        admission.check(node);
        socket.setSoTimeout(0);
        opened.complete(node);
        synchronized (this) {
            output = stream;
            startWriting();
        }
    }

    private static Identity readIdentity(RedisInputStream input) {
        try {
            return Identity.ofInfo(decode(input));
        } catch (JedisDataException refusal) {
            // An older release may deny INFO to this user.
            return Identity.UNKNOWN;
        }
    }

    private void read(RedisInputStream input) {
        try {
            Object value = decode(input);
            Call call = answered();
            call.reply.complete(new Reply(value, call.sent));
        } catch (JedisDataException error) {
            answered().reply.completeExceptionally(CallFailure.ofReply(address, error.getMessage()));
        }
    }

    private synchronized Call answered() {
        return unanswered.remove();
    }

    private void startWriting() {
        if (output != null && !writing && !unsent.isEmpty()) {
            RedisOutputStream stream = output;
            Threads.POOL.execute(() -> write(stream));
            writing = true;
        }
    }

    private void write(RedisOutputStream stream) {
        try {
            do {
                for (List<String> command = nextCommand(); command != null; command = nextCommand()) {
                    encode(command, stream);
                }
                stream.flush();
            } while (keepWriting());
        } catch (IOException | RuntimeException | Error error) {
            broke(error);
        }
    }

    private synchronized List<String> nextCommand() {
        for (Call call = unsent.poll(); call != null; call = unsent.poll()) {
            call.sent = settings.clock().now();
            List<String> command = call.command.get();
            if (command != null) {
                unanswered.add(call);
                return command;
            }
            call.reply.complete(new Reply(null, call.sent));
        }
        return null;
    }

    private synchronized boolean keepWriting() {
        writing = !unsent.isEmpty();
        return writing;
    }

    private synchronized void broke(Throwable error) {
        String hint = output == null && socket.isConnected() ? " (check the TLS settings, and that this is the client port)" : "";
        String cause = error instanceof IOException || error.getMessage() == null ? error.toString() : error.getMessage();
        close(new CallFailure(Kind.NOT_SENT, "the connection to " + address + " failed: " + cause + hint, error));
    }
}
