import { now } from "../../clock.js";
import { Slots } from "../../slots.js";
import { Task } from "../../task.js";
import { isBlocked } from "../failures.js";
import type { Schema } from "../schema.js";
import { BLOCKED_MS_MAX, BLOCKED_PAUSE_MS, blockedError } from "./blocked.js";
import { voidResult, type VoidRow } from "./encoding.js";
import type { VoidResult } from "./types.js";

type VoidFunction = "void_event" | "void_source_key";

/** Runs voids on a few connections, so that blocked ones fill neither the pool nor the queue of new ones. */
export class Voids {
    readonly #fresh = new Slots(3);
    readonly #retries = new Slots(1);

    constructor(private readonly schema: Schema) {}

    async run(name: VoidFunction, values: string[], subject: string): Promise<VoidResult> {
        let row = await this.#attempt(this.#fresh, Infinity, name, [...values, "20 ms"]);
        const deadline = now() + BLOCKED_MS_MAX;
        while (!row) {
            if (now() >= deadline) throw blockedError(`void ${subject}`);
            await new Task().sleep(BLOCKED_PAUSE_MS);
            row = await this.#attempt(this.#retries, deadline, name, [...values, "100 ms"]);
        }
        return voidResult(row);
    }

    /** Returns nothing if the void was blocked, or got no slot before the deadline. */
    async #attempt(slots: Slots, deadline: number, name: VoidFunction, values: string[]): Promise<VoidRow | undefined> {
        const slot = slots.claim(new Task());
        try {
            if (!slot.isGranted()) await slot.task.sleep(deadline - now());
            return slot.isGranted() ? (await this.schema.call<VoidRow>(name, values))[0] : undefined;
        } catch (error) {
            if (isBlocked(error)) return undefined;
            throw error;
        } finally {
            slots.giveUp(slot);
        }
    }
}
