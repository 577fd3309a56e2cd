// The ways in which an application wraps a call. Most hide from V8's async stack trace who awaits the call.

import { runInThisContext } from "node:vm";

import { Mutex } from "async-mutex";
import { transformSync } from "esbuild";
import pLimit from "p-limit";
import pRetry from "p-retry";
import pRetry6 from "p-retry-6";
import pTimeout from "p-timeout";
import pTimeout6 from "p-timeout-6";
import { defer, firstValueFrom } from "rxjs";

export type Wrapper = <T>(call: () => Promise<T>) => Promise<T>;

const ES2016 = transformSync("const run = async (call) => await call();", { target: "es2016" }).code;

/** The stack trace leads through these. */
export const TRANSPARENT: Record<string, Wrapper> = {
    "a direct await": (call) => call(),
    "p-retry 7": (call) => pRetry(call),
    "p-timeout 7": (call) => pTimeout(call(), { milliseconds: 60_000 }),
};

export const OPAQUE: Record<string, Wrapper> = {
    "p-retry 6": (call) => pRetry6(call),
    "p-timeout 6": (call) => pTimeout6(call(), { milliseconds: 60_000 }),
    "p-limit": (call) => pLimit(1)(call),
    "async-mutex": (call) => new Mutex().runExclusive(call),
    RxJS: (call) => firstValueFrom(defer(call)),
    "code compiled for ES2016": runInThisContext(`(() => { ${ES2016} return run; })()`) as Wrapper,
};
