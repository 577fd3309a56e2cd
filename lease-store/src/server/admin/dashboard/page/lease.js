// The dialog of one name, which follows its holder and its history.

/** @typedef {{database: number, name: string, name_hex?: string, owner?: string, token?: number}} Grant */

/** @typedef {{grant: Grant, updatedAt: number, deletesKey?: boolean}} View */

// The grant that was opened. If only a name was, it becomes the first sole holder that the dialog shows. A force aims at
// it, even if the name has a new holder.
/** @type {View | null} */
let opened = null;

const causes = {
  expired: "expired",
  released: "released by its holder",
  forced: "force-released",
  superseded: "replaced under a new token",
  overridden: "deleted or shortened by DEL or PEXPIRE",
  orphaned: "released because the client disconnected before the reply",
  cancelled: "cancelled by its holder",
  unknown: "ended for an unknown reason",
};
const losses = ["expired", "forced", "superseded", "overridden"];

// Events, newest first, as holds: from a grant to its end, where this node saw both.
const holdsOf = (events) => {
  const holds = [];
  for (const { event, token, owner, cluster_ms: at, reason, words, held } of events.toReversed()) {
    if (event === "granted") {
      holds.push({ token, owner, from: at, held });
      continue;
    }
    // Fields that are set together share a token, and a set's owner changes as members leave.
    const open = holds.filter((hold) => hold.token === token && hold.to === undefined);
    const hold = open.find((hold) => hold.owner === owner) ?? open.find((hold) => !hold.held);
    if (hold) Object.assign(hold, { to: at, reason, words, held: false });
    else holds.push({ token, owner, to: at, reason, words });
  }
  return holds.reverse();
};

/** @type {(hold: {held?: boolean, to?: number, reason?: string, words?: string}, now: number) => string} */
const describeEnd = ({ held, to, reason, words }, now) => {
  if (held) return "still held";
  if (to === undefined) return "ended, but this node has no record of how";
  return `${causes[reason]}${words ? `: ${words}` : ""}, ${span(now - to)} ago`;
};

// Members leave a set, a sorted set or a list without an event, so its grant may name some that are gone.
/** @type {(hold: {owner: string, held?: boolean}, state: {type?: string, lease: object | null, cluster_ms: number}) => string} */
const describeHold = (hold, { type, lease, cluster_ms: now }) => {
  const hasChanged = hold.held && ["set", "zset", "list"].includes(type) && hold.owner !== lease.owner;
  if (hasChanged) return `${clipped(lease.owner)}: still held (granted to ${clipped(hold.owner)})`;
  return `${clipped(hold.owner)}: ${describeEnd(hold, now)}`;
};

const drawHistory = (state) => {
  const { events, cluster_ms: now } = state;
  if (events.length === 0) return make("p", { class: "note" }, "No events recorded.");
  const first = Math.min(...events.map((event) => event.cluster_ms));
  const length = Math.max(now - first, 1);
  const place = (at) => (100 * (at - first)) / length;
  const lines = holdsOf(events).map((hold) => {
    const from = place(hold.from ?? first);
    const until = hold.held ? now : hold.to;
    const kind = hold.held ? "held" : losses.includes(hold.reason) ? "lost" : "ended";
    const bar = make("rect", { class: kind, x: from, y: 2, height: 8, width: Math.max(place(until ?? hold.from) - from, 0.6) });
    const drawn = make("svg", { viewBox: "0 0 100 12", preserveAspectRatio: "none", "aria-hidden": "true" });
    drawn.append(make("rect", { class: "track", x: 0, y: 5.5, width: 100, height: 1 }), bar);
    const held = hold.from === undefined || until === undefined ? "" : `, ${span(until - hold.from)}`;
    return make("li", {}, make("p", {}, `Token ${hold.token}${held}`), drawn,
      make("p", { class: `end ${kind === "lost" ? "lost" : ""}` }, describeHold(hold, state)));
  });
  return make("ol", {}, ...lines);
};

// The totals of a shared lease or a semaphore have neither a TTL nor a token that a force accepts.
/** @type {(state: {type?: string, lease: object | null}) => boolean} */
const isTotal = ({ type, lease }) => type === "shared" && !lease.share;

/** @type {(state: {type?: string, lease: object | null, reserved?: object | null}) => Element[]} */
const factsOf = (state) => {
  const { lease, reserved } = state;
  const queued = fact("Queued", `${(lease ?? reserved)?.waiters} in the store`);
  if (reserved) return [...fact("Holder", "none"), ...fact("Reserved for", `${reserved.owner}, which also waits for other names`), ...queued];
  if (!lease) return fact("Holder", "none");
  if (isTotal(state)) return [...fact("Holder", lease.owner), ...fact("Fencing token", lease.token), ...queued];
  return [
    ...fact("Holder", lease.owner), ...fact("Token", lease.token), ...fact("Held for", span(lease.held_for_ms)),
    ...fact("TTL", span(lease.remaining_ms)), ...queued,
    ...(lease.share ? [...fact("Mode", modeOf(lease)), ...fact("Fencing token", lease.share.fence)] : []),
    ...(lease.metadata ? fact("Metadata", lease.metadata) : []),
  ];
};

