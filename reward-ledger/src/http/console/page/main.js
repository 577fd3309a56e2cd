// Shows the view that the address names, or the sign-in form, and reports the age of the data.

import { checkToken, RequestError } from "./api.js";
import { address, fill, find, findInput, name, time } from "./elements.js";
import { overview } from "./overview.js";
import { orderView } from "./payments.js";
import { playerView } from "./player.js";
import { purchaseView } from "./purchase.js";
import { searchView } from "./search.js";
import { session, setToken, token } from "./session.js";

/** @import { View } from "./types.js" */

const MINUTE_MS = 60_000;
// The page never reloads by itself, because that would move what the user is reading.
const OLD_AFTER_MINUTES = 5;
const AGE_CHECK_MS = 1000;

/** @type {Record<string, (id: string, parameters: URLSearchParams) => View>} */
const VIEWS = { player: playerView, purchase: purchaseView, order: orderView, search: searchView };

const NOT_ACCEPTED = "The service does not accept this token.";
const REFUSALS = new Map([
    ["unauthorized", NOT_ACCEPTED],
    ["forbidden", "This is the application's token. Enter the support token."],
]);

let loadedAt = Date.now();

/** @type {() => View} */
const currentView = () => {
    const parameters = new URLSearchParams(location.hash.slice(1));
    for (const [key, view] of Object.entries(VIEWS)) {
        const id = parameters.get(key);
        if (id) return view(id, parameters);
    }
    return overview(parameters);
};

const showAge = () => {
    const isOld = Date.now() - loadedAt >= OLD_AFTER_MINUTES * MINUTE_MS;
    const warning = isOld
        ? `This data is over ${OLD_AFTER_MINUTES} minutes old. Refresh it before you rely on it.`
        : "";
    // An unchanged text is left alone, so that a screen reader does not repeat it.
    if (find("old").textContent !== warning) fill(find("old"), [warning]);
};

const showView = () => {
    const { kind, id, content } = currentView();
    fill(find("title"), [kind, id && " ", id && name(id)]);
    document.title = `${find("title").textContent} · reward-ledger`;
    fill(find("view"), content);
    loadedAt = Date.now();
    fill(find("loaded"), [`As of ${time(loadedAt)} UTC`]);
    showAge();
    find("ledger").hidden = false;
    find("sign-in").hidden = true;
    find("sign-out").hidden = !token();
};

// The keyboard stays in a filter that was just applied, and otherwise starts at the new heading.
const navigate = () => {
    const control = document.activeElement?.closest(".filter :is(input, button)")?.id;
    // A search that finds nothing stays in its field, to be corrected.
    findInput("query").value = new URLSearchParams(location.hash.slice(1)).get("search") ?? "";
    showView();
    (document.getElementById(control ?? "title") ?? find("title")).focus();
};

const showSignIn = () => {
    fill(find("view"), []);
    document.title = "reward-ledger";
    fill(find("refused"), [token() && NOT_ACCEPTED]);
    find("ledger").hidden = true;
    find("sign-out").hidden = true;
    find("sign-in").hidden = false;
    find("token").focus();
};

/** @type {(entered: string) => Promise<void>} */
const signIn = async (entered) => {
    findInput("token").value = "";
    try {
        await checkToken(entered);
        setToken(entered);
    } catch (error) {
        const refusal = error instanceof RequestError && REFUSALS.get(error.problem ?? "");
        const cause = error instanceof Error ? error.message : String(error);
        fill(find("refused"), [refusal || `Cannot sign in: ${cause}.`]);
    }
};

/** @type {(form: string, input: string, take: (text: string) => void) => void} */
const onSubmit = (form, input, take) =>
    find(form).addEventListener("submit", (event) => {
        event.preventDefault();
        const text = findInput(input).value.trim();
        if (text) take(text);
    });

onSubmit("sign-in", "token", (entered) => void signIn(entered));
onSubmit("search", "query", (search) => {
    if (location.hash === address({ search })) navigate();
    else location.hash = address({ search });
});
find("sign-out").addEventListener("click", () => setToken(""));
find("refresh").addEventListener("click", showView);
session.addEventListener("change", navigate);
session.addEventListener("refused", showSignIn);
addEventListener("hashchange", navigate);
setInterval(showAge, AGE_CHECK_MS);

showView();
if (!location.hash) find("query").focus();
