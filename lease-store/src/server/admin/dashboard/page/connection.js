"use strict";

// Makes an element. Whatever comes from the store is put in as text, never as markup.
const make = (tag, attributes = {}, ...children) => {
  const drawn = ["svg", "polyline", "rect", "title"].includes(tag);
  const made = drawn ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
};
const find = (id) => document.getElementById(id);

// The node sends an event every second, and counts as silent after this long without one.
const SILENT_AFTER_MS = 5000;
const AGAIN_AFTER_MS = 1000;

let password = "";

const ask = async (path, options = {}) => {
  // Routes other than health require this content type, which another origin cannot send without a preflight.
  const headers = { "content-type": "application/json", ...options.headers };
  const shown = password;
  if (shown) headers.authorization = `Bearer ${shown}`;
  const answer = await fetch(path, { ...options, headers, cache: "no-store" });
  if (answer.status !== 401) return answer;
  // Another request may have asked for it meanwhile.
  if (shown === password) await askForPassword(shown ? "Incorrect password." : "");
  return ask(path, options);
};

// The node's refusal of a request.
class Refused extends Error {}
const problem = async (answer) => {
  const text = await answer.text();
  try {
    return JSON.parse(text).detail;
  } catch {
    return text;
  }
};

let asking = null;
const askForPassword = (note) => {
  asking ??= new Promise((resolve) => {
    find("login-note").textContent = note;
    find("password").value = "";
    find("login").showModal();
    find("login-form").onsubmit = (event) => {
      event.preventDefault();
      password = find("password").value;
      asking = null;
      find("login").close();
      resolve();
    };
  });
  return asking;
};
// Without the password there is nothing to see, and Escape closes a dialog whether or not its `cancel` event allows it.
find("login").addEventListener("close", () => {
  if (asking && !find("login").open) find("login").showModal();
});

const say = (state, words) => {
  const place = find("state");
  place.dataset.state = state;
  // A status that did not change is not read out again.
  if (place.textContent !== words) place.textContent = words;
};

// Reads server-sent events, and reconnects when the stream ends or `restart` is called.
let stream = new AbortController();
const restart = () => stream.abort();

const listen = async (path, tell) => {
  for (;;) {
    stream = new AbortController();
    const { signal } = stream;
    let silence;
    const heard = () => {
      clearTimeout(silence);
      silence = setTimeout(() => {
        if (!asking) say("bad", "Node not responding");
        restart();
      }, SILENT_AFTER_MS);
    };
    try {
      heard();
      const answer = await ask(path(), { signal });
      if (!answer.ok) throw new Refused(await problem(answer));
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
      let text = "";
      for (;;) {
        const { done, value } = await reader.read();
        if (done) break;
        heard();
        const events = (text + value).split("\n\n");
        text = events.pop();
        for (const event of events) if (event.startsWith("data:")) tell(JSON.parse(event.slice(5)));
      }
    } catch (error) {
      if (!signal.aborted) {
        say("bad", error instanceof Refused ? error.message : "Node unreachable");
        await new Promise((resolve) => setTimeout(resolve, AGAIN_AFTER_MS));
      }
    } finally {
      clearTimeout(silence);
    }
  }
};
