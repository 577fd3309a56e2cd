export type * from "./checkout/types.js";
export { ConnectionLimit } from "./connection-limit.js";
export * from "./errors.js";
export { Ledger } from "./ledger.js";
export type * from "./rewards/types.js";
export type * from "./types.js";
