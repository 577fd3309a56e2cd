// An item server in Express that receives reward-ledger's outbox deliveries.
// It has the routes and options of flask_target.py, except for `--status segment`.

const { readFileSync } = require("node:fs");
const { parseArgs } = require("node:util");
const express = require("express");

const { values: options } = parseArgs({
  options: { status: { type: "string", default: "path" }, "token-file": { type: "string" } },
});

const app = express();
const applied = new Set();
const wallets = Object.create(null);
let faults = {};

app.use(express.json());

app.use("/items", (req, res, next) => {
  const file = options["token-file"]; // read each time, so that it can be rotated
  if (file && req.get("Authorization") !== `Bearer ${readFileSync(file, "utf8").trim()}`) {
    return res.sendStatus(401);
  }
  next();
});

app.post("/items", (req, res) => {
  const key = req.get("Idempotency-Key");
  const { kind, player_id: player, item, amount } = req.body;
  if (faults.apply !== false && (!applied.has(key) || faults.forget_keys)) {
    applied.add(key);
    const wallet = (wallets[player] ??= Object.create(null));
    wallet[item] = (wallet[item] ?? 0) + (kind === "reverse" ? -1 : 1) * Number(amount);
  }
  if (!faults.status) return res.json({ status: "done" });
  if (faults.retry_after) res.set("Retry-After", faults.retry_after);
  res.status(faults.status).json({ url: req.originalUrl, headers: req.headers });
});

app.get("/wallets", (req, res) => res.json(wallets));

app.put("/faults", (req, res) => {
  faults = req.body;
  res.json({});
});

if (options.status === "path") {
  app.get("/items/:key", (req, res) => res.sendStatus(applied.has(req.params.key) ? 200 : 404));
} else if (options.status === "query") {
  app.get("/items", (req, res) => res.sendStatus(applied.has(req.query.key) ? 200 : 404));
} else if (options.status === "catch-all") {
  // A mistake that the publisher must detect.
  app.get("/{*path}", (req, res) => res.send("<html>Welcome</html>"));
} else {
  throw new Error("--status must be path, query or catch-all");
}

const server = app.listen(0, "127.0.0.1", () => console.log(`ready http://127.0.0.1:${server.address().port}`));
