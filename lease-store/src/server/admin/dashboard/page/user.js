// Signing in and out. Nothing that one user has seen stays on the page for the next.

/* global PROBLEM, find, forces, latest, opened, openLease, password:writable, restart, rows, samples, say, showForces, wipeLease, write */
/* exported PASSWORD_FAULTS, refusePassword, requirePassword, showUser */

const INCORRECT = "Incorrect password.";
// The problems that refuse a password itself, each with its message, or with null if the node's detail is shown.
/** @type {Record<string, string | null>} */
const PASSWORD_FAULTS = {
  [`${PROBLEM}unauthorized`]: INCORRECT,
  // The node checks the host only if no user has the password.
  [`${PROBLEM}host-name`]: INCORRECT,
  [`${PROBLEM}shared-password`]: null,
};

let isPasswordRequired = false;

// The force from whose form the user signs in.
/** @type {{token: number, reason: string} | null} */
let interrupted = null;

const forgetData = () => {
  find("lease").close();
  wipeLease();
  forces.clear();
  showForces();
  rows.clear();
  samples.length = 0;
  latest.live = null;
  find("leases").tBodies[0].replaceChildren();
  for (const id of ["user", "stale", "figures", "nodes", "leases-note", "reserved"]) find(id).replaceChildren();
  for (const id of ["degraded", "hold-off", "nodes-note", "unconfirmed"]) find(id).hidden = true;
};

/** @type {(entered: string) => void} */
const usePassword = (entered) => {
  password = entered;
  isPasswordRequired = false;
  forgetData();
  find("sign-out").hidden = !password;
  write(find("sign-in"), password ? "Change user" : "Sign in");
  Object.assign(latest, { updatedAt: Date.now(), failure: null });
  say("waits", "Connecting");
  restart();
};

/** @type {(note: string) => void} */
const askForPassword = (note) => {
  if (note || !find("login").open) write(find("login-note"), note);
  find("login-cancel").hidden = isPasswordRequired;
  if (!find("login").open) find("login").showModal();
};

/** @type {(note: string) => void} */
const refusePassword = (note) => {
  usePassword("");
  askForPassword(note);
};

const requirePassword = () => {
  forgetData();
  isPasswordRequired = true;
  askForPassword("");
};

// Names the user of an update, and returns to an interrupted force if that user can see its lease.
/** @type {(live: {user: string | null}) => void} */
const showUser = ({ user }) => {
  write(find("user"), user === null ? "Not signed in" : `Signed in as ${user}`);
  if (user === null || !interrupted || opened || find("login").open) return;
  const row = rows.get(interrupted.token);
  if (row) {
    openLease(row.lease);
    find("reason").value = interrupted.reason;
  }
  interrupted = null;
};

find("sign-in").onclick = () => {
  interrupted = null;
  askForPassword("");
};
find("force-sign-in").onclick = () => {
  interrupted = { token: opened.grant.token, reason: find("reason").value };
  askForPassword("");
};
find("sign-out").onclick = () => {
  interrupted = null;
  usePassword("");
};
find("login-cancel").onclick = () => find("login").close();
find("login-form").onsubmit = (event) => {
  event.preventDefault();
  find("login").close();
  usePassword(find("password").value);
  find("password").value = "";
};
// Without the password there is nothing to see, and Escape closes a dialog whether or not its `cancel` event allows it.
find("login").addEventListener("close", () => {
  if (isPasswordRequired && !find("login").open) find("login").showModal();
});
