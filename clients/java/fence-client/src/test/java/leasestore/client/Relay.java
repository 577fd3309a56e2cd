package leasestore.client;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;

/** A TCP relay in front of a node, in which a test decides what happens to each chunk of requests or replies. */
final class Relay implements AutoCloseable {
    enum Action { PASS, DISCARD, DISCONNECT, REFUSE_AS_FULL }

    final List<String> requests = new CopyOnWriteArrayList<>();
    volatile Function<String, Action> onRequest = text -> Action.PASS;
    volatile Function<String, Action> onReply = text -> Action.PASS;
    private final ServerSocket listener;
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();

    Relay(String node) throws IOException {
        this(node, "127.0.0.1");
    }

    Relay(String node, String host) throws IOException {
        listener = new ServerSocket(0, 500, InetAddress.getByName(host));
        Threads.POOL.execute(() -> {
            try {
                while (true) {
                    Socket client = listener.accept();
                    Socket server = connect(node);
                    sockets.addAll(List.of(client, server));
                    Threads.POOL.execute(() -> copy(server, client, text -> onReply.apply(text)));
                    Threads.POOL.execute(() -> copy(client, server, text -> {
                        Action action = onRequest.apply(text);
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
