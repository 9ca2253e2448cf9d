// Draws the lines of a log, only those in sight, and has people select whole lines, also more than are drawn.

import { Pool, put } from "../run/pool.js";
import { clock, visible } from "../format.js";
import { coloured, plain } from "./ansi.js";

const LEVELS = ["debug", "stdout", "info", "stderr", "warn", "error"];
const HEIGHT = 19;
const NEAR = 100 * HEIGHT; // so far from an end, the lines behind it are read

export class Rows {
  source = null;
  #frame = 0;
  #first = 0; // the number of the first line when it was drawn
  #follows = true;
  #selected = null; // { from, to }: numbers of lines, in the order in which they were chosen
  #ends = new AbortController();

  /**
   * told(state) hears { follows, selected } after each change of one; name(step) is what a step is called; address(line) is the link to a line; go(end) leads
   * to the first line or the newest one, which may not be there yet.
   */
  constructor(scroller, { told, name, address, go }) {
    Object.assign(this, { scroller, told, name, address, go });
    this.pool = new Pool(scroller.querySelector(".rows"), HEIGHT, make, (element, line) =>
      this.#fill(element, line),
    );
    const on = (target, type, handler) =>
      target.addEventListener(type, handler, { signal: this.#ends.signal });
    on(scroller, "scroll", () => this.#scrolled());
    on(scroller, "mousedown", (event) => this.#press(event));
    on(scroller, "keydown", (event) => this.#key(event));
    on(document, "copy", (event) => this.#copy(event));
    this.sizes = new ResizeObserver(() => this.soon());
    this.sizes.observe(scroller);
  }

  end() {
    this.#ends.abort();
    this.sizes.disconnect();
    cancelAnimationFrame(this.#frame);
  }

  /** Shows another source: its end, or the line of a time and an id. */
  show(source, line) {
    Object.assign(this, { source, line });
    this.#select(null);
    this.#first = 0;
    this.#follow(!line);
    this.soon();
  }

  /** Selects a line that is there. */
  point(id) {
    const line = this.source.lines.find((l) => l.id === id);
    if (line) this.#select({ from: line.n, to: line.n });
  }

  bottom() {
    this.#follow(true);
    this.soon();
  }

  #follow(follows) {
    if (this.source) this.source.followed = follows;
    if (this.#follows !== follows) this.#tell((this.#follows = follows));
  }

  #tell() {
    this.told({ follows: this.#follows, selected: this.chosen().length });
  }

  #scrolled() {
    const { scrollHeight, scrollTop, clientHeight } = this.scroller;
    this.#follow(
      (this.source.newest || this.#follows) && scrollHeight - scrollTop - clientHeight < HEIGHT,
    );
    if (scrollTop < NEAR && this.source.more && this.source.begun) this.source.up();
    if (scrollHeight - scrollTop - clientHeight < NEAR && !this.source.newest) this.source.down();
    this.soon();
  }

  /** Draws in the next frame, however often it is asked for. */
  soon() {
    this.#frame ||= requestAnimationFrame(() => {
      this.#frame = 0;
      if (this.source) this.#draw();
    });
  }

  #draw() {
    const { lines } = this.source;
    const { scroller, pool } = this;
    put(pool.box.style, "height", `${lines.length * HEIGHT}px`);
    const first = lines[0]?.n ?? 0;
    if (this.line) {
      const at = lines.findIndex(({ id }) => id === this.line.id);
      const found = at >= 0 ? at : lines.findIndex((line) => line.at >= this.line.at);
      if (found >= 0) {
        scroller.scrollTop = found * HEIGHT - scroller.clientHeight / 2;
        this.#select({ from: lines[found].n, to: lines[found].n });
        this.line = null;
      } else if (this.source.newest) {
        this.show(this.source, null);
      } // it is gone, and nothing came after it
    } else if (this.#follows) {
      scroller.scrollTop = scroller.scrollHeight;
    } else if (first !== this.#first) {
      scroller.scrollTop += (this.#first - first) * HEIGHT;
    } // what a person reads stays where it is
    this.#first = first;
    pool.show(scroller, lines, (line) => line.n);
  }

  #fill(element, line) {
    const [at, step, text] = element.children;
    const chosen = this.#has(line.n) ? " chosen" : "";
    put(element, "className", `line ${LEVELS[line.level] ?? ""}${chosen}`);
    put(step, "textContent", `${visible(this.name(line.step))} ${line.step}`);
    if (element.line === line) return;
    element.line = line;
    put(at, "textContent", clock(line.at));
    at.href = this.address(line);
    const parts =
      line.style || line.text.includes("\x1b[")
        ? coloured(line.text, line.style).parts
        : [{ text: line.text, name: "" }];
    text.replaceChildren(
      ...parts.map((part) => {
        if (!part.name) return visible(part.text);
        const span = document.createElement("i");
        span.className = part.name;
        span.textContent = visible(part.text);
        return span;
      }),
    );
  }

  #has(n) {
    if (!this.#selected) return false;
    const { from, to } = this.#selected;
    return n >= Math.min(from, to) && n <= Math.max(from, to);
  }

  #select(selected) {
    this.#selected = selected;
    this.#tell();
    this.soon();
  }

  /** The lines that are selected. */
  chosen() {
    if (!this.#selected) return [];
    const { lines } = this.source;
    const [from, to] = Object.values(this.#selected)
      .sort((a, b) => a - b)
      .map((n) => Math.max(0, n - lines[0].n));
    return lines.slice(from, to + 1);
  }

  /** A click selects a line, with Shift all up to it. A drag within a line selects text, one that leaves the line selects lines. */
  #press(event) {
    const n = event.target.closest?.(".line")?.line?.n;
    if (event.button !== 0 || n === undefined || event.target.closest("a")) return;
    if (event.shiftKey && this.#selected) {
      event.preventDefault();
      this.#select({ from: this.#selected.from, to: n });
      return;
    }
    const drag = new AbortController();
    let last = event;
    let dragged = false;
    const extend = () => {
      const box = this.scroller.getBoundingClientRect();
      const beyond = Math.min(0, last.clientY - box.top) + Math.max(0, last.clientY - box.bottom);
      if (beyond && dragged) this.scroller.scrollTop += beyond;
      const y =
        Math.min(box.bottom - 1, Math.max(box.top, last.clientY)) -
        this.pool.box.getBoundingClientRect().top;
      const { lines } = this.source;
      const to = lines[Math.min(lines.length - 1, Math.max(0, Math.floor(y / HEIGHT)))].n;
      if (to === n && !dragged) return;
      dragged = true;
      this.scroller.classList.add("dragged"); // the browser selects no text meanwhile
      getSelection().removeAllRanges();
      if (this.#selected?.from !== n || this.#selected.to !== to) this.#select({ from: n, to });
    };
    const timer = setInterval(extend, 50); // goes on while the mouse rests beyond an edge
    addEventListener(
      "mousemove",
      (moved) => {
        last = moved;
        extend();
      },
      { signal: drag.signal },
    );
    addEventListener(
      "mouseup",
      () => {
        clearInterval(timer);
        drag.abort();
        this.scroller.classList.remove("dragged");
        if (!dragged) this.#select(getSelection().toString() ? null : { from: n, to: n });
      },
      { signal: drag.signal },
    );
  }

  #key(event) {
    const { lines } = this.source;
    if (event.key === "Escape" && this.#selected) {
      this.#select(null);
    } else if (event.key === "a" && (event.ctrlKey || event.metaKey) && lines.length > 0) {
      this.#select({ from: lines[0].n, to: lines.at(-1).n });
    } else if ((event.key === "Home" && this.source.more) || event.key === "End") {
      this.go(event.key === "End");
    } else {
      return;
    }
    event.preventDefault();
  }

  #copy(event) {
    if (
      !this.#selected ||
      getSelection().toString() ||
      document.activeElement?.matches("input, textarea")
    ) {
      return;
    }
    event.clipboardData.setData(
      "text/plain",
      this.chosen()
        .map(({ text }) => visible(plain(text)))
        .join("\n"),
    );
    event.preventDefault();
  }
}

function make() {
  const element = document.createElement("div");
  element.append(
    document.createElement("a"),
    document.createElement("span"),
    document.createElement("code"),
  );
  return element;
}
