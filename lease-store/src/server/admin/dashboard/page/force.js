// What a force would do, and each force's outcome, which stays on the page until it is dismissed.

/* global AbortSignal, PROBLEM, ask, clipped, count, find, make, named, opened, problem, write, writeAll */
/* exported showEffect */

// Longer than a running node takes to reply, even without a quorum.
const FORCE_WITHIN_MS = 10000;
const PENDING = { state: "waits", text: "Pending…" };

const COLLECTIONS = new Map([["hash", "hash"], ["set", "set"], ["zset", "sorted set"], ["list", "list"]]);
const MAY_NOT_RECOVER = "The library that uses this key may not recover: a semaphore, for example, loses its permits for good.";

/** @typedef {{state: string, text: string, isDone?: boolean, needsPassword?: boolean}} Outcome */
/** @typedef {{text: string, deletesKey?: boolean, contents?: string[]}} Effect */

// The last force of each token.
/** @type {Map<number, {grant: Grant, outcome: Outcome}>} */
const forces = new Map();

// The store cannot tell a lock from other data, so the effect follows from the key's type and TTL alone.
/** @type {(state: object) => Effect} */
const effectOf = ({ type, lease, members, member_count: memberCount }) => {
  if (COLLECTIONS.has(type)) {
    const contents = members.map(({ name, value }) => (value === null ? name : `${name} = ${value}`));
    if (memberCount > members.length) contents.push(`and ${count.format(memberCount - members.length)} more`);
    const waking = type === "hash" ? " If it is a Redisson lock, its waiters are woken." : "";
    const text = `This deletes the key. Every holder in this ${COLLECTIONS.get(type)} ends.${waking} ${MAY_NOT_RECOVER} The key contains:`;
    return { text, deletesKey: true, contents };
  }
  if (lease.share) return { text: `This ends only the hold of ${clipped(lease.owner)}. Any other holders keep theirs.` };
  if (lease.remaining_ms === null) {
    const text = `This deletes the key, which has no TTL and may not be a lock. ${MAY_NOT_RECOVER} The key contains:`;
    return { text, deletesKey: true, contents: [lease.owner] };
  }
  const waiters = "The store serves its own queue at once, but a Redis library may not notice until its next attempt.";
  return { text: `This ends the lease of ${clipped(lease.owner)}, and deletes its key. ${waiters}` };
};

// The form stays hidden until this has described the force.
/** @type {(view: View, state: object) => void} */
const showEffect = (view, state) => {
  const { token } = view.grant;
  const isCurrent = state.lease?.token === token;
  const effect = isCurrent ? effectOf(state) : { text: `Token ${token} is no longer current, so a force has no effect.` };
  if (isCurrent) view.deletesKey = effect.deletesKey;
  write(find("effect"), effect.text);
  find("effect").dataset.state = effect.deletesKey ? "bad" : "";
  writeAll(find("contents"), (effect.contents ?? []).map((text) => make("li", {}, text)));
  write(find("force-button"), view.deletesKey ? "Delete the key" : `Force release of token ${token}`);
  find("force").hidden = false;
  showOutcome();
};

/** @type {(cause: string) => Outcome} */
const unknown = (cause) => ({ state: "bad", text: `Outcome unknown: ${cause}. The force may have taken effect. It is safe to repeat it.` });

/** @type {(view: View, reason: string) => Promise<Outcome>} */
const force = async ({ grant, deletesKey }, reason) => {
  const body = JSON.stringify({ database: grant.database, ...named(grant), token: grant.token, reason });
  const done = deletesKey ? "Deleted." : "Released.";
  try {
    const answer = await ask("/v1/force", { method: "POST", body, signal: AbortSignal.timeout(FORCE_WITHIN_MS) });
    if (answer.ok) return { state: "good", text: done, isDone: true };
    const { type, detail } = await problem(answer);
    if (type === `${PROBLEM}not-held`) return { state: "waits", text: `Nothing to force: ${detail}.` };
    if (answer.status >= 500 && type !== `${PROBLEM}unavailable`) return unknown("the node could not confirm it");
    const cause = answer.status === 401 ? "this needs the password of a user with +@force" : detail;
    return { state: "bad", text: `Not forced: ${cause}.`, needsPassword: [401, 403].includes(answer.status) };
  } catch {
    return unknown("the node did not reply");
  }
};

const showOutcome = () => {
  const outcome = forces.get(opened?.grant.token)?.outcome;
  write(find("forced"), outcome?.text ?? "");
  find("forced").dataset.state = outcome?.state ?? "";
  // A second click must not replace the outcome of the first.
  find("force-button").disabled = outcome === PENDING || outcome?.isDone === true;
  find("force-sign-in").hidden = !outcome?.needsPassword;
  find("force-plan").hidden = outcome?.isDone === true;
};

const showForces = () => {
  find("forces").replaceChildren(...[...forces.values()].map(({ grant, outcome }) => {
    const dismiss = make("button", { type: "button" }, "Dismiss");
    dismiss.hidden = outcome === PENDING;
    dismiss.onclick = () => {
      forces.delete(grant.token);
      showForces();
    };
    const text = `Force of ${clipped(grant.name)}, token ${grant.token}: ${outcome.text}`;
    return make("p", { "data-state": outcome.state }, make("span", {}, text), dismiss);
  }));
  showOutcome();
};

find("force").addEventListener("submit", async (event) => {
  event.preventDefault();
  // A change of the user removes the entry, and its late outcome is then not shown.
  const entry = { grant: opened.grant, outcome: PENDING };
  forces.set(entry.grant.token, entry);
  showForces();
  entry.outcome = await force(opened, find("reason").value);
  showForces();
});
