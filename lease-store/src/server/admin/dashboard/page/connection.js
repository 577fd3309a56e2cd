"use strict";

/* global INCORRECT, PASSWORD_FAULTS, forgetData, refusePassword, requirePassword */

// Makes an element. Whatever comes from the store is put in as text, never as markup.
const make = (tag, attributes = {}, ...children) => {
  const drawn = ["svg", "polyline", "rect", "title"].includes(tag);
  const made = drawn ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
};
const find = (id) => document.getElementById(id);

// Leaves an unchanged text alone, so that it keeps the user's selection and is not read out again.
/** @type {(element: Element, text: string) => void} */
const write = (element, text) => {
  if (element.textContent !== text) element.textContent = text;
};

// The node sends an event every second, and counts as silent after this long without one.
const SILENT_AFTER_MS = 5000;
const AGAIN_AFTER_MS = 1000;
const pause = () => new Promise((resolve) => setTimeout(resolve, AGAIN_AFTER_MS));

let password = "";

/** @type {(path: string, options: RequestInit) => Promise<Response>} */
const ask = (path, options) => {
  // Routes other than health require this content type, which another origin cannot send without a preflight.
  const headers = { "content-type": "application/json" };
  // A header has one byte for each character, and the node compares passwords as UTF-8.
  if (password) headers.authorization = `Bearer ${String.fromCharCode(...new TextEncoder().encode(password))}`;
  return fetch(path, { ...options, headers, cache: "no-store" });
};

const PROBLEM = "urn:lease-store:problem:";

// Returns a refusal's problem details. A proxy's error has none.
/** @type {(answer: Response) => Promise<{type?: string, detail: string}>} */
const problem = async (answer) => {
  const text = await answer.text();
  try {
    return JSON.parse(text);
  } catch {
    return { detail: text };
  }
};

const say = (state, words) => {
  find("state").dataset.state = state;
  write(find("state"), words);
};

let stream = new AbortController();
const restart = () => stream.abort();

// A browser opens only six connections to a host for all of its tabs, so a hidden tab must hold none.
document.addEventListener("visibilitychange", restart);
/** @type {() => Promise<void>} */
const untilVisible = async () => {
  while (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
};

/** @type {(answer: Response, tell: (live: object) => void) => Promise<void>} */
const readEvents = async (answer, tell) => {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const events = (text + value).split("\n\n");
    text = events.pop();
    for (const event of events) if (event.startsWith("data:")) tell(JSON.parse(event.slice(5)));
  }
};

// Reads server-sent events, and reconnects when the stream ends or is silent, or `restart` is called.
/** @type {(path: () => string, tell: (live: object) => void, fail: (cause: string) => void) => Promise<never>} */
const listen = async (path, tell, fail) => {
  for (;;) {
    await untilVisible();
    stream = new AbortController();
    const { signal } = stream;
    let silence = setTimeout(restart, SILENT_AFTER_MS);
    try {
      const answer = await ask(path(), { signal });
      if (answer.ok) {
        await readEvents(answer, (live) => {
          signal.throwIfAborted();
          clearTimeout(silence);
          silence = setTimeout(restart, SILENT_AFTER_MS);
          // Where anonymous users may read, the node serves a wrong password as none.
          if (password && live.user === null) refusePassword(INCORRECT);
          else tell(live);
        });
        continue;
      }
      const { type, detail } = await problem(answer);
      signal.throwIfAborted();
      if (password && type in PASSWORD_FAULTS) {
        refusePassword(PASSWORD_FAULTS[type] ?? `Not signed in: ${detail}.`);
      } else if (answer.status === 401) {
        clearTimeout(silence);
        requirePassword();
        fail("Password required");
        await new Promise((resolve) => signal.addEventListener("abort", resolve));
      } else {
        if (answer.status === 403) forgetData();
        fail(detail);
        await pause();
      }
    } catch {
      if (!signal.aborted) {
        fail("Node unreachable");
        await pause();
      }
    } finally {
      clearTimeout(silence);
    }
  }
};
