// The guide's three calls, for the player or order with a given id.
import { purchase, refund } from "./consumer.mjs";
import { checkout } from "./payments.mjs";

/** @type {Record<string, (id: number) => Promise<string | void>>} */
export const JOBS = {
  reward: async (player) => (await purchase({ player, receipt: `r-${player}`, items: { gold: 500 } })).outcome,
  refund: async (player) => (await refund({ receipt: `r-${player}` })).outcome,
  payment: async (order) => (await checkout.pay({ order })).outcome,
};
