package leasestore.client;

import java.nio.charset.StandardCharsets;
import java.util.List;

/** A decoded reply, with the time at which its request was sent. */
record Reply(Object value, long sent) {
    int size() {
        return value instanceof List<?> items ? items.size() : 0;
    }

    Reply item(int index) {
        if (index >= size()) {
            throw unexpected();
        }
        return new Reply(((List<?>) value).get(index), sent);
    }

    String text(int index) {
        if (item(index).value instanceof byte[] bytes) {
            return new String(bytes, StandardCharsets.UTF_8);
        }
        throw unexpected();
    }

    long number(int index) {
        if (item(index).value instanceof Long number) {
            return number;
        }
        throw unexpected();
    }

    LeaseException unexpected() {
        return new UnknownOutcomeException("unexpected reply; check that the address is a lease-store client port", null);
    }
}
