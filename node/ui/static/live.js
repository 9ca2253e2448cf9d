// Documents that stay up to date while a component shows them. All components that ask for the same path share one.

import { parse, read, sentence } from "./api.js";
import { signal, useEffect } from "./view.js";

const KEPT = 50; // documents that no component shows, so that a view which is opened again is there at once
const UNSEEN = 15_000; // how often a tab out of sight reads: its title has the number of questions
const documents = new Map(); // by path

class Live {
  value = signal(null); // the document; null until it is there
  problem = signal(""); // why the latest reading failed, for people
  #text = "";
  #periods = [];
  #timer = null;
  #reading = false;

  constructor(path) {
    this.path = path;
  }

  /** Reads every so many milliseconds until the returned function is called. */
  hold(every) {
    documents.set(this.path, this); // it may have been dropped, when a page begins to show more than KEPT at once
    this.#periods.push(every);
    if (this.#periods.length === 1 || every < this.#period()) this.refresh();
    return () => {
      this.#periods.splice(this.#periods.indexOf(every), 1);
      if (!this.held) clearTimeout(this.#timer);
    };
  }

  get held() {
    return this.#periods.length > 0;
  }

  #period() {
    return Math.min(...this.#periods);
  }

  /** Reads now. */
  async refresh() {
    clearTimeout(this.#timer);
    if (this.#reading) return;
    this.#reading = true;
    try {
      const text = await read(this.path);
      if (text !== this.#text) this.value.value = parse(text); // what has not changed is not drawn again
      this.#text = text;
      this.problem.value = "";
    } catch (error) {
      this.problem.value = sentence(error);
    }
    this.#reading = false;
    if (this.held) {
      this.#timer = setTimeout(
        () => this.refresh(),
        document.hidden ? Math.max(UNSEEN, this.#period()) : this.#period(),
      );
    }
  }
}

addEventListener("visibilitychange", () => {
  if (!document.hidden) for (const d of documents.values()) if (d.held) d.refresh();
});

/** The live document of a path. */
export function live(path) {
  let found = documents.get(path);
  if (!found) {
    for (const [old, d] of documents) {
      if (documents.size < KEPT) break;
      if (!d.held) documents.delete(old);
    }
    documents.set(path, (found = new Live(path)));
  }
  return found;
}

/** The document of a path in a component, read every so many milliseconds: { value, problem, refresh }. An empty path reads nothing. */
export function useLive(path, every = 2000) {
  const found = path ? live(path) : null;
  useEffect(() => found?.hold(every), [path, every]);
  return {
    value: found?.value.value ?? null,
    problem: found?.problem.value ?? "",
    refresh: () => found?.refresh(),
  };
}
