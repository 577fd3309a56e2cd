export type Row = Record<string, unknown>;

/** One of the ledger's statements. Its parameters and columns are all text, which no driver converts. */
export interface Statement {
    readonly text: string;
    readonly columns: readonly string[];
    /** Set if the statement may be prepared. */
    readonly name?: string | undefined;
}

export type Parameter = string | null;

export type Call = (statement: Statement, values: Parameter[]) => Promise<Row[]>;

/** Replaces `$1`, `$2` and so on, except in the schema's quoted name. */
export function replaceParameters(text: string, replacement: (index: number) => string): string {
    return text.replace(/"[^"]*"|\$(\d+)/g, (match, position?: string) =>
        position === undefined ? match : replacement(Number(position) - 1),
    );
}

/** A driver's connection or transaction. */
export interface Connection {
    /** The driver's own object. */
    readonly db: unknown;
    call(statement: Statement, values: Parameter[]): Promise<Row[]>;
    query(text: string, values: unknown[]): Promise<Row[]>;
    update(text: string, values: unknown[]): Promise<number>;
    /** Fails if the transaction can no longer commit, where the driver's COMMIT would not say so. */
    checkBeforeCommit?(): Promise<void> | void;
}

export interface TransactionPlan {
    /** The work's first step is `Connection.call`, so BEGIN can be sent with that statement. */
    readonly startsWithCall?: boolean;
    /** Replaces the driver's own limit on the transaction's length, if it has one. */
    readonly timeoutMs?: number;
}

/** Runs `work` in a new READ COMMITTED transaction, and commits unless it rejects. */
export type Transact = (work: (connection: Connection) => Promise<void>, plan: TransactionPlan) => Promise<unknown>;

/** Adapts one of a driver's objects. */
export interface Driver {
    /** Runs one statement outside any transaction. Absent if the object is a transaction already. */
    readonly autocommit?: Call;
    /** The driver's own default isolation level, if one is configured. */
    readonly isolation?: string;
    /** Absent if the object is a transaction, or can only run single statements. */
    readonly transact?: Transact;
    /** Absent if the object is a pool. */
    readonly connection?: Connection;
}
