// Two minutes of samples, one per second.
const SAMPLES = 120;
// Rates and latencies cover this many samples, so that one slow second stays visible for a while.
const WINDOW = 10;
const samples = [];

const remember = (live) => {
  const last = samples.at(-1);
  // A counter that has decreased means that the node has restarted.
  if (last && live.counters.requests < last.counters.requests) samples.length = 0;
  samples.push({ at: performance.now(), counters: live.counters, commits: live.commits, held: live.held });
  if (samples.length > SAMPLES) samples.shift();
};

const count = new Intl.NumberFormat("en");
const rounded = (value) => (value >= 10 || value === 0 ? count.format(Math.round(value)) : value.toFixed(1));

// Returns a counter's increase per second between two samples.
const rate = (from, to, name) => {
  const seconds = (to.at - from.at) / 1000;
  return seconds > 0 ? (to.counters[name] - from.counters[name]) / seconds : 0;
};
const rateNow = (name) => {
  const last = samples.at(-1);
  const from = samples[Math.max(0, samples.length - 1 - WINDOW)];
  return from === last ? 0 : rate(from, last, name);
};

// Returns the upper bound of the histogram bucket that contains this quantile of the recent commits.
const atMost = (part) => {
  const last = samples.at(-1).commits;
  const from = samples[Math.max(0, samples.length - 1 - WINDOW)].commits;
  const grown = last.map((bucket, index) => bucket.count - from[index].count);
  const all = grown.at(-1);
  if (!all) return "–";
  const { within_ms: bound } = last[grown.findIndex((below) => below >= part * all)];
  return bound === null ? "> 2 s" : `≤ ${bound} ms`;
};

const line = (values) => {
  const highest = Math.max(...values, 1);
  const step = 100 / Math.max(values.length - 1, 1);
  const points = values.map((value, index) => `${(index * step).toFixed(1)},${(23 - (22 * value) / highest).toFixed(1)}`);
  const drawn = make("svg", { viewBox: "0 0 100 24", preserveAspectRatio: "none", "aria-hidden": "true" });
  drawn.append(make("polyline", { points: points.join(" ") }));
  return drawn;
};
const rates = (name) => samples.slice(1).map((sample, index) => rate(samples[index], sample, name));

const showFigures = (live) => {
  remember(live);
  const figures = [
    ["Leases held", count.format(live.held), line(samples.map((sample) => sample.held))],
    ["Queued in the store", count.format(live.waiting)],
    ["Requests/s", rounded(rateNow("requests")), line(rates("requests"))],
    ["Errors/s", rounded(rateNow("request_errors")), line(rates("request_errors"))],
    ["p50 commit latency", atMost(0.5)],
    ["p99 commit latency", atMost(0.99)],
  ];
  find("figures").replaceChildren(
    ...figures.map(([name, value, drawn]) => make("div", {}, make("strong", {}, value), make("span", {}, name), drawn ?? "")),
  );
};

const fact = (name, value) => [make("dt", {}, name), make("dd", {}, String(value))];

const CONDITIONS = {
  up: { state: "good", label: "Up" },
  slow: { state: "waits", label: "Slow" },
  unreachable: { state: "bad", label: "Unreachable" },
};

/** @typedef {{node: number, role: string, condition: string, cannot_reach: number[]}} Member */

/**
 * @param {Member[]} members
 * @param {boolean} isReady
 */
const describeFaults = (members, isReady) => {
  const faults = members.filter(({ condition }) => condition !== "up").map(({ node, condition }) => `node ${node} is ${condition}`);
  const up = members.filter(({ condition }) => condition === "up");
  for (const from of up) {
    const unreached = up.filter(({ node }) => from.cannot_reach.includes(node));
    faults.push(...unreached.map(({ node }) => `node ${from.node} cannot reach node ${node}`));
  }
  const seen = faults.length ? ` As seen from this node, ${new Intl.ListFormat("en").format(faults)}.` : "";
  const voters = members.filter(({ role }) => role !== "learner");
  const reachable = voters.filter(({ condition }) => condition !== "unreachable");
  if (!isReady && 2 * reachable.length <= voters.length) return `No quorum: nothing can be granted or renewed.${seen}`;
  if (voters.length === 2) return `The cluster is degraded. Two voters tolerate no failure; add a third.${seen}`;
  return seen && `The cluster is degraded.${seen}`;
};

/** @param {{proven: boolean, cluster: {cluster_id: string, health: string, hold_off_ms: number, members: Member[]}}} live */
const showHealth = ({ proven, cluster }) => {
  const isReady = proven && cluster.health !== "unavailable";
  if (!isReady) say("bad", "Not ready");
  else if (cluster.hold_off_ms > 0) say("waits", "Holding off");
  else if (cluster.health === "degraded") say("waits", "Degraded");
  else say("good", "Ready");

  write(find("cluster-id"), `Cluster ${cluster.cluster_id}`);

  find("hold-off").hidden = !cluster.hold_off_ms;
  write(find("hold-off"), `This store is new or restored, and grants nothing until its hold-off ends in ${span(cluster.hold_off_ms)}.`);

  const warning = describeFaults(cluster.members, isReady);
  find("degraded").hidden = !warning;
  find("degraded").textContent = warning;
};

// A stale report has an age in milliseconds, and says nothing about the members' present condition.
const showNodes = (live, staleFor = null) => {
  const { cluster } = live;
  const cards = cluster.members.map((member) => {
    const leads = member.node === cluster.leader;
    const here = member.node === cluster.node;
    const role = leads ? "Leader" : { voter: cluster.leader ? "Follower" : "Voter", learner: "Learner", leaving: "Leaving" }[member.role];
    const facts = [];
    if (member.address) facts.push(...fact("Peer address", member.address));
    const { state, label } = staleFor === null ? CONDITIONS[member.condition] : { state: "stale", label: "Unknown" };
    facts.push(make("dt", {}, "Condition"), make("dd", { "data-state": state }, label));
    if (member.round_trip_ms != null) facts.push(...fact("Round trip", `${rounded(member.round_trip_ms)} ms`));
    const unit = member.lacks === 1 ? "entry" : "entries";
    if (member.lacks != null) facts.push(...fact("Replication lag", `${count.format(member.lacks)} ${unit}`));
    else if (cluster.leader === cluster.node && !here) facts.push(...fact("Replication lag", "unknown"));
    if (member.heard_ms_ago != null) {
      const heard = member.heard_ms_ago + (staleFor ?? 0);
      facts.push(...fact("Last contact", heard < 1000 && staleFor === null ? "< 1 s ago" : `${span(heard)} ago`));
    }
    if (here) facts.push(...fact("Applied index", count.format(cluster.applied_index ?? 0)), ...fact("Term", cluster.term));
    const title = make("h3", {}, `Node ${member.node}${here ? " (this node)" : ""}`, make("span", {}, role));
    return make("div", leads ? { class: "leads" } : {}, title, make("dl", {}, ...facts));
  });
  find("nodes").replaceChildren(...cards);
  const note = find("nodes-note");
  note.hidden = cluster.leader === cluster.node;
  note.textContent = cluster.leader
    ? `Replication lag is shown on the dashboard of the leader, node ${cluster.leader}.`
    : "This node has no contact with a quorum, is too slow, or has a stalled disk. The data shown may be stale. Check the peers, host, network and disk.";
};
