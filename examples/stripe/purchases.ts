// Keeps a purchase's items in line with what its seller has refunded. Nothing here is specific to Stripe.
//
// A void or a partial refund is permanent, but a seller can take its refund back. The purchase is then granted again, under
// an event and a source key with the next number.

import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";

import type { Amount, HistoryEntry, Id, Ledger, LedgerTransaction, RewardReport } from "fence-client";

export interface Purchase {
    player: Id;
    event: string;
    sourceKey: string;
    items: Readonly<Record<string, Amount>>;
}

/** How much of the price the buyer has got back, in the same unit. */
export interface Refunded {
    refunded: number;
    price: number;
}

/** A part of a purchase that was taken back. */
interface Share {
    refunded: Amount;
    price: Amount;
    reason: string;
}

/** A purchase as the ledger had it, and what operators had taken of it by then. */
interface Known {
    record: RewardReport;
    operators: Share | undefined;
}

/** It tells these refunds from an operator's. */
const reason = "refunded by the seller";
/** Below the 30 s for which a transaction may pause. Stripe's SDK waits 80 s for each request, and Apple's has no limit. */
const SELLER_TIMEOUT_MS = 10_000;

function numbered(purchase: Purchase, number: number): Purchase {
    if (number === 1) return purchase;
    const sourceKey = `${purchase.sourceKey}:v${number}`;
    return { ...purchase, event: `purchase:${sourceKey}`, sourceKey };
}

async function inTime(request: Promise<Refunded>): Promise<Refunded> {
    const timeout = once(AbortSignal.timeout(SELLER_TIMEOUT_MS), "abort").then(() => {
        throw new Error(`the seller has not replied within ${SELLER_TIMEOUT_MS} ms`);
    });
    return Promise.race([request, timeout]);
}

function exceeds(taken: Amount, of: Amount, { refunded, price }: Share): boolean {
    return BigInt(taken) * BigInt(price) > BigInt(of) * BigInt(refunded);
}

/** The partial refunds of a granted purchase, oldest first. It reads the player's history back to the grant. */
async function partsOf(ledger: Ledger, { player, event }: Purchase): Promise<HistoryEntry[]> {
    const parts: HistoryEntry[] = [];
    let before: string | null = null;
    do {
        const page = await ledger.history(player, { before, limit: 500 });
        for (const entry of page.entries.filter((entry) => entry.event === event)) {
            if (entry.kind === "grant") return parts;
            if (entry.kind === "partial_refund") parts.unshift(entry);
        }
        before = page.next;
    } while (before);
    return parts;
}

/** Like the seller, an operator states the total that is refunded. This finds the highest, which no notice may undo. */
async function operatorsShare(ledger: Ledger, purchase: Purchase): Promise<Share | undefined> {
    const taken = new Map<string, bigint>();
    let share: Share | undefined;
    for (const part of await partsOf(ledger, purchase)) {
        const [refunded, price] = [(taken.get(part.item) ?? 0n) - part.amount, purchase.items[part.item]];
        taken.set(part.item, refunded);
        if (part.reason === reason || (share && !exceeds(refunded, price, share))) continue;
        share = { refunded, price, reason: String(part.reason) };
    }
    return share;
}

/** Replaces a purchase with the next one, and takes these shares of that. */
async function grantAgain(tx: LedgerTransaction, old: Purchase, next: Purchase, shares: Share[]): Promise<void> {
    const { player, event, sourceKey } = old;
    // The grant comes first, so that a wallet which allows no debt accepts the void.
    await tx.grant(next);
    const { owed } = await tx.voidSource({ sourceKey, reason });
    if (owed) {
        const { problem } = await tx.retryOwed({ sourceKey });
        if (problem) throw new Error(`the wallet rejects the debt of ${sourceKey} even after a new grant: ${problem}`);
    }
    if ((await tx.get({ player, event }))?.delivery === "discarded") {
        throw new Error(
            `a refund of ${sourceKey} was forgiven, so a new grant would pay twice; find the discarded refund with ` +
                `\`outbox list --all --player ${player}\`, run \`outbox retry ID --reason TEXT\`, and resend the notice ` +
                "even if the wallet rejects that retry",
        );
    }
    for (const share of shares) await tx.refundPart({ sourceKey: next.sourceKey, ...share });
}

/** Applies the seller's share. If that needs the operators' share, and `known` is out of date, it returns what to look up. */
async function apply(
    tx: LedgerTransaction,
    purchase: Purchase,
    sellers: Share,
    known: Known | undefined,
): Promise<[Purchase, RewardReport] | undefined> {
    const { player } = purchase;
    let number = 1;
    while (await tx.get({ player, event: numbered(purchase, number + 1).event })) number++;
    const { sourceKey } = numbered(purchase, number);

    const { outcome, event: granted } = await tx.refundPart({ sourceKey, ...sellers });
    if (sellers.refunded === sellers.price) return;
    // The shop may have named its events differently at the time of the grant.
    const event = granted ?? purchase.event;
    const record = await tx.get({ player, event });
    if (record?.status === "voided" && record.reason !== reason) return;
    const items = record?.items ?? purchase.items;
    const current = { player, event, sourceKey, items };
    const tookMoreThan = (share: Share): boolean =>
        outcome === "voided" ||
        Object.entries(record?.refunded ?? {}).some(([item, taken]) => exceeds(taken, items[item], share));
    if (!tookMoreThan(sellers)) return;

    if (record?.items && !isDeepStrictEqual(record, known?.record)) return [current, record];
    const shares = known?.operators ? [known.operators, sellers] : [sellers];
    if (shares.every(tookMoreThan)) await grantAgain(tx, current, { ...numbered(purchase, number + 1), items }, shares);
}

/**
 * Notices repeat and arrive in any order, so this asks the seller while it holds the player's lease.
 * Unless the whole price is refunded, it throws a `NotGrantedError` before the purchase is granted.
 */
export async function reconcile(ledger: Ledger, purchase: Purchase, askSeller: () => Promise<Refunded>): Promise<void> {
    let known: Known | undefined;
    for (;;) {
        const unknown = await ledger.transaction(ledger.playerLease(purchase.player), async (tx) =>
            apply(tx, purchase, { ...(await inTime(askSeller())), reason }, known),
        );
        if (!unknown) return;
        // A history can be long, so it is read between two transactions.
        const [current, record] = unknown;
        known = { record, operators: await operatorsShare(ledger, current) };
    }
}
