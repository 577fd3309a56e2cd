// Shows the commands that resolve a problem, for an operator to paste into a POSIX shell.

import { button, fill, make, note } from "./elements.js";
import { token } from "./session.js";

/** @import { Child } from "./types.js" */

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
    const hasCommand = commands.some((it) => it.querySelector("code"));
    const remedies = commands.length > 0 && make("div", {}, ...commands, hasCommand && hint);
    return make("div", { class: "case" }, make("div", {}, ...subject), remedies);
};
