import { now } from "../../runtime/clock.js";
import { Slots } from "../../runtime/slots.js";
import { Task } from "../../runtime/task.js";
import { BlockedError } from "../errors.js";

/** Transactions leave these connections to grants, and to the reads that their own work makes on the ledger. */
const FREE_CONNECTIONS = 2;
/** How long the queue may make no progress. */
const STALL_MS_MAX = 30_000;
const STALLED =
    `cannot begin a transaction: no earlier one has ended for ${STALL_MS_MAX / 1000} s; nothing was stored. ` +
    "Look for transactions that wait for each other, or raise max";

/** Limits the transactions in progress. The others wait in order of arrival, for as long as the queue moves. */
export class Seats {
    readonly count: number;
    readonly #slots: Slots;
    #leftAt = 0;

    constructor(connections: number) {
        this.count = Math.max(connections - FREE_CONNECTIONS, 1);
        this.#slots = new Slots(this.count);
    }

    async run<T>(transaction: () => Promise<T>): Promise<T> {
        const slot = this.#slots.claim(new Task());
        const arrivedAt = now();
        try {
            while (!slot.isGranted()) {
                const leftMs = Math.max(arrivedAt, this.#leftAt) + STALL_MS_MAX - now();
                if (leftMs <= 0) throw new BlockedError(STALLED);
                await slot.task.sleep(leftMs);
            }
            return await transaction();
        } finally {
            if (slot.isGranted()) this.#leftAt = now();
            this.#slots.giveUp(slot);
        }
    }
}
