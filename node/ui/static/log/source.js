// The loaded window of a run's log. It starts at the end or at a given line, and grows in both
// directions. Searching happens on the node.

import { errorMessage, getText, parse } from "../api.js";
import { logText } from "../values.js";
import { parseColors } from "./ansi.js";

const PAGE_SIZE = 500;
const MAX_LINES = 50_000; // evicted lines are fetched again on scroll
const MIN_MATCHES = 100; // a search pauses after this many lines
const POLL_INTERVAL = 500; // ms between polls for new lines
const FINISHED_POLL_INTERVAL = 5000; // ms between polls once the run has finished

/**
 * Inserts numbered lines by timestamp among the last PAGE_SIZE lines, so that the order matches a
 * freshly loaded log. The lines of a step keep their order.
 */
export function merge(lines, newLines) {
  for (const line of newLines) {
    let i = lines.length;
    while (
      i > Math.max(0, lines.length - PAGE_SIZE) &&
      lines[i - 1].at > line.at &&
      lines[i - 1].step !== line.step
    ) {
      lines[--i].n++;
    }
    line.n -= lines.length - i;
    lines.splice(i, 0, line);
  }
}

/**
 * Returns the RE2 pattern that matches only the given string.
 * @param {string} text
 */
export function literalPattern(text) {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
}

export class Source {
  lines = []; // { n, id, at, step, level, text, style }; n is consecutive
  loaded = false; // whether the first response has arrived
  reached = 0; // the earliest timestamp that the current search has scanned
  problem = "";
  unreachable = 0; // number of nodes that did not respond
  atNewest = false; // whether the last line is the newest one
  following = true; // whether the user is viewing the newest lines
  #ids = new Set();
  /** @type {Record<string, any> | null} */
  #earlier = {}; // parameters for earlier lines; null if there are none
  /** @type {Record<string, any> | null} */
  #later = null; // parameters for later lines
  #busy = { loadEarlier: false, loadLater: false };
  #timer = 0;
  #disposed = false;

  /**
   * filter is { steps, level, text }. from is the timestamp to start at, or null for the newest
   * line. finished() returns whether the run has finished. onChange() is called after each change.
   */
  constructor(run, filter, from, { finished, onChange }) {
    this.finished = finished;
    this.onChange = onChange;
    this.query = {
      run,
      patience: 2000, // timeout in ms
      ...(filter.steps && { steps: filter.steps }),
      ...(filter.level > 0 && { level: filter.level }),
      ...(filter.text && { grep: `(?i)${literalPattern(filter.text)}` }),
    };
    if (from !== null) {
      this.#earlier = from > 0 ? { until: from } : null;
      this.#later = { from };
    }
    this.#start(from);
  }

