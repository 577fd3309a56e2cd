// Runs the code of docs/start/node.md in NestJS. Decorators are called as functions, so that nothing needs compiling.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { get } from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Controller, Get, Global, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { EventEmitter2, EventEmitterModule, OnEvent } from "@nestjs/event-emitter";
import { ClientClosedError } from "fence-client";
import { reward } from "./consumer.mjs";
import * as gateway from "./gateway.mjs";
import { ledger } from "./ledger.mjs";
import { LedgerShutdown } from "./shutdown.mjs";

function decorate({ prototype }, method, decorator) {
  decorator(prototype, method, Object.getOwnPropertyDescriptor(prototype, method));
}

function moduleOf(metadata, ...decorators) {
  class Feature {}
  for (const decorator of [Module(metadata), ...decorators]) decorator(Feature);
  return Feature;
}

test("each of forty orders is delivered by its listener, or is not marked as paid", async () => {
  const deliveries = [];
  class Delivery {
    deliver(player) {
      const delayMs = player % 4;
      const grant = () => reward({ player, event: "order", gold: 5 });
      deliveries.push(delayMs === 0 ? grant() : sleep(delayMs).then(grant));
      return deliveries.at(-1);
    }
  }
  decorate(Delivery, "deliver", OnEvent("order.paid"));
  const root = moduleOf({ imports: [EventEmitterModule.forRoot()], providers: [Delivery] });
  const app = await NestFactory.createApplicationContext(root, { logger: false });
  const checkout = ledger.checkout({
    gateway,
    price: () => ({ currency: "EUR-cent", amount: 1999 }),
    async record(tx, { order }) {
      app.get(EventEmitter2).emit("order.paid", Number(order));
      await tx.query("INSERT INTO orders VALUES ($1, 1999, 'paid')", [order]);
    },
  });

  const orders = Array.from({ length: 40 }, (_, n) => 200 + n);
  const results = await Promise.allSettled(orders.map((order) => checkout.pay({ order })));
  await Promise.allSettled(deliveries);
  await app.close();
  assert.equal(deliveries.length, 40);
  for (const [n, order] of orders.entries()) {
    if (order % 4 === 0) assert.equal(results[n].reason?.name, "InsideTransactionError");
    const rows = await ledger.withoutLease((tx) => tx.query("SELECT FROM orders WHERE id = $1", [order]));
    const found = [rows.length, await ledger.balances(order)];
    assert.deepEqual(found, results[n].status === "fulfilled" ? [1, { gold: 5n }] : [0, {}]);
  }
});

test("a request and a queue's job in progress are paid during the shutdown", async () => {
  const steps = new EventEmitter();
  const outcomes = [];
  const pay = (event) =>
    reward({ player: 300, event, gold: 5 }).then(
      ({ outcome }) => outcomes.push(outcome),
      ({ name }) => outcomes.push(name),
    );
  class Rewards {
    async claim() {
      steps.emit("request");
      await once(steps, "stopping");
      await pay("request");
    }
    beforeApplicationShutdown() {
      steps.emit("stopping");
    }
    /** `@nestjs/bullmq` awaits its workers in this hook. */
    onApplicationShutdown() {
      return pay("job");
    }
  }
  decorate(Rewards, "claim", Get());
  Controller()(Rewards);
  const imports = [moduleOf({ controllers: [Rewards] }), moduleOf({ providers: [LedgerShutdown] }, Global())];
  const app = await NestFactory.create(moduleOf({ imports }), { logger: false });
  await app.listen(0, "127.0.0.1");

  get(await app.getUrl(), { agent: false }, (response) => response.resume());
  await once(steps, "request");
  await app.close();
  assert.deepEqual(outcomes, ["applied", "applied"]);
  await assert.rejects(ledger.balances(300), ClientClosedError);
});