// Replaces only what has changed, so that the rest keeps the user's selection.
/** @type {(list: Element, items: Element[]) => void} */
const writeAll = (list, items) => {
  if (list.children.length !== items.length) list.replaceChildren(...items);
  else items.forEach((item, place) => write(list.children[place], item.textContent));
};

// A holder keeps its element, so that its button keeps the focus.
/** @type {(holders: object[]) => void} */
const showCoHolders = (holders) => {
  const list = find("co-holder-list");
  const tokens = new Set(holders.map(({ token }) => String(token)));
  for (const item of [...list.children]) if (!tokens.has(item.dataset.token)) item.remove();
  holders.forEach((holder, place) => {
    if (list.children[place]?.dataset.token !== String(holder.token)) {
      const open = make("button", { type: "button" }, clipped(holder.owner));
      open.onclick = () => openLease(holder);
      list.insertBefore(make("li", { "data-token": holder.token }, open, " ", make("span")), list.children[place] ?? null);
    }
    const left = holder.remaining_ms === null ? "no expiry" : `${span(holder.remaining_ms)} left`;
    write(list.children[place].lastChild, `${modeOf(holder)}, ${left}`);
  });
  find("co-holders").hidden = holders.length === 0;
};

/** @type {(view: View, state: object) => void} */
const showState = (view, state) => {
  const { lease } = state;
  if (view.grant.token === undefined && lease && !isTotal(state)) view.grant = lease;
  const { owner, token } = view.grant;
  const hasChanged = token !== undefined && lease?.token !== token;
  const mayHaveJoined = COLLECTIONS.has(state.type) && !forces.get(token)?.outcome.isDone;
  const change = mayHaveJoined ? "That grant has ended, or another member has joined it." : "That grant has ended.";
  write(find("lease-changed"), hasChanged ? `You opened token ${token}, of ${clipped(owner)}. ${change}` : "");
  writeAll(find("lease-facts"), factsOf(state));
  showCoHolders(state.co_holders);
  write(find("co-holders-note"), state.more_co_holders ? `Only the ${state.co_holders.length} oldest holders are shown.` : "");
  find("history").replaceChildren(drawHistory(state));
  if (state.more) find("history").append(make("p", { class: "note" }, `Only the last ${state.events.length} events are shown.`));
  find("lease-unconfirmed").hidden = state.proven;
  if (token !== undefined) showEffect(view, state);
};

// Updates the dialog every second, until it is closed or shows another grant.
/** @type {(view: View) => Promise<void>} */
const follow = async (view) => {
  while (opened === view && find("lease").open) {
    try {
      const { database, token } = view.grant;
      const query = new URLSearchParams({ database, ...named(view.grant), ...(token && { token }) });
      const answer = await ask(`/v1/history?${query}`, { signal: AbortSignal.timeout(SILENT_AFTER_MS) });
      const body = await (answer.ok ? answer.json() : problem(answer));
      if (opened !== view) return;
      // A refusal is a current reply, whereas the data before a node's failure is stale.
      const isRefused = answer.status >= 400 && answer.status < 500;
      if (answer.ok || isRefused) view.updatedAt = Date.now();
      if (isRefused) wipeState();
      write(find("lease-refused"), answer.ok ? "" : `Cannot show this name: ${body.detail}.`);
      if (answer.ok) showState(view, body);
    } catch {
      // The dialog keeps its contents, and shows their age.
    }
    await pause();
    await untilVisible();
  }
};

/** @type {() => void} */
const wipeState = () => {
  const parts = ["lease-facts", "lease-changed", "co-holder-list", "history", "effect", "contents", "force-button"];
  for (const id of parts) find(id).replaceChildren();
  for (const id of ["lease-unconfirmed", "co-holders", "force"]) find(id).hidden = true;
};

const wipeLease = () => {
  opened = null;
  wipeState();
  for (const id of ["lease-name", "lease-refused"]) find(id).replaceChildren();
  find("reason").value = "";
};

/** @type {(grant: Grant) => void} */
const openLease = (grant) => {
  const isHeld = grant.token !== undefined;
  wipeLease();
  opened = { grant, updatedAt: isHeld ? latest.updatedAt : Date.now() };
  write(find("lease-name"), grant.name);
  if (isHeld) writeAll(find("lease-facts"), factsOf({ lease: grant }));
  showForces();
  if (find("lease").open) find("close").focus();
  else find("lease").showModal();
  showAge();
  follow(opened);
};
find("close").onclick = () => find("lease").close();
