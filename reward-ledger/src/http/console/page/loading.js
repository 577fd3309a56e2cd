// Shows that a request is in flight or has failed, so that neither looks like an empty result.

import { button, fill, make, note } from "./elements.js";

/** @import { Child } from "./types.js" */

/**
 * An element that gets the content of `load`. Each part of a view fails, and is retried, by itself.
 * @type {(load: () => Promise<Child[]>) => Element}
 */
export const loading = (load) => {
    const element = make("div", { tabindex: -1, class: "part" });
    const run = async () => {
        // Its button is about to disappear, and the keyboard's position with it.
        if (element.contains(document.activeElement)) /** @type {HTMLElement} */ (element).focus();
        fill(element, [note("Loading…")]).setAttribute("aria-busy", "true");
        try {
            fill(element, await load());
        } catch (error) {
            const cause = error instanceof Error ? error.message : String(error);
            const attributes = { class: "notice", role: "alert", "data-state": "bad" };
            fill(element, [make("p", attributes, `Cannot load this: ${cause}.`, button("Try again", run))]);
        }
        element.removeAttribute("aria-busy");
    };
    void run();
    return element;
};

/**
 * A button that gives way to the content of `load`.
 * @type {(label: string, load: () => Promise<Child[]>) => Element}
 */
export const more = (label, load) => {
    const element = make("div", { class: "more" });
    const press = () => {
        const part = /** @type {HTMLElement} */ (loading(load));
        element.replaceWith(part);
        part.focus({ preventScroll: true });
    };
    return fill(element, [button(label, press)]);
};

/** @type {(title: string, ...content: Child[]) => Element} */
export const section = (title, ...content) =>
    make("section", { "aria-label": title }, make("h2", {}, title), ...content);
