// Preloaded by ./run: stops the worker just before its write, when it can no longer notice a lost lease.
"use strict";

const { Client } = require("pg");

const query = Client.prototype.query;
Client.prototype.query = function (...args) {
  Client.prototype.query = query;
  process.kill(process.pid, "SIGSTOP");
  return query.apply(this, args);
};
