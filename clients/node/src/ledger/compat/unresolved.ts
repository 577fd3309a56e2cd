import { range } from "../../options.js";
import { serializable } from "../json.js";
import type { Sql } from "../statements.js";
import type { UnresolvedPayment } from "./types.js";

type UnresolvedRow = [string, string, string | null, string, string, UnresolvedPayment["status"], string];

export async function unresolvedPayments(sql: Sql, olderThanMs: number): Promise<UnresolvedPayment[]> {
    range(0, Number.MAX_SAFE_INTEGER)(olderThanMs, "cannot list payments: olderThanMs");
    const rows = await sql.call<UnresolvedRow>("unresolved_payments", [`${olderThanMs / 1000} seconds`]);
    return rows.map(([attemptId, order, leaseName, currency, amount, status, startedAtMs]) => {
        const startedAt = new Date(Number(startedAtMs));
        return serializable({ attemptId, order, leaseName, currency, amount: BigInt(amount), status, startedAt });
    });
}
