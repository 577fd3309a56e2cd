// The module that the guide leaves to the reader. pauses.test.mjs runs the gateway.
import { env } from "node:process";

/** @type {(path: string) => Promise<string | null>} */
const call = async (path) => (await globalThis.fetch(env.GATEWAY_URL + path, { method: "POST" })).json();

/** @type {(request: {idempotencyKey: string, order: string, cents: number}) => Promise<string | null>} */
export const charge = ({ idempotencyKey, order, cents }) => call(`/charge/${idempotencyKey}/${order}/${cents}`);

/** @type {(idempotencyKey: string) => Promise<string | null>} */
export const status = (idempotencyKey) => call(`/status/${idempotencyKey}`);
