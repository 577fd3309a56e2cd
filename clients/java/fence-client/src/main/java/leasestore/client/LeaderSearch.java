package leasestore.client;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;

/**
 * Looks for a new leader while a renewal is unanswered. Until a sick leader is replaced, a request can hang at any
 * node, so trying the nodes in turn could use up the lease.
 */
final class LeaderSearch implements AutoCloseable {
    /** Delays each poll, including the first, so that a prompt renewal causes none. */
    private static final Executor NEXT_POLL = CompletableFuture.delayedExecutor(250, TimeUnit.MILLISECONDS, Threads.POOL);

    record Leader(int node, long term) {}

    /** Completes when a node leads in a term after {@code afterTerm}. */
    final CompletableFuture<Leader> found = new CompletableFuture<>();
    private final List<Node> nodes;
    private final long afterTerm;
    private final long timeout;

    LeaderSearch(List<Node> nodes, long afterTerm, long timeout) {
        this.nodes = nodes;
        this.afterTerm = afterTerm;
        this.timeout = timeout;
        for (int node = 0; node < nodes.size(); node++) {
            schedule(node);
        }
    }

    @Override
    public void close() {
        found.cancel(false);
    }

    private void schedule(int node) {
        NEXT_POLL.execute(() -> {
            if (!found.isDone()) {
                poll(node);
                schedule(node);
            }
        });
    }

    private void poll(int node) {
        try {
            // The shared connection may be blocked by unanswered requests.
            Reply view = nodes.get(node).callAlone(() -> List.of("LEASE.LEADER"), timeout);
            if (view.item(0).value().equals(view.item(1).value()) && view.number(2) > afterTerm) {
                found.complete(new Leader(node, view.number(2)));
            }
        } catch (CallFailure | LeaseException ignored) {
            // The node may answer the next poll.
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }
}
