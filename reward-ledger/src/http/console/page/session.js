// Holds the token. It lasts as long as the tab, and open tabs share it, so a link from a ticket needs no sign-in.

const KEY = `token of ${location.pathname}`;
const tabs = new BroadcastChannel(KEY);

/** Dispatches `change` when the token changes, and `refused` when the service does not accept it. */
export const session = new EventTarget();

/** @type {() => string} */
export const token = () => sessionStorage.getItem(KEY) ?? "";

/** @type {(entered: string) => void} */
const store = (entered) => {
    sessionStorage.setItem(KEY, entered);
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
if (!token()) tabs.postMessage(null);
