// The HTTP interface of the node that served this page.

import { heard, locked, missed, staleFor } from "./connection.js";

/** A refusal by the node; code is stable, message a sentence. */
export class Refusal extends Error {
  constructor(status, document) {
    super(document.message || `the node answered with status ${status}`);
    this.status = status;
    this.code = document.error ?? "";
    this.hint = document.hint ?? "";
    this.details = document.details;
  }
}

/** What a person is told of an error: what happened, and what to do. */
export function sentence({ message, hint }) {
  return `${message}.${hint ? ` ${hint}` : ""}`;
}

/** A number that JavaScript would show otherwise than it is written. */
export class Exact {
  constructor(text) {
    this.text = text;
  }
}

const PARTICULAR = /(?:^|[:,[])\s*(?:-0|-?\d+[.eE]|-?\d{16})/; // before it is a number that may be written otherwise

/** Reads JSON and keeps numbers exact where the browser tells their text. */
export function parse(text) {
  if (!PARTICULAR.test(text)) return JSON.parse(text); // a quarter of the time, which counts for a workflow with thousands of steps
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && context?.source !== undefined && context.source !== String(value)
      ? new Exact(context.source)
      : value,
  );
}

/** How long a reply may take. A node that hangs must not look alive. */
const PATIENCE = 12_000;

/** Where a path of the node is for the browser: a proxy may have the page below a path of its own, and the desk is one level down. */
export function at(path) {
  return (document.getElementById?.("desk") ? "../" : "") + path.slice(1);
}

/** That path of its own, or /. */
export function rootPath() {
  return new URL(".", import.meta.url).pathname;
}

async function request(path, options) {
  let response;
  let text;
  try {
    response = await fetch(at(path), { signal: AbortSignal.timeout(PATIENCE), ...options });
    text = await response.text();
  } catch {
    missed();
    throw new Refusal(0, {
      error: "unreachable",
      message: "this node does not answer",
      hint: "it may be stopping; another node shows the same",
    });
  }
  if (response.status === 502 || response.status === 504) {
    missed();
  } // says a proxy that stands before it
  else {
    heard(response.headers.get("Date"));
  }
  if (response.ok) return { response, text };
  let document = {};
  try {
    document = JSON.parse(text);
  } catch {
    /* no document */
  }
  if (response.status === 401) locked.value = true;
  if (document.details?.role === "desk") location.replace(at("/do/")); // nothing else is for this person
  throw new Refusal(response.status, document);
}

function stale(path) {
  return `${path}${path.includes("?") ? "&" : "?"}consistency=stale`;
}

/** Reads a text; without a majority it is from the node's own copy, and the frame says so. */
export async function read(path) {
  try {
    return (await request(path)).text;
  } catch (error) {
    if (error.code !== "no_quorum") throw error;
    const { response, text } = await request(stale(path));
    staleFor.value = Number(response.headers.get("Coflux-Stale-For"));
    return text;
  }
}

/** Reads a document. */
export async function get(path) {
  const text = await read(path);
  return text ? parse(text) : null;
}

/** Changes something. body is an object, or JSON text. */
export async function post(path, body) {
  const content = typeof body === "string" ? body : JSON.stringify(body);
  const { text } = await request(path, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: content,
    keepalive: content.length < 10_000,
  }); // it is sent, too, when the tab is closed
  return text ? parse(text) : null;
}

/** Is post for what must not be done twice. The request gets an id by which the mesh recognises it, so it is sent until there is an answer. */
export async function insist(path, body) {
  const began = Date.now();
  const rest = (typeof body === "string" ? body : JSON.stringify(body)).slice(1);
  let id = ulid(began);
  for (let attempt = 1; ; attempt++) {
    try {
      return await post(path, `{"requestId":"${id}",${rest}`);
    } catch (error) {
      const expired =
        error.code === "expired" && error.details?.logTime && Date.now() - began < 60_000;
      if (attempt === 4 || (!expired && error.status !== 0 && error.status !== 503)) throw error;
      if (expired) {
        id = ulid(Number(error.details.logTime));
      } // it was new, so the clocks differ: nothing was done, and the time of the mesh counts
      else {
        await new Promise((resolve) => setTimeout(resolve, 500 * attempt));
      }
    }
  }
}

/** Builds a path of segments. */
export function topic(...parts) {
  return `/topics/${parts.map(encodeURIComponent).join("/")}`;
}

const REST = 3000; // after so many milliseconds out of sight a stream is closed

/**
 * Follows a stream of events until the returned function is called. A connection that ends is opened again; without a
 * quorum the node's own copy is followed. read makes a document of a text. refused is called when the node does not open the stream.
 */
export function follow(path, { opened, event, refused, read = parse }) {
  let source = null;
  let timer = null;
  let tries = 0;
  const open = () => {
    source = new EventSource(at(tries % 2 ? stale(path) : path));
    source.onopen = () => {
      opened?.();
    };
    source.onmessage = (message) => {
      tries = 0;
      event(read(message.data));
    };
    source.onerror = () => {
      if (source.readyState !== EventSource.CLOSED) return; // it comes back by itself
      source = null;
      clearTimeout(timer);
      tries++;
      refused?.();
      if (!document.hidden) timer = setTimeout(open, Math.min(500 * tries, 5000));
    };
  };
  const close = () => {
    source?.close();
    clearTimeout(timer);
    source = null;
  };
  // A browser has six connections for all tabs of a node, so those that nobody looks at must not keep theirs.
  const looked = () => {
    clearTimeout(timer);
    if (document.hidden) timer = setTimeout(close, REST);
    else if (!source) open();
  };
  document.addEventListener("visibilitychange", looked);
  open();
  if (document.hidden) looked(); // it was opened in the background
  return () => {
    document.removeEventListener("visibilitychange", looked);
    close();
  };
}

const ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/** A ULID of a time in milliseconds. */
function ulid(now) {
  let text = "";
  for (let i = 0, t = now; i < 10; i++, t = Math.floor(t / 32)) text = ALPHABET[t % 32] + text;
  for (const byte of crypto.getRandomValues(new Uint8Array(16))) text += ALPHABET[byte % 32];
  return text;
}
