// The manual's rules for Google Play, on records that have the fields of its API.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import type { Ledger, Reward } from "fence-client";

import { newId } from "./fixture.js";

/** What a purchase and its entry in the Voided Purchases API both have. */
export type Order = Partial<Record<string, string>>;

const rows = readFileSync("sellers.md", "utf8").split("\n");

/** The source key is the first of the fields that the row names, and that the order has. */
export function purchaseOf(player: string, kind: "one-time" | "subscription", order: Order): Reward {
    const rule = rows.find((line) => line.startsWith(`| Google Play, ${kind} |`))?.split("|")[2] ?? "";
    const id = Array.from(rule.matchAll(/`(\w+)`/g), ([, field]) => order[field]).find(Boolean);
    assert(id, `the manual names no key that ${JSON.stringify(order)} has`);
    const event = `purchase:${kind === "one-time" ? String(order.purchaseToken) : id}`;
    return { player, event, sourceKey: `google:${id}`, items: { gold: 500 } };
}

/** What the daily job does with a row. */
export async function takeBack(ledger: Ledger, { orderId, purchaseToken }: Order): Promise<void> {
    for (const id of [orderId, purchaseToken]) {
        if (id) await ledger.voidSource({ sourceKey: `google:${id}`, reason: "chargeback" });
    }
}

export function newToken(): string {
    return `${newId()}.AO-J1O${"w9_Zk-".repeat(25)}A`;
}
