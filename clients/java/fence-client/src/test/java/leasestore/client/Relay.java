package leasestore.client;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;

/** A TCP relay in front of a node, in which a test decides what happens to each chunk of requests or replies. */
public final class Relay implements AutoCloseable {
    enum Action { PASS, DISCARD, DISCONNECT, REFUSE_AS_FULL }

    final List<String> requests = new CopyOnWriteArrayList<>();
    volatile Function<String, Action> onRequest = text -> Action.PASS;
    volatile Function<String, Action> onReply = text -> Action.PASS;
    private final ServerSocket listener;
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    private final Map<Socket, String> sentByConnection = new ConcurrentHashMap<>();
    private final Set<Socket> dropped = ConcurrentHashMap.newKeySet();

    public Relay(String node) throws IOException {
        this(node, "127.0.0.1");
    }

    Relay(String node, String host) throws IOException {
        this(node, host, 0);
    }

    Relay(String node, String host, int port) throws IOException {
        listener = new ServerSocket(port, 500, InetAddress.getByName(host));
        Threads.POOL.execute(() -> {
            try {
                while (true) {
                    Socket client = listener.accept();
                    Socket server = connect(node);
                    sockets.addAll(List.of(client, server));
                    Threads.POOL.execute(() -> copy(server, client, text -> dropped.contains(client) ? Action.DISCARD : onReply.apply(text)));
                    Threads.POOL.execute(() -> copy(client, server, text -> {
                        Action action = dropped.contains(client) ? Action.DISCARD : onRequest.apply(text);
                        sentByConnection.merge(client, text, String::concat);
                        requests.add(text);
                        return action;
                    }));
                }
            } catch (IOException closed) {
                // The test is over.
            }
        });
    }

    static Socket connect(String node) throws IOException {
        return new Socket("127.0.0.1", Integer.parseInt(node.split(":")[1]));
    }

    /** Applies the action to the first chunk that contains the text. */
    static Function<String, Action> once(String text, Action action) {
        var done = new AtomicBoolean();
        return chunk -> chunk.contains(text) && !done.getAndSet(true) ? action : Action.PASS;
    }

    String address() {
        return listener.getInetAddress().getHostAddress() + ":" + listener.getLocalPort();
    }

    public int port() {
        return listener.getLocalPort();
    }

    boolean anyConnectionSent(String pattern) {
        return sentByConnection.values().stream().anyMatch(sent -> sent.matches(pattern));
    }

    /** Discards all further traffic of the connections that have sent this text, as a NAT does. */
    void dropSilently(String text) {
        sentByConnection.forEach((connection, sent) -> {
            if (sent.contains(text)) {
                dropped.add(connection);
            }
        });
    }

    /** Discards the first request that contains this text, and leaves its connection open. */
    public void goSilentAt(String text) {
        onRequest = once(text, Action.DISCARD);
    }

    /** Holds back replies that contain this text, and those behind them, until the result is completed. */
    CompletableFuture<Void> delayReplies(String text) {
        var resume = new CompletableFuture<Void>();
        onReply = reply -> {
            if (reply.contains(text)) {
                resume.join();
            }
            return Action.PASS;
        };
        return resume;
    }

    long count(String text) {
        return String.join("", requests).split(text, -1).length - 1;
    }

    /** Breaks every connection, now and as soon as it is used. */
    void goDown() throws IOException {
        onRequest = text -> Action.DISCONNECT;
        for (Socket socket : sockets) {
            socket.close();
        }
    }

    void comeBack() {
        onRequest = text -> Action.PASS;
    }

    @Override
    public void close() throws IOException {
        listener.close();
        goDown();
    }

    private static void copy(Socket from, Socket to, Function<String, Action> decide) {
        try (from; to) {
            to.setTcpNoDelay(true);
            byte[] buffer = new byte[1 << 16];
            for (int length = from.getInputStream().read(buffer); length > 0; length = from.getInputStream().read(buffer)) {
                Action action = decide.apply(new String(buffer, 0, length, StandardCharsets.ISO_8859_1));
                if (action == Action.REFUSE_AS_FULL) {
                    from.getOutputStream().write("-ERR max number of clients reached\r\n".getBytes(StandardCharsets.ISO_8859_1));
                    return;
                }
                if (action == Action.DISCONNECT) {
                    return;
                }
                if (action == Action.PASS) {
                    to.getOutputStream().write(buffer, 0, length);
                }
            }
        } catch (IOException closed) {
            // The other direction has closed both sockets.
        }
    }
}
