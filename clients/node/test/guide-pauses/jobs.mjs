// The guide's three calls, for the player or order with a given id.
import { refund, reward } from "./consumer.mjs";
import { payments } from "./payments.mjs";

/** @type {Record<string, (id: number) => Promise<string | void>>} */
export const JOBS = {
  reward: (player) => reward({ player, event: "quest-1", gold: 500 }),
  refund: (player) => refund({ player, event: "quest-1" }),
  payment: async (order) => (await payments.pay({ order, currency: "EUR-cent", amount: 1999 })).outcome,
};