  async #start(from) {
    if (from !== null) await this.loadLater();
    await this.loadEarlier();
    this.#poll();
  }

  dispose() {
    this.#disposed = true;
    clearTimeout(this.#timer);
  }

  /** Whether there are, or may be, earlier lines. */
  get hasEarlier() {
    return this.#earlier !== null;
  }

  /** The query parameters that select the same lines in other requests. */
  get filterParams() {
    const { patience, ...rest } = this.query;
    return new URLSearchParams(rest);
  }

  async #fetchPage(params) {
    const text = await getText(`/logs?${new URLSearchParams({ ...this.query, ...params })}`);
    this.problem = "";
    if (this.#disposed) return { logs: [] };
    // Only log values can contain numbers that need exact parsing.
    return text.includes('"values":{"') ? parse(text) : JSON.parse(text);
  }

  /**
   * Runs at most one load per direction at a time. A failed load is retried on the next request.
   */
  async #exclusive(direction, load) {
    if (this.#busy[direction] || this.#disposed) return;
    this.#busy[direction] = true;
    try {
      await load();
    } catch (error) {
      if (error.status === undefined) throw error;
      this.problem = errorMessage(error);
    }
    this.#busy[direction] = false;
    if (!this.#disposed) this.onChange();
  }

  /** Loads earlier lines. */
  loadEarlier() {
    return this.#exclusive("loadEarlier", async () => {
      for (let found = 0; this.#earlier && found < MIN_MATCHES && !this.#disposed;) {
        const page = await this.#fetchPage({ last: PAGE_SIZE, ...this.#earlier });
        if (!this.#later) {
          this.#later = { after: page.later };
          this.atNewest = true;
        }
        this.unreachable = page.silent ?? 0; // silent is the number of unresponsive nodes
        this.#earlier = page.earlier ? { ...this.#earlier, before: page.earlier } : null;
        this.reached = page.earlier && page.logs.length < PAGE_SIZE ? page.reached : 0;
        const newLines = this.#toLines(page.logs, (this.lines[0]?.n ?? 0) - 1, -1);
        found += newLines.length;
        this.lines = newLines.concat(this.lines);
        if (this.lines.length > MAX_LINES) {
          this.#evict(this.lines.splice(this.#entryBoundary(MAX_LINES)), false);
        }
        this.loaded = true;
        this.onChange();
      }
      this.reached = 0;
    });
  }

  /** Loads later lines. */
  loadLater() {
    const live = this.atNewest;
    if (!this.#later || (live && !this.following && this.lines.length >= MAX_LINES)) {
      return undefined;
    }
    return this.#exclusive("loadLater", async () => {
      for (let again = true; again && !this.#disposed;) {
        const page = await this.#fetchPage(this.#later);
        if (page.more && live && this.following) return this.#skipToEnd();
        this.unreachable = page.silent ?? 0;
        this.#later = { ...this.#later, after: page.cursor ?? page.later ?? this.#later?.after };
        this.atNewest = !page.more;
        if (this.atNewest) delete this.#later.from; // include lines that arrive late
        const newLines = this.#toLines(page.logs, (this.lines.at(-1)?.n ?? 0) + 1, 1);
        merge(this.lines, newLines);
        if (this.lines.length > MAX_LINES && (this.following || !live)) {
          this.#evict(
            this.lines.splice(0, this.#entryBoundary(this.lines.length - MAX_LINES)),
            true,
          );
        }
        if (newLines.length > 0) this.onChange();
        again = page.more && newLines.length === 0;
      }
    });
  }

  /**
   * Restarts at the end, so that following a very fast log shows its newest lines at no extra cost.
   */
  #skipToEnd() {
    this.lines = [];
    this.#ids.clear();
    this.#earlier = {};
    this.#later = null;
    return this.loadEarlier();
  }

  /** Returns the next index at which an entry starts. An entry can span several lines. */
  #entryBoundary(i) {
    while (this.lines[i]?.id && this.lines[i].id === this.lines[i - 1]?.id) i++;
    return i;
  }

  /** Removes the IDs of evicted lines, so that the lines are fetched again when needed. */
  #evict(lines, above) {
    let [first, last] = [Infinity, 0];
    for (const { id, at } of lines) {
      this.#ids.delete(id);
      first = Math.min(first, at);
      last = Math.max(last, at);
    }
    if (above) this.#earlier = { until: last + 1 };
    else if (lines.length > 0) [this.#later, this.atNewest] = [{ from: first }, false];
  }

  /** Converts unseen entries to lines, numbered from the given number in the given direction. */
  #toLines(entries, from, direction) {
    const lines = entries
      .filter(({ id }) => !id || !this.#ids.has(id))
      .flatMap((entry) => {
        if (entry.id) this.#ids.add(entry.id);
        const step = Number(entry.executionId.split(":")[1]);
        let style; // carried over from the previous line
        return logText(entry)
          .replace(/\n$/, "")
          .split("\n")
          .map((text) => {
            const line = {
              n: 0,
              id: entry.id,
              at: entry.timestamp,
              step,
              level: entry.level,
              text,
              style,
            };
            if (text.includes("\x1b[")) ({ style } = parseColors(text, style));
            return line;
          });
      });
    const first = direction < 0 ? from - lines.length + 1 : from;
    lines.forEach((line, i) => {
      line.n = first + i;
    });
    return lines;
  }

  /** Polls for new lines while the tab is visible. */
  #poll() {
    if (this.#disposed) return;
    this.#timer = setTimeout(
      async () => {
        if (!document.hidden && (this.atNewest || (this.following && this.loaded))) {
          await this.loadLater();
        } else if (!this.loaded) {
          await this.loadEarlier();
        }
        this.#poll();
      },
      this.finished() ? FINISHED_POLL_INTERVAL : POLL_INTERVAL,
    );
  }
}
