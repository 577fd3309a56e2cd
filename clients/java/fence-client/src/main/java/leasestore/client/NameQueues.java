package leasestore.client;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Orders a client's waiting calls by name. Only a call that is first for all of its names may join the store's queue, so
 * a paused process is granted each name at most once more. A call joins all of its queues at once, which rules out cycles.
 *
 * <p>Calls that can hold a name together ask concurrently, without waiting at the store. After a {@code held} reply only
 * one call asks, and each immediate grant allows one more. A backlog thus drains quickly, with few wasted requests.
 */
final class NameQueues {
    /** A call whose wait ends in a queue uses another call's result if it is at most this old. */
    private static final long MAX_RESULT_AGE = 250 * Clock.MILLISECOND;
    private static final Comparator<Ticket> BY_ARRIVAL = Comparator.comparingLong(ticket -> ticket.arrival);

    /** What an attempt at these names showed: a holder, a failure, or neither if the name may have room for more holders. */
    record Result(long time, List<String> names, String holder, CallFailure failure) {}

    private final class Queue {
        final String name;
        final Set<Ticket> tickets = new LinkedHashSet<>();
        /** The tickets that are waiting for a turn. */
        final SortedSet<Ticket> parked = new TreeSet<>(BY_ARRIVAL);
        final Condition onAnswer = lock.newCondition();
        final Condition onAnyResult = lock.newCondition();
        /** How many calls may ask at once. */
        long concurrency = Integer.MAX_VALUE;
        Result latest;
        /** The ticket that asks the store on behalf of all whose wait has ended. */
        Ticket delegate;

        Queue(String name) {
            this.name = name;
        }

        /** Returns whether a parked ticket may ask while those ahead of it are still asking. */
        boolean admits(Ticket ticket) {
            int asking = tickets.size() - parked.size();
            return parked.first() == ticket && !first(tickets).isBarrier && asking < Math.min(concurrency, ticket.request.mode.maxHolders());
        }

        void publish(Result result) {
            latest = result;
            onAnyResult.signalAll();
            if (result.failure() == null) {
                onAnswer.signalAll();
            }
        }

        void wakeNext() {
            first(tickets).wakeIfReady();
            if (!parked.isEmpty()) {
                parked.first().wakeIfReady();
            }
            if (delegate == null) {
                onAnswer.signal();
                onAnyResult.signal();
            }
        }
    }

    private final ReentrantLock lock = new ReentrantLock();
    private final Map<String, Queue> byName = new HashMap<>();
    private final Clock clock;
    private long arrivals;

    NameQueues(Clock clock) {
        this.clock = clock;
    }

    /** The caller must {@link Ticket#leave} afterwards. */
    Ticket join(LeaseRequest request, long waitUntil) {
        var ticket = new Ticket(request, waitUntil);
        locked(ticket::join);
        return ticket;
    }

    private void locked(Runnable step) {
        lock.lock();
        try {
            step.run();
        } finally {
            lock.unlock();
        }
    }

    private static Ticket first(Set<Ticket> tickets) {
        return tickets.iterator().next();
    }

    /** One call's position. Only that call's thread changes its fields. */
    final class Ticket {
        private final LeaseRequest request;
        private final long waitUntil;
        private final List<Queue> queues = new ArrayList<>(1);
        private final Condition onTurn = lock.newCondition();
        private long arrival;
        private boolean mayAsk;
        /** Whether later calls must wait until this one has left. */
        private boolean isBarrier;

        private Ticket(LeaseRequest request, long waitUntil) {
            this.request = request;
            this.waitUntil = waitUntil;
            isBarrier = request.mode.maxHolders() == 1;
        }

        boolean mayAsk() {
            return mayAsk;
        }

        /** Returns false if the wait ends before the call's turn. */
        boolean awaitTurn() throws InterruptedException {
            lock.lock();
            try {
                while (!isReady()) {
                    long waitLeft = waitUntil - clock.now();
                    if (waitLeft <= 0) {
                        return false;
                    }
                    onTurn.awaitNanos(waitLeft);
                }
                unpark();
                return true;
            } finally {
                lock.unlock();
            }
        }

        /**
         * For a call whose wait has ended: returns a recent result of another call, or null if this one must ask the store.
         * A failure is not returned before {@code retryUntil}.
         */
        Result awaitResult(long retryUntil) throws InterruptedException {
            lock.lock();
            try {
                mayAsk = true;
                for (Queue queue = blockingQueue(); queue != null; queue = blockingQueue()) {
                    Result result = queue.latest;
                    long retryLeft = retryUntil - clock.now();
                    boolean isRecent = result != null && result.time() >= waitUntil - MAX_RESULT_AGE;
                    if (isRecent && (result.failure() == null || retryLeft <= 0)) {
                        // A holder of other names says nothing about these.
                        return result.holder() == null || request.names.containsAll(result.names()) ? result : null;
                    }
                    if (queue.delegate == null) {
                        queue.delegate = this;
                        break;
                    }
                    if (retryLeft > 0) {
                        queue.onAnswer.awaitNanos(retryLeft);
                    } else {
                        queue.onAnyResult.await();
                    }
                }
                return null;
            } finally {
                lock.unlock();
            }
        }

        void held(String holder) {
            locked(() -> {
                mayAsk = isFirst();
                isBarrier |= mayAsk;
                for (Queue queue : queues) {
                    queue.concurrency = 1;
                    queue.publish(new Result(clock.now(), request.names, holder, null));
                    if (!mayAsk) {
                        queue.parked.add(this);
                    }
                }
            });
        }

        void failed(CallFailure failure) {
            locked(() -> queues.forEach(queue -> queue.publish(new Result(clock.now(), request.names, null, failure))));
        }

        /** {@code grantedTo} is the client's owner if the call was granted, and otherwise null. */
        void leave(String grantedTo) {
            locked(() -> queues.forEach(queue -> leave(queue, grantedTo)));
        }

        private void leave(Queue queue, String grantedTo) {
            if (queue.tickets.size() == 1) {
                byName.remove(queue.name);
                return;
            }
            queue.tickets.remove(this);
            queue.parked.remove(this);
            if (queue.delegate == this) {
                queue.delegate = null;
            }
            if (grantedTo != null) {
                queue.concurrency += isBarrier ? 0 : 1;
                queue.publish(new Result(clock.now(), List.of(queue.name), request.mode.isExclusive() ? grantedTo : null, null));
            }
            queue.wakeNext();
        }

        private void join() {
            arrival = arrivals++;
            for (String name : request.names) {
                Queue queue = byName.computeIfAbsent(name, Queue::new);
                queue.tickets.add(this);
                queues.add(queue);
            }
            mayAsk = isFirst();
            if (!mayAsk) {
                queues.forEach(queue -> queue.parked.add(this));
                if (isReady()) {
                    unpark();
                }
            }
        }

        private void unpark() {
            mayAsk = true;
            queues.forEach(queue -> queue.parked.remove(this));
            queues.forEach(Queue::wakeNext);
        }

        private void wakeIfReady() {
            if (!mayAsk && isReady()) {
                onTurn.signal();
            }
        }

        private boolean isReady() {
            return isFirst() || queues.stream().allMatch(queue -> queue.admits(this));
        }

        private boolean isFirst() {
            return blockingQueue() == null;
        }

        /** Returns a queue in which another call is ahead, or null. */
        private Queue blockingQueue() {
            for (Queue queue : queues) {
                if (first(queue.tickets) != this) {
                    return queue;
                }
            }
            return null;
        }
    }
}
