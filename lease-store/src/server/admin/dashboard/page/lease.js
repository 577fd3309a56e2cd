let shown = null;

const causes = {
  expired: "expired",
  released: "released by its holder",
  forced: "force-released",
  superseded: "overwritten by another SET",
  overridden: "deleted or shortened by DEL or PEXPIRE",
  orphaned: "released because the client disconnected before the reply",
  cancelled: "cancelled by its holder",
  unknown: "ended for an unknown reason",
};
const losses = ["expired", "forced", "superseded", "overridden"];

// Events, newest first, as holds: from a grant to its end, where this node saw both.
const holdsOf = (events) => {
  const holds = new Map();
  for (const event of events) {
    const hold = holds.get(event.token) ?? { token: event.token, owner: event.owner };
    if (event.event === "granted") hold.from = event.cluster_ms;
    else Object.assign(hold, { to: event.cluster_ms, reason: event.reason, words: event.words });
    holds.set(event.token, hold);
  }
  return [...holds.values()];
};

const drawHistory = ({ events, cluster_ms: now }) => {
  if (events.length === 0) return make("p", { class: "note" }, "No events recorded.");
  const first = Math.min(...events.map((event) => event.cluster_ms));
  const length = Math.max(now - first, 1);
  const place = (at) => (100 * (at - first)) / length;
  const lines = holdsOf(events).map((hold) => {
    const from = place(hold.from ?? first);
    const kind = hold.to === undefined ? "held" : losses.includes(hold.reason) ? "lost" : "ended";
    const bar = make("rect", { class: kind, x: from, y: 2, height: 8, width: Math.max(place(hold.to ?? now) - from, 0.6) });
    const drawn = make("svg", { viewBox: "0 0 100 12", preserveAspectRatio: "none", "aria-hidden": "true" });
    drawn.append(make("rect", { class: "track", x: 0, y: 5.5, width: 100, height: 1 }), bar);
    const held = hold.from === undefined ? "" : `, ${span((hold.to ?? now) - hold.from)}`;
    const end = hold.to === undefined ? "still held" : `${causes[hold.reason]}${hold.words ? `: ${hold.words}` : ""}, ${span(now - hold.to)} ago`;
    return make("li", {}, make("p", {}, `Token ${hold.token}${held}`), drawn,
      make("p", { class: `end ${kind === "lost" ? "lost" : ""}` }, `${hold.owner}: ${end}`));
  });
  return make("ol", {}, ...lines);
};

const showHistory = async (lease) => {
  const query = new URLSearchParams({ database: lease.database, ...named(lease) });
  const answer = await ask(`/v1/history?${query}`);
  if (shown !== lease) return;
  find("history").replaceChildren(answer.ok ? drawHistory(await answer.json()) : await problem(answer));
};

const showLease = (lease) => {
  shown = lease;
  find("lease-name").textContent = lease.name;
  find("lease-facts").replaceChildren(
    ...fact("Holder", lease.owner), ...fact("Token", lease.token), ...fact("Held for", span(lease.held_for_ms)),
    ...fact("TTL", span(lease.remaining_ms)), ...fact("Waiters", lease.waiters),
    ...(lease.share ? [...fact("Mode", modeOf(lease)), ...fact("Fencing token", lease.share.fence)] : []),
    ...(lease.metadata ? fact("Metadata", lease.metadata) : []),
  );
  find("forced").textContent = "";
  find("reason").value = "";
  find("force").hidden = false;
  find("history").replaceChildren();
  if (!find("lease").open) find("lease").showModal();
  showHistory(lease);
};
find("close").onclick = () => find("lease").close();

find("force").addEventListener("submit", async (event) => {
  event.preventDefault();
  const lease = shown;
  const body = JSON.stringify({ database: lease.database, ...named(lease), token: lease.token, reason: find("reason").value });
  const answer = await ask("/v1/force", { method: "POST", body });
  find("forced").textContent = answer.ok ? "Released." : await problem(answer);
  if (!answer.ok || shown !== lease) return;
  find("lease-facts").replaceChildren(...fact("Previous holder", lease.owner), ...fact("Token", lease.token));
  showHistory(lease);
});

listen(livePath, (live) => {
  showHealth(live);
  showFigures(live);
  showNodes(live);
  showLeases(live);
});
