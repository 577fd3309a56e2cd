package leasestore.client;

/** The failure of one attempt at a request. */
final class CallFailure extends Exception {
    private static final long serialVersionUID = 1;

    enum Kind {
        /** The request was not sent, because there was no connection in time. */
        NOT_SENT,
        /** The request was not sent, because the node has the wrong certificate or cluster id. */
        UNTRUSTED,
        /** The request was not sent, because the node is at its connection limit. */
        FULL,
        /** The request was sent, and no reply came in time. */
        TIMED_OUT,
        /** The connection broke after the request was sent, or the store does not know the outcome. */
        UNKNOWN,
        NO_LEADER,
        /** Refused for now: a limit, or the hold-off after a restore. */
        BUSY,
        /** Refused, and a retry would be refused too. */
        REFUSED,
        /** The request was not sent, because the client is closed. */
        CLOSED
    }

    final Kind kind;

    CallFailure(Kind kind, String message, Throwable cause) {
        super(message, cause, false, false);
        this.kind = kind;
    }

    /** Classifies an error reply. A code that this version does not know may mean anything. */
    static CallFailure ofReply(Object node, String error) {
        Kind kind = switch (error.split(" ", 2)[0]) {
            case "CLUSTERDOWN" -> Kind.NO_LEADER;
            case "LIMIT", "HOLDOFF" -> Kind.BUSY;
            case "ERR" -> error.endsWith("max number of clients reached") ? Kind.FULL : Kind.REFUSED;
            case "NOAUTH", "WRONGPASS", "NOPERM", "BADNAME", "BADTTL", "WRONGTYPE" -> Kind.REFUSED;
            default -> Kind.UNKNOWN;
        };
        return new CallFailure(kind, node + " replied " + error, null);
    }

    /** Returns this failure as it applies to a request that was waiting behind the failed one. */
    CallFailure asNotSent() {
        return mayHaveApplied() ? new CallFailure(Kind.NOT_SENT, getMessage(), getCause()) : this;
    }

    boolean isUnreachable() {
        return kind == Kind.NOT_SENT || kind == Kind.UNTRUSTED;
    }

    boolean mayHaveApplied() {
        return kind == Kind.TIMED_OUT || kind == Kind.UNKNOWN;
    }

    boolean isRefusal() {
        return kind == Kind.BUSY || isFinal();
    }

    /** Returns whether this client's next attempt would fail in the same way. */
    boolean isFinal() {
        return kind == Kind.REFUSED || kind == Kind.CLOSED;
    }
}
