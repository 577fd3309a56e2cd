import { type Link, Queue } from "./queue.js";
import type { Task } from "./task.js";

/** A claim to one slot. Its task is woken when a queued claim is granted. */
export class Slot {
    link: Link<Slot> | undefined;

    constructor(readonly task: Task) {}

    isGranted(): boolean {
        return this.link === undefined;
    }
}

/** A fixed number of slots, granted in order of arrival. */
export class Slots {
    protected readonly queue = new Queue<Slot>();
    #free: number;

    constructor(count: number) {
        this.#free = count;
    }

    get free(): number {
        return this.#free;
    }

    claim(task: Task): Slot {
        const slot = new Slot(task);
        if (this.#free > 0) this.#free--;
        else slot.link = this.queue.add(slot);
        return slot;
    }

    giveUp(slot: Slot): void {
        const next = this.queue.first;
        if (slot.link) {
            this.queue.remove(slot.link);
        } else if (next) {
            this.queue.remove(next);
            next.value.link = undefined;
            next.value.task.wake();
        } else {
            this.#free++;
        }
    }
}
