// The overview: what needs an operator, and each item's daily sums.

import { get } from "./api.js";
import { barChart } from "./charts.js";
import { deadLetters } from "./dead-letters.js";
import { field, filterForm, itemName, make, note, signed, time } from "./elements.js";
import { loading, section } from "./loading.js";
import { unfinishedPayments } from "./payments.js";

/** @import { Child, Column, ReportRow, View } from "./types.js" */

const DAY_MS = 24 * 60 * 60 * 1000;
const DEFAULT_DAYS = 30;

/** @type {[Column, string][]} */
const COLUMNS = [
    ["grants", "Grants"],
    ["purchases", "Purchases"],
    ["exchanges", "Bought in spends"],
    ["spends", "Spends"],
    ["refunds", "Refunds"],
    ["reversals", "Reversals"],
    ["adopted", "Adopted"],
];

/** @type {(unixMs: number) => string} */
const day = (unixMs) => time(unixMs).slice(0, 10);

/** @type {(item: string, rows: ReportRow[], days: string[]) => Element} */
const itemCard = (item, rows, days) => {
    const byDay = new Map(rows.map((row) => [row.day, row]));
    const steps = days.map((label) => {
        const row = byDay.get(label);
        /** @type {[string, bigint][]} */
        const sums = COLUMNS.map(([column]) => [column, BigInt(row?.[column] ?? 0)]);
        const parts = sums.filter(([, sum]) => sum !== 0n);
        return {
            label,
            parts,
            tip: [label, ...parts.map(([column, sum]) => `${column} ${signed(sum)}`)].join(", "),
        };
    });
    const legend = COLUMNS.filter(([column]) => rows.some((row) => row[column] !== "0")).flatMap(
        ([column, title]) => {
            const total = rows.reduce((sum, row) => sum + BigInt(row[column]), 0n);
            return [make("dt", { class: column }, title), make("dd", {}, signed(total))];
        },
    );
    const chart = barChart(`The daily changes of ${item}`, steps);
    return make("div", {}, make("h3", {}, itemName(item)), chart, make("dl", { class: "legend" }, ...legend));
};

/** @type {(from: string, to: string) => Promise<Child[]>} */
const activity = async (from, to) => {
    const report = await get("report", { from, to, by_day: "true" });
    if (report.rows.length === 0) return [note("There are no entries in this period.")];
    /** @type {string[]} */
    const days = [];
    for (let at = Date.parse(report.from.slice(0, 10)); at < Date.parse(report.to); at += DAY_MS)
        days.push(day(at));
    const byItem = [...Map.groupBy(report.rows, (row) => row.item)].sort(([a], [b]) => a.localeCompare(b));
    return [make("div", { class: "cards" }, ...byItem.map(([item, rows]) => itemCard(item, rows, days)))];
};

/** @type {(period: URLSearchParams) => View} */
export const overview = (period) => {
    const from = period.get("from") ?? day(Date.now() - (DEFAULT_DAYS - 1) * DAY_MS);
    const to = period.get("to") ?? day(Date.now());
    const form = filterForm({}, field("From (UTC)", "from", "date", from), field("To", "to", "date", to));
    const content = [
        section("Unfinished payments", loading(unfinishedPayments)),
        section("Dead letters", loading(deadLetters)),
        section(
            "Items by day",
            form,
            loading(() => activity(from, to)),
        ),
    ];
    return { kind: "Overview", content };
};
