// The statements of replication.ts.

import { encodedText, type Statement } from "./drivers/driver.js";
import { COMMIT_ID } from "./sql.js";

/** Replaces a commit id if the schema has no `ledger_confirm` that the role can call. */
export const CANNOT_CONFIRM = "cannot confirm";

/** An expression that is true if the function exists and the role can call it. It never raises an error. */
function isCallable(quotedSchema: string, signature: string): string {
    return `CASE WHEN has_schema_privilege(to_regnamespace(${encodedText(quotedSchema)}), 'USAGE')
        THEN has_function_privilege(to_regprocedure(${encodedText(`${quotedSchema}.${signature}`)}), 'EXECUTE') END`;
}

export class ReplicationStatements {
    /** It contains the body of `ledger_commit_id`, because a call of that function would fail on an older schema. */
    readonly commitIdColumn: string;
    readonly commitId: Statement;
    readonly confirm: Statement;
    /** A wrapper may run the write and this statement in the caller's transaction, which only the caller can confirm. */
    readonly confirmUnlessOpen: Statement;
    readonly survey: Statement;
    readonly warnings: Statement;

    constructor(quotedSchema: string) {
        const canConfirm = isCallable(quotedSchema, "ledger_confirm(text, interval)");
        this.commitIdColumn = `(SELECT CASE WHEN id IS NULL THEN NULL WHEN ${canConfirm} THEN id ELSE '${CANNOT_CONFIRM}' END
            FROM (${COMMIT_ID}) AS ids (id)) AS commit_id`;
        this.commitId = { text: `SELECT ${this.commitIdColumn}`, columns: ["commit_id"] };

        const confirm = `SELECT ${quotedSchema}.ledger_confirm(id) AS warning FROM (SELECT $1::text) AS ids (id)`;
        const hasEnded = `txid_current_if_assigned() IS NULL OR id IS DISTINCT FROM ${quotedSchema}.ledger_commit_id()`;
        this.confirm = { text: confirm, columns: ["warning"] };
        this.confirmUnlessOpen = { text: `${confirm} WHERE ${hasEnded}`, columns: ["warning"] };

        this.survey = {
            text: `SELECT (current_setting('synchronous_standby_names') <> '')::text AS standby,
                (${isCallable(quotedSchema, "ledger_replication_warnings(boolean)")})::text AS callable`,
            columns: ["standby", "callable"],
        };
        this.warnings = {
            text: `SELECT warning FROM ${quotedSchema}.ledger_replication_warnings()`,
            columns: ["warning"],
        };
    }
}
