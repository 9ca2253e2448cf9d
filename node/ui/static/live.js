// Documents that are polled while a component displays them. Components that request the same path
// share one document.

import { errorMessage, getResponse, parse } from "./api.js";
import { signal, useEffect } from "./view.js";

const CACHE_SIZE = 50; // unused documents stay cached, so that a reopened view renders immediately
// Hidden tabs keep polling, because the title shows the number of questions.
const HIDDEN_POLL_INTERVAL = 15_000;
const documents = new Map(); // by path

class LiveDocument {
  value = signal(null); // null until loaded
  omitted = signal(0); // number of entries beyond the limit of a list
  problem = signal(""); // user-facing message if the last fetch failed
  stale = signal(false); // whether the value is left over from an earlier subscription
  #text = "";
  #intervals = [];
  #timer = 0;
  #fetching = false;
  #refetch = false;

  constructor(path) {
    this.path = path;
  }

  /** Polls every interval milliseconds until the returned function is called. */
  subscribe(interval) {
    // The document may have been evicted if a view mounted more than CACHE_SIZE at once.
    documents.set(this.path, this);
    this.#intervals.push(interval);
    if (this.#intervals.length === 1 || interval < this.#interval()) this.refresh();
    return () => {
      this.#intervals.splice(this.#intervals.indexOf(interval), 1);
      if (this.subscribed) return;
      clearTimeout(this.#timer);
      this.stale.value = true;
    };
  }

  get subscribed() {
    return this.#intervals.length > 0;
  }

  #interval() {
    return Math.min(...this.#intervals);
  }

  /** Fetches the document now, or after the fetch in progress, whose response may be outdated. */
  async refresh() {
    clearTimeout(this.#timer);
    this.#refetch = this.#fetching;
    if (this.#fetching) return;
    this.#fetching = true;
    try {
      const { response, text } = await getResponse(this.path);
      this.omitted.value = Number(response.headers.get("Coflux-Left-Off"));
      // Skip rendering if nothing changed.
      if (text !== this.#text) this.value.value = parse(text);
      this.#text = text;
      this.problem.value = "";
      this.stale.value = !this.subscribed;
    } catch (error) {
      this.problem.value = errorMessage(error);
    }
    this.#fetching = false;
    if (this.#refetch) {
      this.refresh();
    } else if (this.subscribed) {
      this.#timer = setTimeout(
        () => this.refresh(),
        document.hidden ? Math.max(HIDDEN_POLL_INTERVAL, this.#interval()) : this.#interval(),
      );
    }
  }
}

addEventListener("visibilitychange", () => {
  if (!document.hidden) for (const d of documents.values()) if (d.subscribed) d.refresh();
});

/** Returns the shared document for a path. */
export function live(path) {
  let doc = documents.get(path);
  if (!doc) {
    for (const [cachedPath, d] of documents) {
      if (documents.size < CACHE_SIZE) break;
      if (!d.subscribed) documents.delete(cachedPath);
    }
    documents.set(path, (doc = new LiveDocument(path)));
  }
  return doc;
}

/**
 * Polls a path every interval milliseconds and returns { value, omitted, problem, refresh }. An
 * empty path fetches nothing.
 * @template {string} Path
 * @param {Path} path
 * @returns {{ value: Reply<Path> | null, omitted: number, problem: string, refresh: () => void }}
 */
export function useLive(path, interval = 2000) {
  const doc = path ? live(path) : null;
  useEffect(() => doc?.subscribe(interval), [path, interval]);
  return {
    value: doc?.value.value ?? null,
    omitted: doc?.omitted.value ?? 0,
    problem: doc?.problem.value ?? "",
    refresh: () => doc?.refresh(),
  };
}

/**
 * Like useLive, but the value is null instead of a cached one until the first response arrives.
 * @template {string} Path
 * @param {Path} path
 * @param {number} [interval]
 */
export function useCurrent(path, interval) {
  const result = useLive(path, interval);
  return live(path).stale.value ? { ...result, value: null } : result;
}
