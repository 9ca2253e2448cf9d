// What a run prints and logs, as it arrives: of the selected step, or of all. It stands below the steps, or on a page of its own.

import { href } from "../router.js";
import { clock, count } from "../format.js";
import { html, useEffect, useRef, useState } from "../view.js";
import { Rows } from "./rows.js";
import { Source } from "./source.js";

const TYPING = 250; // ms in which a person types the next letter

/**
 * model names the steps, item is the selected one. wanted is what is shown, { q, level, steps, line }, and want({ ... }) changes it; without them the log
 * keeps that itself.
 */
export function Log({ run, model, item, wanted, want }) {
  const [own, setOwn] = useState({});
  const {
    q = "",
    level = "0",
    line = "",
    every = false,
    steps = item && item !== model.root && !every ? String(item.key) : "",
  } = wanted ?? own;
  const change = want ?? ((changes) => setOwn((before) => ({ ...before, ...changes })));
  const scroller = useRef(null);
  const rows = useRef(null);
  const ends = useRef([]); // what leads to the first line, and to the newest one
  const shown = useRef({}); // { source, key } of what is shown
  const [{ follows, selected }, setState] = useState({ follows: true, selected: 0 });
  const [, setVersion] = useState(0);
  useEffect(() => {
    rows.current = new Rows(scroller.current, {
      told: setState,
      name: (step) => model.steps.get(step)?.name ?? "",
      address: ({ at, id }) => href("log", [run], { line: `${at}-${id}` }),
      go: (end) => ends.current[end ? 1 : 0](),
    });
    return () => {
      rows.current.end();
      shown.current.source?.end();
      shown.current = {};
    };
  }, [run, model]);
  useEffect(() => {
    const key = JSON.stringify([run, steps, level, q]);
    const [at, id = ""] = line.split("-");
    const { source: before, key: keyBefore } = shown.current;
    if (
      before &&
      key === keyBefore &&
      (line ? id && before.lines.some((l) => l.id === id) : before.newest)
    ) {
      if (line) rows.current.point(id); // it is there already
      return undefined;
    }
    const begin = () => {
      before?.end();
      const source = new Source(
        run,
        { steps, level: Number(level), text: q },
        line ? Number(at) || 0 : null,
        {
          over: () => model.root?.over,
          changed: () => {
            rows.current.soon();
            setVersion((n) => n + 1);
          },
        },
      );
      shown.current = { source, key };
      rows.current.show(source, line ? { at: Number(at) || 0, id } : null);
    };
    if (!before) {
      begin();
      return undefined;
    }
    const timer = setTimeout(begin, TYPING);
    return () => clearTimeout(timer);
  }, [run, model, steps, level, q, line]);
  useEffect(() => {
    const press = (event) => {
      if (
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest("input, textarea, select")
      ) {
        return;
      }
      const target = { l: scroller.current, "/": document.getElementById("log-filter") }[event.key];
      if (!target) return;
      event.preventDefault();
      target.focus();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
  const { source } = shown.current;
  const newest = () => {
    if (line) change({ line: "" });
    rows.current.bottom();
  };
  const first = () => {
    location.hash = href("log", [run], { steps, q, level: level === "0" ? "" : level, line: "0" });
  };
  ends.current = [first, newest];
  return html`
    <section class=${`log-pane ${want ? "whole" : ""}`} aria-label="Output">
      <div class="strip">
        <b>Output</b>
        ${
          !want &&
          item &&
          item !== model.root &&
          html`
            <button class="chip" aria-pressed=${!every} onClick=${() => change({ every: false })}>
              ${item.name}
            </button>
            <button class="chip" aria-pressed=${every} onClick=${() => change({ every: true })}>
              All steps
            </button>
          `
        }
        ${
          want &&
          steps &&
          html`
            <button
              class="chip"
              aria-pressed="true"
              title="Show all steps"
              onClick=${() => change({ steps: "" })}
            >
              ${titleOf(model, steps)} ×
            </button>
          `
        }
        ${
          selected > 1 &&
          html`
            <span class="quiet" role="status">
              ${count(selected, "line")}${" "}
              selected${
                source?.more &&
                selected === source.lines.length &&
                ": all that are loaded, not the earlier ones"
              }
            </span>
            <button onClick=${() => document.execCommand("copy")}>Copy</button>
          `
        }
        <span class="right">
          <select
            aria-label="Level"
            value=${level}
            onChange=${(e) => change({ level: e.target.value })}
          >
            <option value="0">All levels</option>
            <option value="2">Logged</option>
            <option value="3">Warnings, stderr</option>
            <option value="5">Errors</option>
          </select>
          <input
            id="log-filter"
            type="search"
            placeholder="Search"
            aria-label="Search the output"
            value=${q}
            onInput=${(e) => change({ q: e.target.value })}
          />
          <button
            aria-pressed=${follows}
            onClick=${newest}
            title="Keeps the newest line in view, until you scroll up"
          >
            ${follows ? "Following" : "Follow"}
          </button>
          <a
            class="button"
            download
            href=${`logs/text?${source?.selects ?? ""}`}
            title="All lines of this selection as a text file"
          >
            Download
          </a>
          ${
            !want &&
            html`
              <a
                class="button"
                href=${href("log", [run], { steps, q, level: level === "0" ? "" : level })}
                title="Shows the output on a page of its own"
              >
                Enlarge
              </a>
            `
          }
        </span>
      </div>
      <div class="log-lines" ref=${scroller} role="log" tabindex="0">
        <p class="quiet earlier" hidden=${!source?.more || source.lines.length === 0}>
          ${
            source?.reached
              ? `Searching. Nothing more since ${clock(source.reached)}…`
              : "Earlier lines"
          }
        </p>
        <div class="rows"></div>
        <p
          class=${source?.problem ? "problem" : "quiet"}
          hidden=${source?.lines.length > 0 && !source.problem}
        >
          ${source && silence(source, Boolean(q || steps || level !== "0"), model.root?.over)}
        </p>
      </div>
    </section>
  `;
}

/** What is said where no lines are. */
function silence(source, filtered, over) {
  if (source.problem) return source.problem;
  if (source.more && source.reached) {
    return `Searching. Nothing of this was printed since ${clock(source.reached)}…`;
  }
  if (source.more || !source.begun) return source.query.grep ? "Searching…" : "Loading…";
  if (source.silent) {
    return `Nothing was found, but ${count(source.silent, "node does", "nodes do")} not answer, and may have lines.`;
  }
  return `Nothing ${filtered ? "of this " : ""}was printed${over ? "" : " yet"}.`;
}

/** The name of a step by its number, or of equal ones by NUMBER/MODULE/TARGET. */
function titleOf(model, steps) {
  const [number, , ...target] = steps.split("/");
  return target.join("/") || `${model.steps.get(Number(number))?.name ?? "step"} ${number}`;
}
