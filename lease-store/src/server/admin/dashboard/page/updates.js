// Shows the node's updates, and marks what is shown as stale while they are missing.

/* global find, listen, livePath, opened, say, setInterval, showFigures, showHealth, showLeases, showNodes, showUser, span, write */

// An update is due every second, and may first wait 1.5 s for a quorum.
const STALE_AFTER_MS = 3000;
const AGE_EVERY_MS = 250;

// Times are from the wall clock, which keeps running while the computer sleeps.
/** @type {{live: object | null, updatedAt: number, failure: string | null}} */
let latest = { live: null, updatedAt: Date.now(), failure: null };

// A hidden tab gets no updates, which says nothing about the node.
let visibleSince = Date.now();
document.addEventListener("visibilitychange", () => {
  visibleSince = Date.now();
  say("waits", "Connecting");
  showAge();
});

// Marks a part of the page with the age of its data, if that is stale. Returns the age if so, and otherwise null.
/** @type {(part: Element, updatedAt: number, hasFailed: boolean) => number | null} */
const markStale = (part, updatedAt, hasFailed) => {
  const age = Date.now() - updatedAt;
  const isStale = hasFailed || age > STALE_AFTER_MS;
  part.classList.toggle("stale", isStale);
  write(part.querySelector(".age"), isStale ? `Stale: the last update was ${span(age)} ago.` : "");
  return isStale ? age : null;
};

const showAge = () => {
  const { live, updatedAt, failure } = latest;
  const isSilent = !document.hidden && Date.now() - Math.max(updatedAt, visibleSince) > STALE_AFTER_MS;
  if (failure || isSilent) say("bad", failure ?? "Node not responding");
  const staleFor = live && markStale(document.querySelector("main"), updatedAt, failure !== null);
  if (staleFor !== null) showNodes(live, staleFor);
  if (opened) markStale(find("lease"), opened.updatedAt, failure !== null);
};
setInterval(showAge, AGE_EVERY_MS);

listen(
  livePath,
  (live) => {
    latest = { live, updatedAt: Date.now(), failure: null };
    showHealth(live);
    showFigures(live);
    showNodes(live);
    showLeases(live);
    showUser(live);
    showAge();
  },
  (failure) => {
    latest.failure = failure;
    showAge();
  },
);
