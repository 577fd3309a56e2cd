package leasestore.client;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateException;
import java.util.List;
import javax.net.ssl.SSLSocket;
import leasestore.client.CallFailure.Kind;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.Protocol;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.util.RedisInputStream;
import redis.clients.jedis.util.RedisOutputStream;

/** A blocking socket to one IP address, with its TLS handshake and greeting. Jedis encodes and decodes. */
final class Transport {
    final InetAddress ip;
    private final Servers.Address address;
    private final Settings settings;
    private final Socket socket = new Socket();
    private RedisInputStream input;
    private RedisOutputStream output;
    private Identity identity;

    Transport(Servers.Address address, InetAddress ip, Settings settings) {
        this.address = address;
        this.ip = ip;
        this.settings = settings;
    }

    /** Connects and greets the node. Each step may take the request timeout. */
    Transport open() throws CallFailure {
        try {
            Socket stream = connect();
            if (settings.plainTextGuard() != null) {
                settings.plainTextGuard().check(address, ip);
            }
            input = new RedisInputStream(stream.getInputStream());
            output = new RedisOutputStream(stream.getOutputStream());
            greet();
            socket.setSoTimeout(0);
            return this;
        } catch (JedisDataException error) {
            throw CallFailure.ofReply(address, error.getMessage()).asNotSent();
        } catch (IOException | RuntimeException | Error error) {
            String hint = socket.isConnected() ? " (check the TLS settings, and that this is the client port)" : "";
            Kind kind = error.getCause() instanceof CertificateException ? Kind.UNTRUSTED : Kind.NOT_SENT;
            throw new CallFailure(kind, describe(address, error) + hint, error);
        }
    }

    Identity identity() {
        return identity;
    }

    /** Throws {@link JedisDataException} for an error reply. */
    @SuppressWarnings("deprecation") // Its replacement is experimental, and differs only for RESP3.
    Object read() {
        return Protocol.read(input);
    }

    void write(List<String> command) {
        var arguments = new CommandArguments(() -> command.get(0).getBytes(StandardCharsets.UTF_8));
        command.subList(1, command.size()).forEach(argument -> arguments.add(argument.getBytes(StandardCharsets.UTF_8)));
        Protocol.sendCommand(output, arguments);
    }

    void flush() throws IOException {
        output.flush();
    }

    void close() {
        try {
            // The plain socket: closing a TLS socket can block.
            socket.close();
        } catch (IOException ignored) {
            // The socket is unusable either way.
        }
    }

    static String describe(Servers.Address address, Throwable error) {
        String cause = error instanceof IOException || error.getMessage() == null ? error.toString() : error.getMessage();
        return "the connection to " + address + " failed: " + cause;
    }

    private Socket connect() throws IOException {
        int timeout = (int) (settings.requestTimeout() / Clock.MILLISECOND);
        socket.setTcpNoDelay(true);
        socket.setSoTimeout(timeout);
        socket.connect(new InetSocketAddress(ip, address.port()), timeout);
        if (settings.tls() == null) {
            return socket;
        }
        var secure = (SSLSocket) settings.tls().get().getSocketFactory().createSocket(socket, address.host(), address.port(), true);
        var parameters = secure.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        secure.setSSLParameters(parameters);
        secure.startHandshake();
        return secure;
    }

    private void greet() throws IOException, CallFailure {
        settings.greeting().forEach(this::write);
        write(List.of("INFO", "cluster"));
        flush();
        settings.greeting().forEach(command -> read());
        identity = Identity.ofInfo(read()).orElseThrow(() -> new CallFailure(Kind.UNTRUSTED, "cannot use " + address + ": it reports no cluster id,"
            + " so it is not a lease-store node, or is older than 0.3.0. Correct the address, or upgrade the store before its clients", null));
    }
}
