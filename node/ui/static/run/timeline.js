// The timeline: pooled rows over a single canvas, drawn at most once per frame.

import { now } from "../connection.js";
import { count, duration, escapeInvisible, timestamp } from "../format.js";
import { html, useEffect, useLayoutEffect, useRef } from "../view.js";
import { STATES, callCountText, stateCountsText } from "./calls.js";
import { chartArea, drawAxis, drawChart } from "./chart.js";
import { Pool, setIfChanged } from "./pool.js";
import { errorText } from "./value.js";

const ROW_HEIGHT = 28;

/**
 * The tree of steps. changed is a signal that counts model changes. select(item) is called when the
 * user selects a row. tabs are rendered above.
 */
export function Timeline({ model, changed, tabs, selected, select }) {
  const scroller = useRef(null);
  const view = useRef(null);
  // Layout effects run before the next key press, so a stale selection cannot overwrite a newer
  // one.
  useLayoutEffect(() => {
    view.current = new View(model, scroller.current);
    return () => view.current.dispose();
  }, [model]);
  useLayoutEffect(() => {
    Object.assign(view.current, { selected, select }).scheduleDraw();
  }, [selected, select]);
  useEffect(() => changed.subscribe(() => view.current.scheduleDraw()), [changed]);
  useEffect(
    () =>
      now.subscribe(() => {
        if (!model.root?.finished) view.current.scheduleDraw();
      }),
    [model],
  );
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="step-headings" aria-hidden="true">
        <p><span>Step</span><span>Duration</span></p>
        <div class="axis"></div>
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
  #listeners = new AbortController();

  constructor(model, scroller) {
    this.model = model;
    this.scroller = scroller;
    this.selected = null;
    this.select = (_item) => {};
    const part = (name) => scroller.closest(".timeline").querySelector(name);
    this.canvas = part("canvas");
    this.axis = part(".axis");
    this.pool = new Pool(
      scroller.querySelector(".rows"),
      ROW_HEIGHT,
      () => this.#createRow(),
      (element, row) => this.#fill(element, row),
    );
    const on = (target, name, handler) =>
      target.addEventListener(name, handler, {
        signal: this.#listeners.signal,
        passive: name === "scroll",
      });
    on(scroller, "scroll", () => this.scheduleDraw());
    on(scroller, "keydown", (event) => this.#onKeyDown(event));
    on(matchMedia("(prefers-color-scheme: dark)"), "change", () => this.scheduleDraw());
    this.resizeObserver = new ResizeObserver(() => this.scheduleDraw());
    this.resizeObserver.observe(scroller);
  }

  dispose() {
    this.#listeners.abort();
    this.resizeObserver.disconnect();
    cancelAnimationFrame(this.#frame);
  }

  /** Schedules a draw for the next frame. Repeated calls are coalesced. */
  scheduleDraw() {
    this.#frame ||= requestAnimationFrame(() => {
      this.#frame = 0;
      if (this.model.root) this.#draw();
    });
  }

  #draw() {
    const rows = this.model.rows();
    const endTime = this.model.end(now.peek());
    const gaps = this.model.skippedPeriods(endTime);
    const time = { from: this.model.from, to: endTime, now: endTime, gaps };
    const { first, last } = this.pool.show(this.scroller, rows, (row) => row.item.key);
    const area = chartArea(this.scroller);
    drawChart(this.canvas, area, time, rows, first, last, this.scroller.scrollTop);
    drawAxis(this.axis, area, time);
  }

  #createRow() {
    /** @type {HTMLElement & { row?: any }} */
    const element = document.createElement("div");
    element.className = "step";
    element.role = "treeitem";
    element.append(
      ...["toggle", "state", "name", "note", "duration"].map((name) => {
        const part = document.createElement(name === "state" ? "i" : "span");
        part.className = name;
        return part;
      }),
    );
    element.addEventListener("click", (event) => {
      const isToggle = event.target === element.querySelector(".toggle");
      // The user is selecting text.
      if (getSelection()?.toString() && !isToggle) return;
      const { row } = element;
      if (isToggle || row.item === this.selected || row.item.steps) {
        this.#setOpen(row, !row.open);
      }
      this.selectItem(row.item);
    });
    return element;
  }

  #fill(element, row) {
    const { item } = row;
    const [toggle, state, name, note, elapsed] = element.children;
    element.row = row;
    setIfChanged(element, "id", `step-${item.key}`);
    setIfChanged(element, "ariaSelected", String(item === this.selected));
    setIfChanged(element, "ariaLevel", String(row.depth + 1));
    setIfChanged(element, "ariaExpanded", row.open === undefined ? null : String(row.open));
    setIfChanged(element.style, "paddingLeft", `${12 + 14 * Math.min(row.depth, 12)}px`);
    setIfChanged(toggle, "textContent", row.open === undefined ? "" : row.open ? "▾" : "▸");
    setIfChanged(state, "className", `state ${item.state}`);
    setIfChanged(state, "title", item.state);
    setIfChanged(name, "textContent", escapeInvisible(item.name));
    const noteText = rowNote(item, this.model);
    setIfChanged(note, "textContent", noteText);
    setIfChanged(note, "title", noteText);
    setIfChanged(
      note,
      "className",
      `note ${item.counts?.failed || item.counts?.abandoned || this.model.stillFailedItems(item) ? "bad" : ""} ${noteText.startsWith("(") ? "arguments" : ""}`,
    );
    const ms = this.model.elapsed(item, now.peek());
    const slow = this.model.slowdownFactor(item, ms);
    setIfChanged(elapsed, "textContent", item.from ? duration(ms) : "");
    setIfChanged(elapsed, "className", slow ? "duration slow" : "duration");
    setIfChanged(elapsed, "title", slow && `${Math.round(slow)} times as long as usual`);
  }

  #setOpen(row, open) {
    this.model.setOpen(row, open);
    this.scheduleDraw();
  }

  selectItem(item) {
    this.selected = item;
    this.select(item);
    this.scroller.setAttribute("aria-activedescendant", `step-${item.key}`);
    const top = this.model.rows().findIndex((row) => row.item === item) * ROW_HEIGHT;
    const { scrollTop, clientHeight } = this.scroller;
    if (top < scrollTop) {
      this.scroller.scrollTop = top;
    } else if (top + ROW_HEIGHT > scrollTop + clientHeight) {
      this.scroller.scrollTop = top + ROW_HEIGHT - clientHeight;
    }
    this.scheduleDraw();
  }

  #onKeyDown(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const rows = this.model.rows();
    const index = rows.findIndex(({ item }) => item === this.selected);
    const row = rows[index] ?? rows[0];
    const to = {
      ArrowDown: index + 1,
      j: index + 1,
      ArrowUp: index - 1,
      k: index - 1,
      Home: 0,
      End: rows.length - 1,
      PageDown: index + 15,
      PageUp: index - 15,
    }[event.key];
    if (to !== undefined) {
      this.selectItem(rows[Math.min(rows.length - 1, Math.max(0, to))].item);
    } else if (event.key === "ArrowRight" && row.open === false) {
      this.#setOpen(row, true);
    } else if (event.key === "ArrowLeft" && row.open) {
      this.#setOpen(row, false);
    } else if (event.key === "ArrowLeft") {
      this.selectItem(
        (rows.slice(0, index).findLast((candidate) => candidate.depth < row.depth) ?? row).item,
      );
    } else if (event.key === "Enter" || event.key === " ") {
      this.#setOpen(row, !row.open);
    } else {
      return;
    }
    event.preventDefault();
  }
}

