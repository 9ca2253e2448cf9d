// The timeline: rows of a pool with one canvas behind them, drawn at most once per frame.

import { now } from "../connection.js";
import { count, duration, visible } from "../format.js";
import { html, useEffect, useLayoutEffect, useRef } from "../view.js";
import { chart, span, ticks } from "./chart.js";
import { times } from "./model.js";
import { Pool, put } from "./pool.js";

const HEIGHT = 28;

/** The tree of steps. changed is a signal that counts changes of the model; select(item) is told what a person chooses; tabs are shown above. */
export function Timeline({ model, changed, tabs, selected, select }) {
  const scroller = useRef(null);
  const view = useRef(null);
  // Before the next key is pressed, or an earlier selection would replace that of a quick person.
  useLayoutEffect(() => {
    view.current = new View(model, scroller.current);
    return () => view.current.end();
  }, [model]);
  useLayoutEffect(() => {
    Object.assign(view.current, { selected, select }).soon();
  }, [selected, select]);
  useEffect(() => changed.subscribe(() => view.current.soon()), [changed]);
  useEffect(
    () =>
      now.subscribe(() => {
        if (!model.root?.over) view.current.soon();
      }),
    [model],
  );
  return html`
    <div class="timeline">
      <div class="strip">
        ${tabs}
        <span class="rows-count quiet"></span>
        <div class="axis" aria-hidden="true"></div>
      </div>
      <div class="stage">
        <div class="scroller" ref=${scroller} role="tree" aria-label="Steps" tabindex="0">
          <div class="rows"></div>
        </div>
        <canvas></canvas>
      </div>
    </div>
  `;
}

class View {
  #frame = 0;
  #ends = new AbortController();

  constructor(model, scroller) {
    Object.assign(this, { model, scroller, selected: null, select: () => {} });
    const part = (name) => scroller.closest(".timeline").querySelector(name);
    Object.assign(this, {
      canvas: part("canvas"),
      axis: part(".axis"),
      count: part(".rows-count"),
    });
    this.pool = new Pool(
      scroller.querySelector(".rows"),
      HEIGHT,
      () => this.#make(),
      (element, row) => this.#fill(element, row),
    );
    const on = (target, name, handler) =>
      target.addEventListener(name, handler, {
        signal: this.#ends.signal,
        passive: name === "scroll",
      });
    on(scroller, "scroll", () => this.soon());
    on(scroller, "keydown", (event) => this.#press(event));
    on(matchMedia("(prefers-color-scheme: dark)"), "change", () => this.soon());
    this.sizes = new ResizeObserver(() => this.soon());
    this.sizes.observe(scroller);
  }

  end() {
    this.#ends.abort();
    this.sizes.disconnect();
    cancelAnimationFrame(this.#frame);
  }

  /** Draws in the next frame, however often it is asked for. */
  soon() {
    this.#frame ||= requestAnimationFrame(() => {
      this.#frame = 0;
      if (this.model.root) this.#draw();
    });
  }

