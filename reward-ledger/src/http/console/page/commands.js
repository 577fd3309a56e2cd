// Shows the commands that resolve a problem, for an operator to paste into a POSIX shell.

import { button, fill, make, note } from "./elements.js";
import { token } from "./session.js";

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
    const code = make("code", {}, ...line.flatMap((word, at) => [at > 0 && " ", make("span", {}, word)]));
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

/** @type {(id: string, letter: { isDebt: boolean, isInDoubt: boolean }) => Element[]} */
export const deliveryCommands = (id, { isDebt, isInDoubt }) => {
    const [retry, discard] = [
        ["outbox", "retry", id],
        ["outbox", "discard", id],
    ];
    if (isInDoubt) {
        return [
            command("If the target did not apply it, send it again:", retry, { reason: "" }),
            command("If the target applied it, or never should, close it:", discard, { reason: "" }),
        ];
    }
    return [
        command(
            isDebt ? "When the player can pay, collect it:" : "Once the cause is fixed, send it again:",
            retry,
        ),
        command(isDebt ? "Or forgive it:" : "If the player must not get it, close it:", discard, {
            reason: "",
        }),
    ];
};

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
            note(
                "The checkout fulfills it at its next run. If that keeps failing, fix the error in the game's log.",
            ),
            resolve("Only if it can never be fulfilled, refund it, and close it for good:", { as: "closed" }),
        ];
    }
    /** @type {Record<string, string>} */
    const reference = attempt.details?.reference ? {} : { reference: "" };
    return [
        resolve("If the gateway has charged it, approve it:", { as: "approved", ...reference }),
        resolve("If it was not charged, or you have refunded it, fail it:", { as: "failed" }),
    ];
};

/**
 * A card with a subject on one side, and any commands on the other.
 * @type {(subject: Child[], commands: Element[]) => Element}
 */
export const caseCard = (subject, commands) => {
    const hint = note(
        "Fill in each empty value",
        token() && ", and add the operator's --store-token-file",
        ".",
    );
    const remedies = commands.length > 0 && make("div", {}, ...commands, hint);
    return make("div", { class: "case" }, make("div", {}, ...subject), remedies);
};
