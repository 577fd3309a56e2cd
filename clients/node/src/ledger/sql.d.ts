// build.mjs generates this module from reward-ledger/sql.

export const INSTALLER: string;
export const FIND_LEDGER: string;
/** The query in the body of `ledger_commit_id`. */
export const COMMIT_ID: string;
