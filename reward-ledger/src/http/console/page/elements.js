// Builds elements. All text enters the page through `make`, as text and never as markup.

/** @import { Child } from "./types.js" */

const SVG_TAGS = ["svg", "line", "polygon", "polyline", "rect", "title"];

/**
 * Spells out the characters that are invisible, or would reorder the text around them.
 * @type {(text: string) => string}
 */
const visible = (text) =>
    text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (found) => `\\u{${found.codePointAt(0)?.toString(16)}}`);

/** @type {(children: Child[]) => (Node | string)[]} */
const nodes = (children) =>
    children.flatMap((child) => (typeof child === "string" ? visible(child) : child || []));

/** @type {(tag: string, attributes?: Record<string, string | number>, ...children: Child[]) => Element} */
export const make = (tag, attributes = {}, ...children) => {
    const element = SVG_TAGS.includes(tag)
        ? document.createElementNS("http://www.w3.org/2000/svg", tag)
        : document.createElement(tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
    return fill(element, children);
};

/** @type {(element: Element, children: Child[]) => Element} */
export const fill = (element, children) => {
    element.replaceChildren(...nodes(children));
    return element;
};

/** An element of index.html. */
export const find = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
export const findInput = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (find(id));

/**
 * A user's text, which keeps its own writing direction.
 * @type {(text: string) => Element}
 */
export const name = (text) => make("bdi", {}, text);

/** @type {(item: string) => Element} */
export const itemName = (item) => name(item || "(no item)");

/** @type {(...children: Child[]) => Element} */
export const note = (...children) => make("p", { class: "note" }, ...children);

/** @type {(text: string, state: string) => Element} */
export const badge = (text, state) => make("span", { class: "badge", "data-state": state }, text);

/** @type {(label: string, press: () => unknown) => Element} */
export const button = (label, press) => {
    const element = make("button", { type: "button" }, label);
    element.addEventListener("click", press);
    return element;
};

/**
 * The address of a view. It is a fragment, so that ids stay out of a proxy's log of page requests.
 * @type {(parameters: Record<string, string>) => string}
 */
export const address = (parameters) => `#${new URLSearchParams(parameters)}`;

/** @type {(view: string, id: string) => Element} */
export const link = (view, id) => make("a", { href: address({ [view]: id }) }, name(id));

/**
 * Lists the terms that have a value.
 * @type {(terms: Record<string, Child>) => Element}
 */
export const facts = (terms) => {
    const rows = Object.entries(terms).filter(([, value]) => value);
    return make("dl", {}, ...rows.flatMap(([term, value]) => [make("dt", {}, term), make("dd", {}, value)]));
};

/** @type {(amount: string | bigint) => string} */
export const number = (amount) => BigInt(amount).toLocaleString("en-US");

/** @type {(amount: string | bigint) => string} */
export const signed = (amount) => (BigInt(amount) > 0n ? "+" : "") + number(amount);

/**
 * A time in UTC, as the commands print it, so that every reader of a ticket sees the same.
 * @type {(unixMs: string | number) => string}
 */
export const time = (unixMs) => new Date(Number(unixMs)).toISOString().slice(0, -5).replace("T", " ");

/** @type {(label: string, name: string, type: string, value: string | null) => Element} */
export const field = (label, name, type, value) =>
    make(
        "label",
        {},
        label,
        make("input", { id: name, name, type, value: value ?? "", autocomplete: "off" }),
    );

/**
 * A form that opens the view with the `fixed` parameters and those of its filled fields.
 * @type {(fixed: Record<string, string>, ...fields: Child[]) => Element}
 */
export const filterForm = (fixed, ...fields) => {
    const form = make("form", { class: "filter" }, ...fields, make("button", { id: "apply" }, "Apply"));
    form.addEventListener("submit", (event) => {
        event.preventDefault();
        const filled = [...form.querySelectorAll("input")].filter((input) => input.value);
        location.hash = address({ ...fixed, ...Object.fromEntries(filled.map((it) => [it.name, it.value])) });
    });
    return form;
};
