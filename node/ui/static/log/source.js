// The lines of a run's log that the page has. It begins at the end, or at one line, and reads on in both directions. The node searches.

import { parse, read, sentence } from "../api.js";
import { logText } from "../values.js";
import { coloured } from "./ansi.js";

const PAGE = 500;
const KEPT = 50_000; // lines; what goes is read again when a person scrolls there
const ENOUGH = 100; // so many lines that a search finds are shown before it goes on
const EVERY = 500; // ms between two looks for new lines
const OVER = 5000; // the same after the end of the run

/** Adds numbered lines where their time puts them, as in a log that is loaded, among the last PAGE. The lines of a step keep their order. */
export function merge(lines, fresh) {
  for (const line of fresh) {
    let at = lines.length;
    while (
      at > Math.max(0, lines.length - PAGE) &&
      lines[at - 1].at > line.at &&
      lines[at - 1].step !== line.step
    ) {
      lines[--at].n++;
    }
    line.n -= lines.length - at;
    lines.splice(at, 0, line);
  }
}

export class Source {
  lines = []; // { n, id, at, step, level, text, style }; n grows by one
  begun = false; // whether the first answer is there
  reached = 0; // how far back a search has come that goes on
  problem = "";
  silent = 0; // how many nodes have not answered
  newest = false; // whether the last line is the newest one
  followed = true; // whether a person looks at the newest lines
  #ids = new Set();
  #earlier = {}; // what asks for the lines before the first; null if there are none
  #later = null; // what asks for those behind the last
  #busy = { up: false, down: false };
  #timer = 0;
  #ended = false;

  /** filter has steps, level and text. from is the time of the line to begin with, null for the newest. over() tells whether the run is; changed() is called after each change. */
  constructor(run, filter, from, { over, changed }) {
    Object.assign(this, { over, changed });
    this.query = {
      run,
      patience: 2000,
      ...(filter.steps && { steps: filter.steps }),
      ...(filter.level > 0 && { level: filter.level }),
      ...(filter.text && { grep: `(?i)${filter.text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}` }),
    };
    if (from !== null) {
      this.#earlier = from > 0 ? { until: from } : null;
      this.#later = { from };
    }
    this.#begin(from);
  }

  async #begin(from) {
    if (from !== null) await this.down();
    await this.up();
    this.#look();
  }

  end() {
    this.#ended = true;
    clearTimeout(this.#timer);
  }

  /** Whether there are lines before the first, or were not looked for yet. */
  get more() {
    return this.#earlier !== null;
  }

  /** What selects the same lines in other requests. */
  get selects() {
    const { patience, ...rest } = this.query;
    return new URLSearchParams(rest);
  }

  async #ask(parts) {
    const text = await read(`/logs?${new URLSearchParams({ ...this.query, ...parts })}`);
    this.problem = "";
    if (this.#ended) return { logs: [] };
    return text.includes('"values":{"') ? parse(text) : JSON.parse(text); // without values, there are no numbers to keep exact
  }

  /** Does one thing in one direction at a time. What fails is tried again when it is wanted again. */
  async #once(way, act) {
    if (this.#busy[way] || this.#ended) return;
    this.#busy[way] = true;
    try {
      await act();
    } catch (error) {
      if (error.status === undefined) throw error;
      this.problem = sentence(error);
    }
    this.#busy[way] = false;
    if (!this.#ended) this.changed();
  }

  /** Reads earlier lines. */
  up() {
    return this.#once("up", async () => {
      for (let found = 0; this.#earlier && found < ENOUGH && !this.#ended;) {
        const page = await this.#ask({ last: PAGE, ...this.#earlier });
        if (!this.#later) {
          this.#later = { after: page.later };
          this.newest = true;
        }
        this.silent = page.silent ?? 0;
        this.#earlier = page.earlier ? { ...this.#earlier, before: page.earlier } : null;
        this.reached = page.earlier && page.logs.length < PAGE ? page.reached : 0;
        const fresh = this.#fresh(page.logs, (this.lines[0]?.n ?? 0) - 1, -1);
        found += fresh.length;
        this.lines = fresh.concat(this.lines);
        if (this.lines.length > KEPT) this.#drop(this.lines.splice(this.#border(KEPT)), false);
        this.begun = true;
        this.changed();
      }
      this.reached = 0;
    });
  }

  /** Reads later lines. */
  down() {
    const live = this.newest;
    if (!this.#later || (live && !this.followed && this.lines.length >= KEPT)) return undefined;
    return this.#once("down", async () => {
      for (let more = true; more && !this.#ended;) {
        const page = await this.#ask(this.#later);
        if (page.more && live && this.followed) return this.#leap();
        this.silent = page.silent ?? 0;
        this.#later = { ...this.#later, after: page.cursor ?? page.later ?? this.#later.after };
        this.newest = !page.more;
        if (this.newest) delete this.#later.from; // what comes late belongs here, too
        const fresh = this.#fresh(page.logs, (this.lines.at(-1)?.n ?? 0) + 1, 1);
        merge(this.lines, fresh);
        if (this.lines.length > KEPT && (this.followed || !live)) {
          this.#drop(this.lines.splice(0, this.#border(this.lines.length - KEPT)), true);
        }
        if (fresh.length > 0) this.changed();
        more = page.more && fresh.length === 0;
      }
    });
  }

  /** Begins at the end again: who follows a log that grows faster than one can read sees its newest lines, and costs no more than others. */
  #leap() {
    this.lines = [];
    this.#ids.clear();
    this.#earlier = {};
    this.#later = null;
    return this.up();
  }

  /** The next place where an entry begins, as one may have several lines. */
  #border(at) {
    while (this.lines[at]?.id && this.lines[at].id === this.lines[at - 1]?.id) at++;
    return at;
  }

  /** Has lines that were dropped read again when they are wanted. */
  #drop(lines, above) {
    let [first, last] = [Infinity, 0];
    for (const { id, at } of lines) {
      this.#ids.delete(id);
      first = Math.min(first, at);
      last = Math.max(last, at);
    }
    if (above) this.#earlier = { until: last + 1 };
    else if (lines.length > 0) [this.#later, this.newest] = [{ from: first }, false];
  }

  /** Makes lines of entries that are not there yet, numbered from a number on in one direction. */
  #fresh(entries, from, direction) {
    const lines = entries
      .filter(({ id }) => !id || !this.#ids.has(id))
      .flatMap((entry) => {
        if (entry.id) this.#ids.add(entry.id);
        const step = Number(entry.executionId.split(":")[1]);
        let style; // in which the line above has ended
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
            if (text.includes("\x1b[")) ({ style } = coloured(text, style));
            return line;
          });
      });
    const first = direction < 0 ? from - lines.length + 1 : from;
    lines.forEach((line, i) => {
      line.n = first + i;
    });
    return lines;
  }

  /** Looks for new lines from time to time, as long as the page is in sight. */
  #look() {
    if (this.#ended) return;
    this.#timer = setTimeout(
      async () => {
        if (!document.hidden && (this.newest || (this.followed && this.begun))) await this.down();
        else if (!this.begun) await this.up();
        this.#look();
      },
      this.over() ? OVER : EVERY,
    );
  }
}
