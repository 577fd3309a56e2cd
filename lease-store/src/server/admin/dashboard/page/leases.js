const span = (millis) => {
  if (millis == null) return "no expiry";
  const seconds = millis / 1000;
  if (seconds < 60) return `${seconds.toFixed(seconds < 10 ? 1 : 0)} s`;
  if (seconds < 5400) return `${Math.floor(seconds / 60)} min ${Math.floor(seconds % 60)} s`;
  return seconds < 172800 ? `${(seconds / 3600).toFixed(1)} h` : `${Math.round(seconds / 86400)} days`;
};

// A name that the node reports in hexadecimal is requested in that form, because its text may be ambiguous.
const named = (lease) => (lease.name_hex ? { name_hex: lease.name_hex } : { name: lease.name });

const modeOf = ({ share }) => {
  if (!share) return "exclusive";
  return share.limit === null ? "shared" : `${share.permits} of ${share.limit} permits`;
};

const orders = {
  waiters: (a, b) => b.waiters - a.waiters || a.name.localeCompare(b.name),
  ends: (a, b) => (a.remaining_ms ?? Infinity) - (b.remaining_ms ?? Infinity) || a.token - b.token,
  newest: (a, b) => b.token - a.token,
  name: (a, b) => a.name.localeCompare(b.name),
};

// A row keeps its element while its lease is held, so that it keeps the focus.
const rows = new Map();

const rowOf = (lease) => {
  const open = make("button", { type: "button" }, lease.name);
  const cells = [
    make("td", {}, open),
    make("td", { "data-says": "Holder" }, lease.share ? `${lease.owner} (${modeOf(lease)})` : lease.owner),
    make("td", { class: "number", "data-says": "Token" }, String(lease.token)),
    make("td", { class: "number", "data-says": "TTL" }),
    make("td", { class: "number", "data-says": "Waiters" }),
  ];
  const row = { element: make("tr", {}, ...cells), left: cells[3], waiting: cells[4], lease };
  open.onclick = () => showLease(row.lease);
  return row;
};

const showLeases = (live) => {
  const sorted = live.leases.toSorted(orders[find("order").value]);
  const seen = new Set(sorted.map((lease) => lease.token));
  for (const [token, row] of rows) {
    if (seen.has(token)) continue;
    row.element.remove();
    rows.delete(token);
  }
  const body = find("leases").tBodies[0];
  sorted.forEach((lease, place) => {
    if (!rows.has(lease.token)) rows.set(lease.token, rowOf(lease));
    const row = rows.get(lease.token);
    row.lease = lease;
    row.left.textContent = span(lease.remaining_ms);
    row.waiting.textContent = lease.waiters;
    if (body.rows[place] !== row.element) body.insertBefore(row.element, body.rows[place] ?? null);
  });
  find("reserved").replaceChildren(...live.reserved.map(({ name, owner, waiters }) =>
    make("p", { class: "note" }, `${name} is not held, but reserved for ${owner}; ${waiters} waiting`)));
  const filtered = find("filter").value !== "";
  const note = find("leases-note");
  if (live.more) note.textContent = `Showing ${sorted.length} leases. Enter a longer prefix to find others.`;
  else if (sorted.length === 0) note.textContent = filtered ? "No leases match this prefix." : "No leases in this database.";
  else note.textContent = "";
};

const livePath = () => {
  const query = new URLSearchParams({ database: find("database").value || "0", prefix: find("filter").value });
  return `/v1/live?${query}`;
};

let typing;
find("filter-form").addEventListener("input", (event) => {
  if (event.target.id === "order") return;
  clearTimeout(typing);
  typing = setTimeout(restart, 200);
});
find("filter-form").addEventListener("submit", (event) => event.preventDefault());