  #draw() {
    const rows = this.model.rows();
    const end = this.model.end(now.peek());
    const time = { from: this.model.from, to: end, now: end };
    const { first, last } = this.pool.show(this.scroller, rows, (row) => row.item.key);
    const area = span(this.scroller);
    chart(this.canvas, area, time, rows, first, last, this.scroller.scrollTop);
    ticks(this.axis, area, time);
    put(
      this.count,
      "textContent",
      rows.length === 1 ? "1 row" : `${rows.length.toLocaleString("en")} rows`,
    );
  }

  #make() {
    const element = document.createElement("div");
    element.className = "step";
    element.role = "treeitem";
    element.append(
      ...["twist", "state", "name", "note", "took"].map((name) => {
        const part = document.createElement(name === "state" ? "i" : "span");
        part.className = name;
        return part;
      }),
    );
    element.addEventListener("click", (event) => {
      if (getSelection().toString() && !event.target.matches(".twist")) return; // a text is being selected
      const { row } = element;
      if (event.target.matches(".twist") || row.item === this.selected || row.item.steps) {
        this.#fold(row, !row.open);
      }
      this.choose(row.item);
    });
    return element;
  }

  #fill(element, row) {
    const { item } = row;
    const [twist, state, name, note, took] = element.children;
    element.row = row;
    put(element, "id", `step-${item.key}`);
    put(element, "ariaSelected", String(item === this.selected));
    put(element, "ariaLevel", String(row.depth + 1));
    put(element, "ariaExpanded", row.open === undefined ? null : String(row.open));
    put(element.style, "paddingLeft", `${12 + 14 * Math.min(row.depth, 12)}px`);
    put(twist, "textContent", row.open === undefined ? "" : row.open ? "▾" : "▸");
    put(state, "className", `state ${item.state}`);
    put(state, "title", item.state);
    put(name, "textContent", visible(item.name));
    put(note, "textContent", remark(item));
    put(
      note,
      "className",
      `note ${item.counts?.failed || item.counts?.abandoned || item.failedItems ? "bad" : ""}`,
    );
    const ms = this.model.took(item, now.peek());
    const slow = this.model.slowness(item, ms);
    put(took, "textContent", item.from ? duration(ms) : "");
    put(took, "className", slow ? "took slow" : "took");
    put(took, "title", slow && `${Math.round(slow)} times as long as usual`);
  }

  #fold(row, open) {
    this.model.fold(row, open);
    this.soon();
  }

  choose(item) {
    this.selected = item;
    this.select(item);
    this.scroller.setAttribute("aria-activedescendant", `step-${item.key}`);
    const top = this.model.rows().findIndex((row) => row.item === item) * HEIGHT;
    const { scrollTop, clientHeight } = this.scroller;
    if (top < scrollTop) {
      this.scroller.scrollTop = top;
    } else if (top + HEIGHT > scrollTop + clientHeight) {
      this.scroller.scrollTop = top + HEIGHT - clientHeight;
    }
    this.soon();
  }

  #press(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const rows = this.model.rows();
    const at = rows.findIndex(({ item }) => item === this.selected);
    const row = rows[at] ?? rows[0];
    const to = {
      ArrowDown: at + 1,
      j: at + 1,
      ArrowUp: at - 1,
      k: at - 1,
      Home: 0,
      End: rows.length - 1,
      PageDown: at + 15,
      PageUp: at - 15,
    }[event.key];
    if (to !== undefined) {
      this.choose(rows[Math.min(rows.length - 1, Math.max(0, to))].item);
    } else if (event.key === "ArrowRight" && row.open === false) {
      this.#fold(row, true);
    } else if (event.key === "ArrowLeft" && row.open) {
      this.#fold(row, false);
    } else if (event.key === "ArrowLeft") {
      this.choose((rows.slice(0, at).findLast((above) => above.depth < row.depth) ?? row).item);
    } else if (event.key === "Enter" || event.key === " ") {
      this.#fold(row, !row.open);
    } else {
      return;
    }
    event.preventDefault();
  }
}

/** What is said beside a name. */
function remark(item) {
  const inBatches = item.failedItems > 0 && `${count(item.failedItems, "item")} failed`;
  if (!item.steps) {
    if (item.last.silentSince) {
      return `out of contact since ${new Date(item.last.silentSince).toLocaleTimeString([], { hour12: false })}`;
    }
    if (item.state === "queued" && item.last.reason) return item.last.reason;
    return [
      item.given && visible(item.differs ?? item.given),
      item.items && times([item]),
      inBatches,
      (item.retried || item.last.by) && `attempt ${item.attempts.length}`,
    ]
      .filter(Boolean)
      .join(" · ");
  }
  const { counts, retried } = item;
  const parts = ["waiting", "failed", "abandoned", "cancelled", "running", "queued"]
    .filter((s) => counts[s])
    .map((s) => `${counts[s]} ${s}`);
  return [times(item.steps), inBatches, ...parts, retried > 0 && `${retried} retried`]
    .filter(Boolean)
    .join(" · ");
}
