// Runs the transaction on Drizzle's underlying driver. On pg, Drizzle's own transaction() overlooks a COMMIT that rolled
// back, replaces an error with that of its ROLLBACK, and leaks the connection if BEGIN fails.

import type { Connection, Driver, Transact } from "./driver.js";

interface Session {
    client: unknown;
    transaction(work: (tx: Drizzle) => Drizzle): Promise<Drizzle>;
}

export interface Drizzle {
    readonly session: Session;
    /** Only a transaction has it. */
    readonly rollback?: unknown;
}

/** Has Drizzle build its transaction object on a client that sends nothing, and then attaches the real one. */
async function transactionOn(session: Session, client: unknown): Promise<Drizzle> {
    const detached = Object.create(session) as Session;
    const silent = {
        query: () => Promise.resolve({ rows: [] }),
        begin: (work: (sql: unknown) => unknown): unknown => work(silent),
    };
    detached.client = silent;
    const tx = await detached.transaction((created) => created);
    if (tx.session.client !== silent) throw new TypeError("this version of Drizzle is not supported");
    tx.session.client = client;
    return tx;
}

function withDb(connection: Connection, db: Drizzle): Connection {
    return {
        db,
        call: (statement, values) => connection.call(statement, values),
        query: (text, values) => connection.query(text, values),
        update: (text, values) => connection.update(text, values),
        checkBeforeCommit: () => connection.checkBeforeCommit?.(),
    };
}

export function drizzle(db: Drizzle, underlying: Driver): Driver {
    const connection = underlying.connection && withDb(underlying.connection, db);
    const begin = underlying.transact;
    if (db.rollback || !begin) return { connection };
    const transact: Transact = (work, plan) =>
        begin(async (opened) => work(withDb(opened, await transactionOn(db.session, opened.db))), plan);
    return { ...underlying, connection, transact };
}

/** For a proxy, which can stand for another database or for a transaction at each call. */
export function drizzleProxy(proxy: Drizzle, current: () => Driver): Driver {
    const initial = current();
    if (!initial.autocommit) return initial;
    return {
        connection: initial.connection,
        source: () => current().source?.() ?? { pool: proxy, route: undefined },
        autocommit(statement, values, expiry) {
            const { autocommit, connection } = current();
            return autocommit
                ? autocommit(statement, values, expiry)
                : (connection as Connection).call(statement, values);
        },
        transact(work, plan) {
            const { transact } = current();
            if (!transact) throw new TypeError("the database is already in a transaction; use ledger.fence(db, lease)");
            return transact(work, plan);
        },
    };
}
