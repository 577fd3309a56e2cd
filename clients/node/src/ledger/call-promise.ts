/**
 * The promise of a call that may join a transaction.
 *
 * V8's async stack trace ends at a promise with two handlers. Those of `catch` and `finally` cannot see a result, so they
 * are kept off the promise that the trace follows. They count only once the promise that they return has a consumer.
 */
export class CallPromise<T> extends Promise<T> {
    static override readonly [Symbol.species] = Promise;
    /** Fulfilled when the call ends. Its handlers are the consumers of the result. */
    readonly #traced: Promise<void>;
    readonly #onUse: () => void;

    private constructor(outcome: Promise<T>, traced: Promise<void>, onUse: () => void) {
        super((resolve) => resolve(outcome));
        this.#traced = traced;
        this.#onUse = onUse;
    }

    /** @param onUse Called for each handler of any kind. */
    static of<T>(call: Promise<T>, onUse: () => void): Promise<T> {
        let settle!: () => void;
        const outcome = new Promise<T>((resolve) => (settle = () => resolve(call)));
        return new CallPromise(outcome, call.then(settle, settle), onUse);
    }

    override then<A = T, B = never>(
        onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
        onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
    ): Promise<A | B> {
        this.#onUse();
        if (onFulfilled) return this.#traced.then(() => super.then()).then(onFulfilled, onRejected);
        return new CallPromise(super.then<A, B>(undefined, onRejected), this.#traced, this.#onUse);
    }

    override finally(onFinally?: (() => void) | null): Promise<T> {
        this.#onUse();
        return new CallPromise(super.then().finally(onFinally), this.#traced, this.#onUse);
    }
}
