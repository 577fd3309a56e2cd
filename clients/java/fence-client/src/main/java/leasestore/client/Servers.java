package leasestore.client;

import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/** A parsed server list. {@link java.net.URI} does not fit, because one URL may list several hosts. */
final class Servers {
    private static final Pattern URL = Pattern.compile("(?i)redis(s)?://(?:(.*)@)?([^/]*)(?:/(\\d{1,9})?/?)?");
    private static final Pattern ADDRESS = Pattern.compile("(?:\\[([\\w:.%]+)]|((?!\\d+$)[\\w.-]+))(?::(\\d{1,5}))?");

    record Address(String host, int port) {
        @Override
        public String toString() {
            return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
        }
    }

    final List<Address> addresses = new ArrayList<>();
    String user;
    String password;
    Integer database;
    Boolean tls;

    /** The user and password are those given apart from the list, or null. */
    Servers(String list, String user, String password) {
        this.user = user;
        this.password = password;
        // A comma starts a new URL only before a scheme. Any other is between hosts or in a password.
        for (String part : list.split(",(?=[^,]*://)")) {
            if (part.contains("://")) {
                addUrl(part.strip(), password != null);
            } else {
                addHosts(part, 7420);
            }
        }
    }

    private void addUrl(String text, boolean hasPassword) {
        var url = URL.matcher(text);
        if (!url.matches() || text.contains("?") || text.contains("#")) {
            throw invalid("a URL has an unknown scheme, a query or a path that is not a database number (in a password, write ? as %3F and # as %23)");
        }
        tls = same(tls, url.group(1) != null, "schemes");
        database = same(database, url.group(4) == null ? null : Integer.valueOf(url.group(4)), "databases");
        String credentials = url.group(2) == null ? ":" : url.group(2);
        if (!credentials.contains(":")) {
            // A single word is the password, as in redis-cli, unless there already is one.
            credentials = hasPassword ? credentials + ":" : ":" + credentials;
        }
        String[] pair = credentials.split(":", 2);
        user = same(user, decode(pair[0]), "users");
        password = same(password, decode(pair[1]), "passwords");
        // A URL must reach the same port here as in any other Redis client.
        addHosts(url.group(3), 6379);
    }

    private void addHosts(String hosts, int defaultPort) {
        for (String host : hosts.split(",", -1)) {
            var address = ADDRESS.matcher(host.strip());
            if (!address.matches()) {
                throw invalid("entry " + (addresses.size() + 1) + " is not a host with an optional port (IPv6 needs brackets)");
            }
            int port = address.group(3) == null ? defaultPort : Integer.parseInt(address.group(3));
            if (port < 1 || port > 65_535) {
                throw invalid("a port must be 1 to 65535");
            }
            addresses.add(new Address(address.group(address.group(1) == null ? 2 : 1), port));
        }
    }

    /** Keeps a plus sign, and a percent sign that starts no escape. */
    private static String decode(String text) {
        String escaped = text.replaceAll("%(?!\\p{XDigit}{2})", "%25").replace("+", "%2B");
        return text.isEmpty() ? null : URLDecoder.decode(escaped, StandardCharsets.UTF_8);
    }

    private static <T> T same(T earlier, T value, String what) {
        if (earlier != null && value != null && !earlier.equals(value)) {
            throw invalid("two different " + what + " are specified");
        }
        return value == null ? earlier : value;
    }

    /** The message never quotes the list, which may contain a password. */
    private static IllegalArgumentException invalid(String problem) {
        return new IllegalArgumentException(
            "invalid server list: " + problem + "; use HOST:PORT or redis[s]://[USER:PASSWORD@]HOST:PORT[/DB], separated by commas");
    }
}
