package leasestore.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** The rule that chooses a cluster from the answers of all configured addresses, in any order. It does no I/O. */
final class Survey {
    private final int addresses;
    private final String current;
    private final List<Identity> identified = new ArrayList<>();
    private boolean anyUnidentified;
    private int pending;

    /** {@code current} is the id of the cluster in use, or null before the first choice. */
    Survey(int addresses, String current) {
        this.addresses = addresses;
        this.current = current;
        pending = addresses;
    }

    void answered(Identity node) {
        pending--;
        if (node.id() == null) {
            anyUnidentified = true;
        } else {
            identified.add(node);
        }
    }

    void unreachable() {
        pending--;
    }

    boolean isDecided() {
        return pending == 0 || (current == null ? majority().isPresent() : votes(current) > 0);
    }

    /** Returns the id to adopt once the survey is decided. If it is empty, the client keeps its cluster or remains without one. */
    Optional<String> choice() {
        return votes(current) > 0 ? Optional.empty() : majority().or(this::unopposed).map(Identity::id);
    }

    private Optional<Identity> majority() {
        return identified.stream().filter(node -> votes(node.id()) > addresses / 2).findAny();
    }

    /** An unidentified node may belong to the current cluster, so it keeps the client from following a restore. */
    private Optional<Identity> unopposed() {
        return identified.stream()
            .filter(node -> votes(node.id()) == identified.size())
            .filter(node -> current == null || (node.restored() && !anyUnidentified))
            .findAny();
    }

    private long votes(String id) {
        return identified.stream().filter(node -> node.id().equals(id)).count();
    }
}
