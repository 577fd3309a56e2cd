package leasestore.client;

import java.nio.charset.StandardCharsets;
import java.util.List;

/** The cluster that a node belongs to. The id is null if the node gave none. */
record Identity(String id, boolean restored) {
    static final Identity UNKNOWN = new Identity(null, false);
    private static final String ID_FIELD = "lease_cluster_id:";

    /** Reads the reply to {@code INFO cluster}. Older releases report no id. */
    static Identity ofInfo(Object reply) {
        if (!(reply instanceof byte[] bytes)) {
            return UNKNOWN;
        }
        List<String> lines = new String(bytes, StandardCharsets.UTF_8).lines().toList();
        return lines.stream()
            .filter(line -> line.startsWith(ID_FIELD))
            .map(line -> new Identity(line.substring(ID_FIELD.length()), lines.contains("lease_cluster_restored:1")))
            .findFirst()
            .orElse(UNKNOWN);
    }
}
