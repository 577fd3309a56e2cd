/** The operations in progress that `close` waits for. */
export class Pending<T> {
    readonly items = new Set<T>();
    readonly #onEmpty: (() => void)[] = [];

    add(item: T): void {
        this.items.add(item);
    }

    delete(item: T): void {
        this.items.delete(item);
        while (this.items.size === 0 && this.#onEmpty.length > 0) this.#onEmpty.pop()?.();
    }

    async finished(): Promise<void> {
        while (this.items.size > 0) await new Promise<void>((resolve) => this.#onEmpty.push(resolve));
    }
}
