// Finds out how a transaction has ended, on another connection.

import { FenceError, OutcomeUnknownError } from "../../errors.js";
import type { Database } from "../database/database.js";
import { RolledBackError } from "../errors.js";
import { isAbortedTransaction, isSessionEnd, serverErrorOf, unconfirmed, wasTerminated } from "../failures.js";
import type { Scope } from "./scope.js";

/** Precedes the id of a transaction whose commit waits for no standby. */
const LOCAL = "local:";

function unknown(problem: string, cause?: unknown): OutcomeUnknownError {
    return new OutcomeUnknownError(`${problem}, so the transaction may have been committed`, { cause });
}

/** Returns the error to report. The server's refusal proves that a COMMIT has failed. The end of its session does not. */
export async function failedCommit(database: Database, id: string | undefined, error: unknown): Promise<unknown> {
    if (error instanceof FenceError || (serverErrorOf(error) && !isSessionEnd(error))) return error;
    const status = id && (await database.outcomeOf(id).catch(() => undefined))?.status;
    // A terminated session sends its error before it rolls back.
    const isRolledBack = status === "aborted" || (status === "in progress" && wasTerminated(error));
    return isRolledBack ? error : unknown("COMMIT got no reply", error);
}

/** Libraries report a commit when the server has answered with a rollback, and drop its warning about the standby. */
export async function checkCommit(database: Database, id: string): Promise<void> {
    const { status, hasStandby } = await database.outcomeOf(id).catch((cause: unknown) => {
        throw unknown("the ledger cannot check the commit", cause);
    });
    if (status === "aborted") throw new RolledBackError("the option begin has rolled the transaction back");
    if (status === null) throw unknown("the server has changed since the commit, or the option begin uses another");
    if (status !== "committed") throw unknown("the option begin has returned before the commit");
    if (hasStandby) await database.confirm(id);
}

/** For a transaction that the application commits. */
export async function commitIdOf(joining: Promise<Scope>): Promise<string> {
    const scope = await joining.catch((cause: unknown) => {
        if (!isAbortedTransaction(cause)) throw cause;
        throw new RolledBackError("the transaction cannot commit, because a statement's error was caught", { cause });
    });
    const [[id = null] = []] = await scope.call("commit_id", []);
    return id ?? `${LOCAL}${String(scope.link.id)}`;
}

export async function confirmCommit(database: Database, commitId: string): Promise<void> {
    if (!commitId.startsWith(LOCAL)) return database.confirm(commitId);
    const id = commitId.slice(LOCAL.length);
    const { status } = await database.outcomeOf(id).catch((cause: unknown) => {
        throw unconfirmed(cause);
    });
    // ledger_confirm has an error for each other status.
    if (status !== "committed") await database.confirm(id);
}
