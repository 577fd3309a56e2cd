// Shows the commands that resolve a problem, for an operator to paste into a POSIX shell.

import { button, fill, make, note } from "./elements.js";

/** @import { Child, Payment } from "./types.js" */

/** @type {(character: string) => string} */
const octal = (character) =>
    Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join(
        "",
    );

/**
 * Makes any text one word. Invisible characters are spelled out, so what is shown is what runs.
 * @type {(text: string) => string}
 */
const quote = (text) => {
    if (/^[\w:./@+-]+$/.test(text)) return text;
    const escaped = text.replace(/['\\]|(?! )[\p{C}\p{Z}]/gu, (found) =>
        "'\\".includes(found) ? `'\\${found}'` : `'"$(printf '${octal(found)}')"'`,
    );
    return `'${escaped}'`;
};

/**
 * A command with its purpose. An option's value follows `=`, so it may start with a dash. An empty value is for the
 * operator to fill in, and the command refuses it until then.
 * @type {(purpose: string, words: string[], options?: Record<string, string>) => Element}
 */
export const command = (purpose, words, options = {}) => {
    const store = new URL(".", location.href);
    const all = Object.entries({ ...options, store: store.origin + store.pathname.slice(0, -1) });
    const line = ["reward-ledger", ...words.map(quote), ...all.map(([key, it]) => `--${key}=${quote(it)}`)];
    const code = make("code", {}, line.join(" "));
    const copy = button("Copy", async () => {
        getSelection()?.selectAllChildren(code);
        try {
            await navigator.clipboard.writeText(line.join(" "));
            fill(copy, ["Copied"]);
        } catch {
            // A page has no clipboard over plain HTTP.
            fill(copy, ["Selected"]);
        }
    });
    return make("div", {}, note(purpose), make("div", { class: "command" }, code, copy));
};

/** @type {(id: string, outcome?: string) => Element[]} */
export const deliveryCommands = (id, outcome) => [
    outcome === "unknown"
        ? command("If it was not applied, send it again, with a reason:", ["outbox", "retry", id], {
              reason: "",
          })
        : command("Once the cause is fixed, send it again:", ["outbox", "retry", id]),
    command("If it must not be sent again, close it, with a reason:", ["outbox", "discard", id], {
        reason: "",
    }),
];

/** @type {(payment: Payment) => Element[]} */
export const paymentCommands = ({ state, attempt }) => {
    /** @type {(purpose: string, options: Record<string, string>) => Element} */
    const resolve = (purpose, options) =>
        command(purpose, ["resolve"], {
            order: attempt.order_id,
            attempt: attempt.attempt_id,
            ...options,
            reason: "",
        });
    if (state === "unrecorded") {
        return [
            resolve("If the order cannot be fulfilled, refund it, and close it with a reason:", {
                as: "closed",
            }),
        ];
    }
    return [
        attempt.details?.reference
            ? resolve("If the gateway has charged it, approve it, with a reason:", { as: "approved" })
            : resolve("If the gateway has charged it, approve it, with the charge's id and a reason:", {
                  as: "approved",
                  reference: "",
              }),
        resolve("If it was not charged, or you have refunded it, fail it, with a reason:", { as: "failed" }),
    ];
};

/**
 * A card with a subject on one side, and any commands on the other.
 * @type {(subject: Child[], commands: Element[]) => Element}
 */
export const caseCard = (subject, commands) =>
    make(
        "div",
        { class: "case" },
        make("div", {}, ...subject),
        commands.length > 0 && make("div", {}, ...commands),
    );
