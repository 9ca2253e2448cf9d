// Client for the HTTP API of the node that served the web UI.

import {
  loginRefusal,
  loginRequired,
  markReachable,
  markUnreachable,
  staleFor,
} from "./connection.js";
import { confirmAction } from "./dialog.js";
import { markUnknown, mayBeApplied, recordWrite, unresolvedID } from "./outcome.js";

/** An error response from the node. code is stable; message is for display. */
export class APIError extends Error {
  constructor(status, body) {
    super(body.message || `the node responded with status ${status}`);
    this.status = status;
    this.code = body.error ?? "";
    this.hint = body.hint ?? "";
    this.details = body.details;
    this.outcome = body.outcome;
  }
}

/** Formats an error for display: what happened, followed by what to do. */
export function errorMessage({ message, hint }) {
  return `${message}.${hint ? ` ${hint}` : ""}`;
}

/** A number whose source text JavaScript would not reproduce. */
export class ExactNumber {
  constructor(text) {
    this.text = text;
  }
}

// Matches numbers that may not survive a round trip.
const INEXACT_NUMBER = /(?:^|[:,[])\s*(?:-0|-?\d+[.eE]|-?\d{16})/;

/** Parses JSON, keeping numbers exact if the browser exposes their source text. */
export function parse(text) {
  // The fast path takes a quarter of the time, which matters for runs with thousands of steps.
  if (!INEXACT_NUMBER.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && context?.source !== undefined && context.source !== String(value)
      ? new ExactNumber(context.source)
      : value,
  );
}

/** The request timeout in milliseconds, so that a hung node does not appear healthy. */
const REQUEST_TIMEOUT = 12_000;

/** The upload rate that the timeout allows for, in characters per millisecond. */
const MIN_UPLOAD_RATE = 250;

/**
 * Returns the relative URL for a path on the node. A proxy may serve the web UI under a path
 * prefix, and the desk is one level deeper.
 */
export function nodeURL(path) {
  return (document.getElementById?.("desk") ? "../" : "") + path.slice(1);
}

/** Returns the proxy's path prefix, or "/". */
export function rootPath() {
  return new URL(".", import.meta.url).pathname;
}

async function request(path, options) {
  let response;
  let text;
  try {
    response = await fetch(nodeURL(path), {
      signal: AbortSignal.timeout(REQUEST_TIMEOUT),
      ...options,
      headers: { "Coflux-Joined-Keys": "true", ...options?.headers },
    });
    text = await response.text();
  } catch {
    markUnreachable();
    throw new APIError(0, {
      error: "unreachable",
      message: "this node is not responding",
      hint: "it may be shutting down; other nodes show the same data",
    });
  }
  // 502 and 504 come from a proxy in front of the node.
  if (response.status === 502 || response.status === 504) markUnreachable();
  else markReachable(response.headers.get("Date"));
  if (response.ok) return { response, text };
  let body = {};
  try {
    body = JSON.parse(text);
  } catch {
    /* the body is not JSON */
  }
  if (response.status === 401) {
    loginRefusal.value = body.message ?? "";
    loginRequired.value = true;
  }
  // This role can only use the desk.
  if (body.details?.role === "desk") location.replace(nodeURL("/do/"));
  throw new APIError(response.status, body);
}

function withStaleRead(path) {
  return `${path}${path.includes("?") ? "&" : "?"}consistency=stale`;
}

/**
 * Fetches { response, text }. Without a quorum, it falls back to the node's local state, and the
 * layout shows a banner.
 */
export async function getResponse(path, options) {
  try {
    return await request(path, options);
  } catch (error) {
    if (error.code !== "no_quorum") throw error;
    const { response, text } = await request(withStaleRead(path), options);
    staleFor.value = Number(response.headers.get("Coflux-Stale-For"));
    return { response, text };
  }
}

/** Fetches a response body. */
export async function getText(path, options) {
  return (await getResponse(path, options)).text;
}

/**
 * Fetches a JSON document. options are passed to fetch.
 * @template {string} Path
 * @param {Path} path
 * @param {RequestInit} [options]
 * @returns {Promise<Reply<Path>>}
 */
export async function get(path, options) {
  const text = await getText(path, options);
  return parse(text || "null");
}

/**
 * Sends a POST request. body is an object or a JSON string. extraTime extends the timeout, in ms, for
 * a route that waits.
 * @template {string} Path
 * @param {Path} path
 * @param {RequestBody<Path> | string} body
 * @returns {Promise<Reply<Path, "post">>}
 */
export async function post(path, body, extraTime = 0) {
  const content = typeof body === "string" ? body : JSON.stringify(body);
  const isDesk = Boolean(document.getElementById?.("desk")); // its users cannot judge a downgrade
  try {
    return await sendPost(path, content, extraTime, !isDesk);
  } catch (error) {
    if (error.code !== "would_end_downgrade") throw error;
    const details = `${error.message[0].toUpperCase()}${error.message.slice(1)}.`;
    if (await confirmAction("Continue", "Rule out a downgrade?", details)) {
      return sendPost(path, content, extraTime, false);
    }
    error.message = "nothing was changed, so a downgrade is still possible";
    throw error;
  }
}

/** Sends one POST request. With keepDowngrade, the mesh refuses it if it rules out a downgrade. */
async function sendPost(path, content, extraTime, keepDowngrade) {
  // Keepalive lets the request complete even if the tab is closed.
  const { text } = await request(path, {
    method: "POST",
    headers: { "Content-Type": "application/json", "Coflux-Keep-Downgrade": String(keepDowngrade) },
    body: content,
    keepalive: content.length < 10_000,
    signal: AbortSignal.timeout(
      REQUEST_TIMEOUT + extraTime + Math.floor(content.length / MIN_UPLOAD_RATE),
    ),
  }).catch((error) => {
    throw mayBeApplied(path, error) ? markUnknown(error) : error;
  });
  return text ? parse(text) : null;
}

/** The idempotent requests that await their response, by path and body. */
const inFlight = new Map();

/**
 * Like post, for requests that must not take effect twice. Adds a request ID that the mesh uses for
 * deduplication, and retries if there is no response. If the outcome stays unknown, the next equal
 * call reuses the ID. An equal call before the response shares the request.
 * @template {string} Path
 * @param {Path} path
 * @param {RequestBody<Path> | string} body
 * @returns {Promise<Reply<Path, "post">>}
 */
export function postIdempotent(path, body, extraTime = 0) {
  const content = typeof body === "string" ? body : JSON.stringify(body);
  const key = path + content;
  if (!inFlight.has(key)) {
    const reply = postWithID(path, content, extraTime).finally(() => inFlight.delete(key));
    inFlight.set(key, reply);
  }
  return inFlight.get(key);
}

/**
 * @param {string} path
 * @param {string} content
 * @param {number} extraTime
 */
async function postWithID(path, content, extraTime) {
  const startedAt = Date.now();
  const earlierID = unresolvedID(path, content);
  let id = earlierID ?? ulid(startedAt);
  let unknown = Boolean(earlierID);
  for (let attempt = 1; ; attempt++) {
    try {
      const reply = await post(path, `{"requestId":"${id}",${content.slice(1)}`, extraTime);
      recordWrite(path, content);
      return reply;
    } catch (error) {
      unknown ||= error.outcome === "unknown";
      const expired = error.code === "expired" && error.details?.logTime;
      const skewed = expired && !earlierID && Date.now() - startedAt < 60_000;
      if (attempt === 4 || (!skewed && error.status !== 0 && error.status !== 503)) {
        if (!unknown) throw error;
        if (expired) error.message = "the first attempt is too old to retry safely";
        const retryID = expired ? undefined : id;
        recordWrite(path, content, retryID);
        throw markUnknown(error, retryID);
      }
      // Clock skew: the request had no effect, so retry with the mesh's time.
      if (skewed) id = ulid(Number(error.details.logTime));
      else await new Promise((resolve) => setTimeout(resolve, 500 * attempt));
    }
  }
}

/**
 * Builds a topic path from its segments.
 * @template {(string | number)[]} Parts
 * @param {Parts} parts
 * @returns {TopicPath<Parts>}
 */
export function topic(...parts) {
  return /** @type {any} */ (`/topics/${parts.map(encodeURIComponent).join("/")}`);
}

/**
 * Returns a path with a query string.
 * @template {string} Path
 * @param {Path} path
 * @param {Query<Path>} params
 * @returns {`${Path}?${string}`}
 */
export function withQuery(path, params) {
  return `${path}?${new URLSearchParams(/** @type {any} */ (params))}`;
}

const HIDDEN_CLOSE_DELAY = 3000; // ms before a hidden tab closes its streams

/**
 * Subscribes to an event stream until the returned function is called. Reconnects when the
 * connection ends, and falls back to the node's local state without a quorum. decode parses each
 * message. onError is called when the node rejects the stream.
 */
export function subscribe(
  path,
  { onOpen = () => {}, onEvent, onError = () => {}, decode = parse },
) {
  let source = null;
  let timer = null;
  let retries = 0;
  const open = () => {
    source = new EventSource(nodeURL(retries % 2 ? withStaleRead(path) : path));
    source.onopen = () => {
      onOpen();
    };
    source.onmessage = (message) => {
      retries = 0;
      onEvent(decode(message.data));
    };
    source.onerror = () => {
      // The browser reconnects automatically.
      if (source.readyState !== EventSource.CLOSED) return;
      source = null;
      clearTimeout(timer);
      retries++;
      onError();
      if (!document.hidden) timer = setTimeout(open, Math.min(500 * retries, 5000));
    };
  };
  const close = () => {
    source?.close();
    clearTimeout(timer);
    source = null;
  };
  // Browsers allow six connections per node across all tabs, so hidden tabs must release theirs.
  const onVisibilityChange = () => {
    clearTimeout(timer);
    if (document.hidden) timer = setTimeout(close, HIDDEN_CLOSE_DELAY);
    else if (!source) open();
  };
  document.addEventListener("visibilitychange", onVisibilityChange);
  open();
  if (document.hidden) onVisibilityChange(); // opened in a background tab
  return () => {
    document.removeEventListener("visibilitychange", onVisibilityChange);
    close();
  };
}

const ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/** Returns a ULID for a timestamp in milliseconds. */
function ulid(now) {
  let text = "";
  for (let i = 0, t = now; i < 10; i++, t = Math.floor(t / 32)) text = ALPHABET[t % 32] + text;
  for (const byte of crypto.getRandomValues(new Uint8Array(16))) text += ALPHABET[byte % 32];
  return text;
}
