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

// The table shows the start of a long text, and the lease's dialog the rest.
const CELL_CHARACTERS_MAX = 120;
/** @type {(text: string) => string} */
const clipped = (text) => (text.length > CELL_CHARACTERS_MAX ? `${text.slice(0, CELL_CHARACTERS_MAX).toWellFormed()}…` : text);

// A row keeps its element while its lease is held, so that it keeps the focus.
const rows = new Map();

const rowOf = (lease) => {
  const open = make("button", { type: "button" }, lease.name);
  const cells = [
    make("td", {}, open),
    make("td", { "data-says": "Holder" }),
    make("td", { class: "number", "data-says": "Token" }, String(lease.token)),
    make("td", { class: "number", "data-says": "TTL" }),
    make("td", { class: "number", "data-says": "Queued" }),
  ];
  const row = { element: make("tr", {}, ...cells), holder: cells[1], left: cells[3], waiting: cells[4], lease };
  open.onclick = () => openLease(row.lease);
  return row;
};

const showLeases = (live) => {
  const database = find("database");
  const { leases, reserved, more_reserved: moreReserved } = database.validity.valid ? live : { leases: [], reserved: [] };
  const sorted = leases.toSorted((a, b) => b.waiters - a.waiters || a.name.localeCompare(b.name));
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
    write(row.holder, clipped(lease.owner) + (lease.share ? ` (${modeOf(lease)})` : ""));
    row.left.textContent = span(lease.remaining_ms);
    row.waiting.textContent = lease.waiters;
    if (body.rows[place] !== row.element) body.insertBefore(row.element, body.rows[place] ?? null);
  });
  find("reserved").replaceChildren(...reserved.map(({ name, owner, waiters }) =>
    make("p", { class: "note" }, `${name} is not held, but reserved for ${owner}; ${waiters} queued`)));
  if (moreReserved) find("reserved").append(make("p", { class: "note" }, "More names are reserved. Enter a longer prefix."));
  const filtered = find("filter").value !== "";
  const note = find("leases-note");
  const listed = sorted.length === 1 ? "1 lease" : `${sorted.length} leases`;
  if (!database.validity.valid) note.textContent = `The database must be a whole number from ${database.min} to ${database.max}.`;
  else if (live.more) note.textContent = `Showing ${listed}; there are more. Enter a longer prefix or a whole name.`;
  else if (sorted.length + reserved.length === 0) note.textContent = filtered ? "No leases match this prefix." : "No leases in this database.";
  else note.textContent = "";
  find("unconfirmed").hidden = live.proven;
};

// The node's health is shown even while the database is invalid.
/** @type {() => number} */
const chosenDatabase = () => (find("database").validity.valid ? Number(find("database").value) : 0);
const filterQuery = () => new URLSearchParams({ database: chosenDatabase(), prefix: find("filter").value });
const livePath = () => `/v1/live?${filterQuery()}`;

// The page's address holds the filter, so that a reload keeps it.
const saved = new URLSearchParams(location.search);
find("database").value = saved.get("database") ?? "0";
find("filter").value = saved.get("prefix") ?? "";

let typing;
find("filter-form").addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(() => {
    history.replaceState(null, "", `?${filterQuery()}`);
    restart();
  }, 200);
});
find("filter-form").addEventListener("submit", (event) => {
  event.preventDefault();
  openLease({ database: chosenDatabase(), name: find("filter").value });
});
