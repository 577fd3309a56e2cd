export interface Link<T> {
    readonly value: T;
    previous: Link<T> | undefined;
    next: Link<T> | undefined;
}

/** A queue that any item can leave in constant time. A `Set` finds its first item only by skipping the deleted ones. */
export class Queue<T> {
    first: Link<T> | undefined;
    size = 0;
    #last: Link<T> | undefined;

    add(value: T): Link<T> {
        const link: Link<T> = { value, previous: this.#last, next: undefined };
        if (this.#last) this.#last.next = link;
        else this.first = link;
        this.#last = link;
        this.size++;
        return link;
    }

    remove(link: Link<T>): void {
        if (link.previous) link.previous.next = link.next;
        else this.first = link.next;
        if (link.next) link.next.previous = link.previous;
        else this.#last = link.previous;
        link.previous = link.next = undefined;
        this.size--;
    }
}
