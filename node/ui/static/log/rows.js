// A virtualized list of log lines. It implements line selection itself, so that a selection can
// extend beyond the rendered lines.

import { escapeInvisible, timestamp } from "../format.js";
import { Pool, setIfChanged } from "../run/pool.js";
import { parseColors, stripColors } from "./ansi.js";

const LEVELS = ["debug", "stdout", "info", "stderr", "warn", "error"];
const PREFETCH_DISTANCE = 2000; // load more lines within this many pixels of either end

export class Rows {
  /** @type {import("./source.js").Source} */
  source;
  #frame = 0;
  #first = 0; // number of the first line at the last draw
  #following = true;
  #followedTop = 0; // scrollTop after the last automatic scroll to the bottom
  /** @type {{ from: number, to: number } | null} */
  #selected = null; // line numbers, in selection order
  #listeners = new AbortController();

  /**
   * onStateChange receives { following, selected } when either changes. name(step) returns a step's
   * name, and lineURL(line) a line's permalink. jump(toEnd) goes to the first or newest line, which
   * may not be loaded yet.
   */
  constructor(scroller, { onStateChange, name, lineURL, jump }) {
    this.scroller = scroller;
    this.onStateChange = onStateChange;
    this.name = name;
    this.lineURL = lineURL;
    this.jump = jump;
    this.pool = new Pool(
      scroller.querySelector(".rows"),
      rowHeight(scroller),
      createRow,
      (element, line) => this.#fill(element, line),
    );
    const on = (target, type, handler) =>
      target.addEventListener(type, handler, { signal: this.#listeners.signal });
    on(scroller, "scroll", () => this.#onScroll());
    on(scroller, "mousedown", (event) => this.#onMouseDown(event));
    on(scroller, "keydown", (event) => this.#onKeyDown(event));
    on(document, "copy", (event) => this.#onCopy(event));
    this.resizeObserver = new ResizeObserver(() => this.scheduleDraw());
    this.resizeObserver.observe(scroller);
  }

  dispose() {
    this.#listeners.abort();
    this.resizeObserver.disconnect();
    cancelAnimationFrame(this.#frame);
  }

  /** Switches to another source and scrolls to its end, or to the line { at, id }. */
  show(source, line) {
    this.source = source;
    this.line = line;
    this.#select(null);
    this.#first = 0;
    this.#setFollowing(!line);
    this.scheduleDraw();
  }

  /** Selects a loaded line. */
  selectLine(id) {
    const line = this.source.lines.find((l) => l.id === id);
    if (line) this.#select({ from: line.n, to: line.n });
  }

  scrollToBottom() {
    this.#setFollowing(true);
    this.scheduleDraw();
  }

  #setFollowing(following) {
    if (this.source) this.source.following = following;
    if (this.#following !== following) {
      this.#following = following;
      this.#notify();
    }
  }

  #notify() {
    this.onStateChange({ following: this.#following, selected: this.selectedLines().length });
  }

  #onScroll() {
    const { scrollHeight, scrollTop, clientHeight } = this.scroller;
    const atBottom = scrollHeight - scrollTop - clientHeight < this.pool.height;
    // The event for an automatic scroll arrives a frame later, when the pane may have shrunk.
    const unmoved = scrollTop === this.#followedTop;
    this.#setFollowing(this.#following ? atBottom || unmoved : atBottom && this.source.atNewest);
    if (scrollTop < PREFETCH_DISTANCE && this.source.hasEarlier && this.source.loaded) {
      this.source.loadEarlier();
    }
    if (scrollHeight - scrollTop - clientHeight < PREFETCH_DISTANCE && !this.source.atNewest) {
      this.source.loadLater();
    }
    this.scheduleDraw();
  }

  /** Schedules a draw for the next frame. Repeated calls are coalesced. */
  scheduleDraw() {
    this.#frame ||= requestAnimationFrame(() => {
      this.#frame = 0;
      if (this.source) this.#draw();
    });
  }

  #draw() {
    const { lines } = this.source;
    const { scroller, pool } = this;
    pool.height = rowHeight(scroller);
    setIfChanged(pool.container.style, "height", `${lines.length * pool.height}px`);
    const first = lines[0]?.n ?? 0;
    if (this.line) {
      const match = lines.findIndex(({ id }) => id === this.line.id);
      const found = match >= 0 ? match : lines.findIndex((line) => line.at >= this.line.at);
      if (found >= 0) {
        scroller.scrollTop = found * pool.height - scroller.clientHeight / 2;
        this.#select({ from: lines[found].n, to: lines[found].n });
        this.line = null;
      } else if (this.source.atNewest) {
        this.show(this.source, null); // the line was not found, and there are no later lines
      }
    } else if (this.#following) {
      scroller.scrollTop = scroller.scrollHeight;
      this.#followedTop = scroller.scrollTop;
    } else if (first !== this.#first) {
      scroller.scrollTop += (this.#first - first) * pool.height; // keep the visible lines in place
    }
    this.#first = first;
    pool.show(scroller, lines, (line) => line.n);
  }

  #fill(element, line) {
    const [timeLink, step, text] = element.children;
    const selectedClass = this.#isSelected(line.n) ? " is-selected" : "";
    setIfChanged(element, "className", `line ${LEVELS[line.level] ?? ""}${selectedClass}`);
    setIfChanged(
      step,
      "textContent",
      `${escapeInvisible(this.name(line.step))} · step ${line.step}`,
    );
    if (element.line === line) return;
    element.line = line;
    setIfChanged(timeLink, "textContent", timestamp(line.at));
    timeLink.href = this.lineURL(line);
    const parts =
      line.style || line.text.includes("\x1b[")
        ? parseColors(line.text, line.style).parts
        : [{ text: line.text, className: "" }];
    text.replaceChildren(
      ...parts.map((part) => {
        if (!part.className) return escapeInvisible(part.text);
        const span = document.createElement("i");
        span.className = part.className;
        span.textContent = escapeInvisible(part.text);
        return span;
      }),
    );
  }

  #isSelected(n) {
    if (!this.#selected) return false;
    const { from, to } = this.#selected;
    return n >= Math.min(from, to) && n <= Math.max(from, to);
  }

  #select(selected) {
    this.#selected = selected;
    this.#notify();
    this.scheduleDraw();
  }

  /** Returns the selected lines. */
  selectedLines() {
    if (!this.#selected) return [];
    const { lines } = this.source;
    const [from, to] = Object.values(this.#selected)
      .sort((a, b) => a - b)
      .map((n) => Math.max(0, n - lines[0].n));
    return lines.slice(from, to + 1);
  }

  /**
   * A click selects a line, and Shift-click extends the selection. Dragging within a line selects
   * text; dragging beyond it selects lines.
   */
  #onMouseDown(event) {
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
      const rect = this.scroller.getBoundingClientRect();
      const overshoot =
        Math.min(0, last.clientY - rect.top) + Math.max(0, last.clientY - rect.bottom);
      if (overshoot && dragged) this.scroller.scrollTop += overshoot;
      const y =
        Math.min(rect.bottom - 1, Math.max(rect.top, last.clientY)) -
        this.pool.container.getBoundingClientRect().top;
      const { lines } = this.source;
      const to = lines[Math.min(lines.length - 1, Math.max(0, Math.floor(y / this.pool.height)))].n;
      if (to === n && !dragged) return;
      dragged = true;
      // Disables native text selection during the drag.
      this.scroller.classList.add("dragged");
      getSelection()?.removeAllRanges();
      if (this.#selected?.from !== n || this.#selected?.to !== to) this.#select({ from: n, to });
    };
    // Keeps scrolling while the mouse is held beyond an edge.
    const timer = setInterval(extend, 50);
    addEventListener(
      "mousemove",
      (moveEvent) => {
        last = moveEvent;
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
        if (!dragged) this.#select(getSelection()?.toString() ? null : { from: n, to: n });
      },
      { signal: drag.signal },
    );
  }

  #onKeyDown(event) {
    const { lines } = this.source;
    if (event.key === "Escape" && this.#selected) {
      this.#select(null);
    } else if (event.key === "a" && (event.ctrlKey || event.metaKey) && lines.length > 0) {
      this.#select({ from: lines[0].n, to: lines.at(-1).n });
    } else if ((event.key === "Home" && this.source.hasEarlier) || event.key === "End") {
      this.jump(event.key === "End");
    } else {
      return;
    }
    event.preventDefault();
  }

  #onCopy(event) {
    if (
      !this.#selected ||
      getSelection()?.toString() ||
      document.activeElement?.matches("input, textarea")
    ) {
      return;
    }
    event.clipboardData.setData(
      "text/plain",
      this.selectedLines()
        .map(({ text }) => escapeInvisible(stripColors(text)))
        .join("\n"),
    );
    event.preventDefault();
  }
}

/** Returns the height of a line in pixels, which depends on the width of the page. */
function rowHeight(scroller) {
  return parseFloat(getComputedStyle(scroller).getPropertyValue("--row-height"));
}

function createRow() {
  const element = document.createElement("div");
  element.append(
    document.createElement("a"),
    document.createElement("span"),
    document.createElement("code"),
  );
  return element;
}
