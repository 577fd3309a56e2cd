import { range } from "../options.js";
import { Capacity } from "./database/capacity.js";
import { LongWaits } from "./transactions/restarts.js";
import { Seats } from "./transactions/seats.js";

/**
 * One limit for the connections of several ledgers, such as those of a server's tenants. Pass it as each ledger's `max`.
 *
 * At the limit, a ledger closes the connection that another has left idle the longest, and opens its own. Ledgers never
 * share a session.
 *
 * If all connections are busy, the calls of all the ledgers wait in the same queues.
 */
export class ConnectionLimit {
    /** @internal */
    readonly capacity: Capacity;
    /** @internal */
    readonly seats: Seats;
    /** @internal */
    readonly longWaits: LongWaits;

    constructor(readonly max: number) {
        range(1, Infinity)(max, "cannot create a connection limit: max");
        this.capacity = new Capacity(max);
        this.seats = new Seats(max);
        this.longWaits = new LongWaits(this.seats.count);
    }
}
