package leasestore.spring.stale;

import java.io.FilterInputStream;
import java.io.FilterOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.Socket;
import javax.net.SocketFactory;

/** Sockets for the JDBC driver that count how often a thread sends something, and then waits for a reply. */
public final class CountingSockets extends SocketFactory {
    private static final ThreadLocal<Integer> ROUND_TRIPS = ThreadLocal.withInitial(() -> 0);

    static int roundTrips(Runnable action) {
        ROUND_TRIPS.set(0);
        action.run();
        return ROUND_TRIPS.get();
    }

    @Override
    public Socket createSocket() {
        return new Socket() {
            private boolean hasSent;

            @Override
            public InputStream getInputStream() throws IOException {
                return new FilterInputStream(super.getInputStream()) {
                    @Override
                    public int read(byte[] bytes, int offset, int length) throws IOException {
                        if (hasSent) {
                            ROUND_TRIPS.set(ROUND_TRIPS.get() + 1);
                            hasSent = false;
                        }
                        return in.read(bytes, offset, length);
                    }
                };
            }

            @Override
            public OutputStream getOutputStream() throws IOException {
                return new FilterOutputStream(super.getOutputStream()) {
                    @Override
                    public void write(byte[] bytes, int offset, int length) throws IOException {
                        hasSent = true;
                        out.write(bytes, offset, length);
                    }
                };
            }
        };
    }

    @Override
    public Socket createSocket(String host, int port) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(InetAddress host, int port) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(String host, int port, InetAddress localHost, int localPort) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(InetAddress host, int port, InetAddress localHost, int localPort) {
        throw new UnsupportedOperationException();
    }
}
