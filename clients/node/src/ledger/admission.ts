import { ClientClosedError } from "../errors.js";
import { Pending } from "../runtime/pending.js";
import { InsideTransactionError } from "./errors.js";
import type { Telemetry } from "./telemetry.js";
import { enclosingWork, unsettled, type Work } from "./transactions/running-work.js";
import type { LedgerOptions } from "./types.js";

const REMEDY = 'make the call on tx, or after the transaction. For a shared queue, set insideTransaction: "alone"';

/** Admits the calls on a ledger, and knows when those in progress have ended. */
export class Admission {
    isClosed = false;
    readonly #calls = new Pending<undefined>();

    constructor(
        private readonly insideTransaction: LedgerOptions["insideTransaction"],
        private readonly telemetry: Telemetry,
    ) {}

    async read<T>(call: () => Promise<T>): Promise<T> {
        // A transaction that was admitted may finish.
        if (this.isClosed && !(this.#calls.size > 0 && enclosingWork()))
            throw new ClientClosedError("the ledger is closed");
        const link = this.#calls.add(undefined);
        try {
            return await call();
        } finally {
            this.#calls.remove(link);
        }
    }

    /** For a call that commits by itself, and so would survive the rollback of a transaction around it. */
    write<T>(name: string, call: () => Promise<T>): Promise<T> {
        const work = this.insideTransaction === "alone" ? undefined : enclosingWork();
        if (!work) return this.read(call);
        return work.isRunning ? refuse(name, work) : this.read(() => this.#afterCommit(name, work).then(call));
    }

    async close(): Promise<void> {
        if (enclosingWork()?.isRunning) {
            throw new InsideTransactionError("close would wait for the ledger transaction that calls it");
        }
        this.isClosed = true;
        await this.#calls.finished();
    }

    /** Waits for the transaction of a work that has ended, and for those around it. */
    async #afterCommit(name: string, innermost: Work): Promise<void> {
        for (let work: Work | undefined = innermost; work; work = unsettled(work.outer)) {
            if (work.isRunning) return refuse(name, work);
            const outcome = await work.outcome;
            if (outcome === "committed") continue;
            const fate = outcome === "failed" ? "has failed" : "may or may not have committed";
            const problem = `${name} was not sent, because it was called from a ledger transaction that ${fate}`;
            const refusal = new InsideTransactionError(`${problem}; ${REMEDY}`);
            // A retry of the transaction may find its work done, and so never make this call again.
            if (outcome === "unknown") this.telemetry.warn(refusal);
            throw refusal;
        }
    }
}

/** The transaction fails too, because an event's listener would otherwise lose its write unnoticed. */
function refuse(name: string, work: Work): Promise<never> {
    const problem = `${name} was called inside a ledger transaction, and would commit by itself, so both fail`;
    const refusal = new InsideTransactionError(`${problem}; ${REMEDY}`);
    work.refusal ??= refusal;
    return Promise.reject(refusal);
}