/** Returns the note displayed next to a row's name. */
function rowNote(item, model) {
  if (!item.steps) {
    if (item.last.silentSince) {
      return `node unreachable since ${timestamp(item.last.silentSince)}`;
    }
    const failedItems = model.stillFailedItems(item);
    return [
      item.argumentsText && `(${escapeInvisible(item.distinctArguments ?? item.argumentsText)})`,
      item.items && callCountText([item]),
      failedItems > 0 && `${count(failedItems, "item")} failed`,
      model.onlyFailures && escapeInvisible(failureText(item.last)),
      item.last.cached && "cached",
      item.last.inline && "inline",
      attemptText(item),
      item.state === "queued" && item.last.reason,
      !model.current.has(item) && "superseded",
    ]
      .filter(Boolean)
      .join(" · ");
  }
  const { steps, current, counts, retried } = item;
  const cached = current.reduce((n, step) => n + (step.last.cached ? 1 : 0), 0);
  return [
    callCountText(current),
    stateCountsText(
      counts,
      STATES.filter((state) => state !== "completed"),
    ),
    cached > 0 && `${cached.toLocaleString("en")} cached`,
    retried > 0 && `${retried} retried`,
    steps.length > current.length &&
      `${(steps.length - current.length).toLocaleString("en")} superseded`,
  ]
    .filter(Boolean)
    .join(" · ");
}

/**
 * Returns the first line of an attempt's error, or why it has no result.
 * @param {API["ShortAttempt"]} attempt
 */
const failureText = ({ error, reason = "" }) => (error ? errorText(error) : reason).split("\n")[0];

/** Describes the latest attempt of a step, or returns "" if it is an ordinary first attempt. */
function attemptText({ attempts, last, retried, resultProvided }) {
  if (resultProvided) return "result provided";
  if (retried && attempts.length === 1) return "retried"; // its first attempt ran in a batch
  return retried || last.by ? `attempt ${attempts.length}` : "";
}
