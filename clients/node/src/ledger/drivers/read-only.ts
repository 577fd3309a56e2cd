import { isReadOnly } from "../failures.js";
import type { Call, Driver, Statement, Transact } from "./driver.js";

const END_IF_READ_ONLY: Statement = {
    text:
        "SELECT pg_terminate_backend(pg_backend_pid())::text AS ended " +
        "WHERE pg_is_in_recovery() OR current_setting('default_transaction_read_only')::boolean",
    columns: ["ended"],
};

/**
 * For a pool that cannot be told to discard a connection. After a read-only error, it has read-only sessions end
 * themselves, so that the pool connects to the new primary.
 *
 * @param probes How many concurrent statements are needed to reach the connection that has just failed.
 */
export function endingReadOnly(
    call: Call,
    transact: Transact | undefined,
    probes: number,
): Pick<Driver, "autocommit" | "transact"> {
    const fail = async (error: unknown): Promise<never> => {
        if (isReadOnly(error))
            await Promise.allSettled(Array.from({ length: probes }, () => call(END_IF_READ_ONLY, [])));
        throw error;
    };
    return {
        autocommit: (statement, values, expiry) => call(statement, values, expiry).catch(fail),
        transact: transact && ((work, plan) => transact(work, plan).catch(fail)),
    };
}
