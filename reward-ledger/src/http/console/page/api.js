// Sends the page's requests, all of which only read.

import { session, token } from "./session.js";

/** @import { Replies } from "./types.js" */

// The service itself gives up after 30 s.
const TIMEOUT_MS = 35_000;

export class RequestError extends Error {
    /**
     * @param {string} message
     * @param {string} [problem] The name of the service's problem type.
     */
    constructor(message, problem) {
        super(message);
        this.problem = problem;
    }
}

/** @type {(path: string, body: string | undefined, sent: string) => Promise<[Response, string]>} */
const exchange = async (path, body, sent) => {
    const headers = new Headers(body ? { "content-type": "application/json" } : {});
    // A header has one byte for each character, and the service compares tokens as UTF-8.
    if (sent)
        headers.set("authorization", `Bearer ${String.fromCharCode(...new TextEncoder().encode(sent))}`);
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
        const method = body ? "POST" : "GET";
        const response = await fetch(`v1/${path}`, { method, headers, body, signal, cache: "no-store" });
        return [response, await response.text()];
    } catch {
        throw new RequestError(
            signal.aborted ? "the service did not reply in time" : "the service is unreachable",
        );
    }
};

/** @type {(path: string, body?: string, sent?: string) => Promise<any>} */
const request = async (path, body, sent = token()) => {
    const [response, text] = await exchange(path, body, sent);
    if (!/^application\/(problem\+)?json/.test(response.headers.get("content-type") ?? "")) {
        throw new RequestError(
            `the reply, with status ${response.status}, is not the ledger's; check any proxy`,
        );
    }
    const reply = JSON.parse(text);
    if (response.ok) return reply;
    // A refusal that names a header comes from a service without tokens, where signing in cannot help.
    if (response.status === 401 && !reply.field && sent === token())
        session.dispatchEvent(new Event("refused"));
    throw new RequestError(reply.detail ?? `status ${response.status}`, reply.type?.split(":").pop());
};

/** @type {<Path extends keyof Replies>(path: Path, query?: Record<string, string>) => Promise<Replies[Path]>} */
export const get = (path, query = {}) => request(`${path}?${new URLSearchParams(query)}`);

/** @type {<Path extends keyof Replies>(path: Path, body: object) => Promise<Replies[Path]>} */
export const post = (path, body) => request(path, JSON.stringify(body));

/**
 * Rejects unless the token is support's or the operator's. The application's cannot read this route.
 * @type {(entered: string) => Promise<unknown>}
 */
export const checkToken = (entered) => request("outbox?limit=1", undefined, entered);

/**
 * Resolves to null if the request is refused with this problem.
 * @type {<Reply>(problem: string, reply: Promise<Reply>) => Promise<Reply | null>}
 */
export const unless = (problem, reply) =>
    reply.catch((error) => {
        if (error instanceof RequestError && error.problem === problem) return null;
        throw error;
    });
