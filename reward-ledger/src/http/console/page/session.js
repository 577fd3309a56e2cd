// Holds the token, only in memory: a browser restores its storage with Back and with its tabs, even after a sign-out.
// Open tabs share the token, so a link from a ticket needs no sign-in.

const tabs = new BroadcastChannel(`token of ${location.pathname}`);
let current = "";

/** Dispatches `change` when the token changes, and `refused` when the page must ask for one. */
export const session = new EventTarget();

/** @type {() => string} */
export const token = () => current;

/** @type {(entered: string) => void} */
const store = (entered) => {
    current = entered;
    session.dispatchEvent(new Event("change"));
};

/**
 * Signs all tabs in, or with an empty token, out.
 * @type {(entered: string) => void}
 */
export const setToken = (entered) => {
    store(entered);
    tabs.postMessage(entered);
};

// A message is a token, or null to request one.
tabs.addEventListener("message", (/** @type {MessageEvent<string | null>} */ { data }) => {
    if (data === null) {
        if (token()) tabs.postMessage(token());
    } else if (data !== token()) {
        store(data);
    }
});

// A browser can keep a page that was left, with its memory, and that page hears of no sign-out.
addEventListener("pagehide", () => {
    current = "";
    session.dispatchEvent(new Event("refused"));
});
addEventListener("pageshow", ({ persisted }) => {
    if (persisted) store("");
    tabs.postMessage(null);
});
