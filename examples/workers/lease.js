// A lease that renews itself and reports its loss through an AbortSignal.
"use strict";

const { randomUUID } = require("node:crypto");
const { setTimeout: sleep } = require("node:timers/promises");

const RETRY_MS = 100;
// The share of the TTL that the holder relies on. The rest allows for clocks that run at different rates.
const TRUSTED = 0.98;

/** @typedef {import("ioredis").Redis} Redis */

class LeaseLost extends Error {}

class Lease {
  #store;
  #ended = new AbortController();
  /** @type {NodeJS.Timeout | undefined} */
  #expiry;

  /**
   * Returns null if another holder has the lease.
   * @param {Redis} store
   * @param {string} name
   * @param {number} ttlMs
   * @returns {Promise<Lease | null>}
   */
  static async acquire(store, name, ttlMs) {
    const sentAt = performance.now();
    // ioredis resends commands after a failover. With REQ, the second copy gets the same grant.
    const reply = await store.call("LEASE.ACQUIRE", name, randomUUID(), ttlMs, "REQ", randomUUID());
    const [status, token, remainingMs] = /** @type {string[]} */ (reply);
    if (status !== "granted") return null;
    const lease = new Lease(store, name, token);
    lease.#expireAfter(sentAt, Number(remainingMs));
    void lease.#renew(ttlMs);
    return lease;
  }

  /**
   * @param {Redis} store
   * @param {string} name
   * @param {string} token
   */
  constructor(store, name, token) {
    this.#store = store;
    this.name = name;
    this.token = token;
    /** Aborts when the lease ends. A paused process learns of that late, so writes must still check the token. */
    this.signal = this.#ended.signal;
  }

  /** @returns {Promise<void>} */
  async release() {
    this.#end("released");
    try {
      // Releasing by token cannot affect a later holder.
      await this.#store.call("LEASE.RELEASE", this.name, this.token);
    } catch (error) {
      console.error(`${this.name} may stay held until it expires: ${error}`);
    }
  }

  /**
   * An error does not mean that the lease is lost, so renewal continues until the deadline.
   * @param {number} ttlMs
   * @returns {Promise<void>}
   */
  async #renew(ttlMs) {
    for (let delayMs = ttlMs / 3; ; ) {
      try {
        await sleep(delayMs, undefined, { signal: this.signal });
        const sentAt = performance.now();
        const reply = await this.#store.call("LEASE.RENEW", this.name, this.token);
        const [status, detail] = /** @type {string[]} */ (reply);
        if (status !== "renewed") return this.#end(detail);
        this.#expireAfter(sentAt, Number(detail));
        delayMs = ttlMs / 3;
      } catch (error) {
        if (this.signal.aborted) return;
        console.error(`cannot renew ${this.name}, retrying: ${error}`);
        delayMs = RETRY_MS;
      }
    }
  }

  /**
   * The deadline counts from when the request was sent, because its reply may have been delayed.
   * @param {number} sentAt
   * @param {number} remainingMs
   * @returns {void}
   */
  #expireAfter(sentAt, remainingMs) {
    if (this.signal.aborted) return;
    clearTimeout(this.#expiry);
    const leftMs = sentAt + remainingMs * TRUSTED - performance.now();
    this.#expiry = setTimeout(() => this.#end("not renewed in time"), Math.max(leftMs, 0));
  }

  /**
   * @param {string} reason
   * @returns {void}
   */
  #end(reason) {
    clearTimeout(this.#expiry);
    this.#ended.abort(new LeaseLost(`${this.name} has ended: ${reason}`));
  }
}

module.exports = { Lease, LeaseLost };
