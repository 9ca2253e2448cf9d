// The live output of a run, for the selected step or all steps. It is shown below the steps or on
// its own page.

import { count, timestamp } from "../format.js";
import { href } from "../router.js";
import { html, useEffect, useRef, useState } from "../view.js";
import { Rows } from "./rows.js";
import { Source } from "./source.js";
import { stepsLabel } from "./steps-label.js";

const DEBOUNCE = 250; // ms to wait for the next keystroke

/**
 * model provides the step names, and item is the selected step. view is { q, level, steps, line },
 * and onViewChange({ ... }) updates it. Without these two props, the component keeps that state
 * itself.
 */
export function Log({ run, model, item, view, onViewChange }) {
  const [localView, setLocalView] = useState({});
  const {
    q = "",
    level = "0",
    line = "",
    allSteps = false,
    steps = item && item !== model.root && !allSteps ? String(item.key) : "",
  } = view ?? localView;
  const updateView = onViewChange ?? ((changes) => setLocalView((old) => ({ ...old, ...changes })));
  const scroller = useRef(null);
  const rows = useRef(null);
  const jumpHandlers = useRef([]); // functions that jump to the first and the newest line
  const active = useRef({}); // { source, key } currently displayed
  const [{ following, selected }, setState] = useState({ following: true, selected: 0 });
  const [, setVersion] = useState(0);
  useEffect(() => {
    rows.current = new Rows(scroller.current, {
      onStateChange: setState,
      name: (step) => model.steps.get(step)?.name ?? "",
      lineURL: ({ at, id }) => href("log", [run], { line: `${at}-${id}` }),
      jump: (toEnd) => jumpHandlers.current[toEnd ? 1 : 0](),
    });
    return () => {
      rows.current.dispose();
      active.current.source?.dispose();
      active.current = {};
    };
  }, [run, model]);
  useEffect(() => {
    const key = JSON.stringify([run, steps, level, q]);
    const [at, id = ""] = line.split("-");
    const { source: previous, key: previousKey } = active.current;
    if (
      previous &&
      key === previousKey &&
      (line ? id && previous.lines.some((l) => l.id === id) : previous.atNewest)
    ) {
      if (line) rows.current.selectLine(id); // the line is already loaded
      return undefined;
    }
    const load = () => {
      previous?.dispose();
      const source = new Source(
        run,
        { steps, level: Number(level), text: q },
        line ? Number(at) || 0 : null,
        {
          finished: () => model.root?.finished,
          onChange: () => {
            rows.current.scheduleDraw();
            setVersion((n) => n + 1);
          },
        },
      );
      active.current = { source, key };
      rows.current.show(source, line ? { at: Number(at) || 0, id } : null);
    };
    if (!previous) {
      load();
      return undefined;
    }
    const timer = setTimeout(load, DEBOUNCE);
    return () => clearTimeout(timer);
  }, [run, model, steps, level, q, line]);
  useEffect(() => {
    const onKeyDown = (event) => {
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
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);
  const { source } = active.current;
  const jumpToNewest = () => {
    if (line) updateView({ line: "" });
    rows.current.scrollToBottom();
  };
  const jumpToFirst = () => {
    location.hash = href("log", [run], { steps, q, level: level === "0" ? "" : level, line: "0" });
  };
  jumpHandlers.current = [jumpToFirst, jumpToNewest];
  return html`
    <section class=${`log-pane ${onViewChange ? "full-page" : ""}`} aria-label="Output">
      <div class="strip">
        <b>Output</b>
        ${
          !onViewChange &&
          item &&
          item !== model.root &&
          html`
            <button
              class="chip"
              aria-pressed=${!allSteps}
              onClick=${() => updateView({ allSteps: false })}
            >
              ${item.name}
            </button>
            <button
              class="chip"
              aria-pressed=${allSteps}
              onClick=${() => updateView({ allSteps: true })}
            >
              All steps
            </button>
          `
        }
        ${
          onViewChange &&
          steps &&
          html`
            <button
              class="chip"
              aria-pressed="true"
              title="Show all steps"
              onClick=${() => updateView({ steps: "" })}
            >
              ${stepsLabel(model, steps)} ×
            </button>
          `
        }
        ${
          selected > 1 &&
          html`
            <span class="muted" role="status">
              ${count(selected, "line")}${" "}
              selected${
                source?.hasEarlier &&
                selected === source.lines.length &&
                " (loaded lines only, not earlier ones)"
              }
            </span>
            <button onClick=${() => document.execCommand("copy")}>Copy</button>
          `
        }
        <span class="right">
          <select
            aria-label="Level"
            value=${level}
            onChange=${(e) => updateView({ level: e.target.value })}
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
            onInput=${(e) => updateView({ q: e.target.value })}
          />
          <button
            aria-pressed=${following}
            onClick=${jumpToNewest}
            title="Keep the newest line in view until you scroll up"
          >
            ${following ? "Following" : "Follow"}
          </button>
          <a
            class="button"
            download
            href=${`logs/text?${source?.filterParams ?? ""}`}
            title="Download all matching lines as a text file"
          >
            Download
          </a>
          ${
            !onViewChange &&
            html`
              <a
                class="button"
                href=${href("log", [run], { steps, q, level: level === "0" ? "" : level })}
                title="Open the output on its own page"
              >
                Enlarge
              </a>
            `
          }
        </span>
      </div>
      <div class="log-lines" ref=${scroller} role="log" tabindex="0">
        <p class="muted earlier" hidden=${!source?.hasEarlier || source.lines.length === 0}>
          ${
            source?.reached
              ? `Searching. No more matches since ${timestamp(source.reached)}…`
              : "Earlier lines"
          }
        </p>
        <div class="rows"></div>
        <p
          class=${source?.problem ? "problem" : "muted"}
          hidden=${source?.lines.length > 0 && !source.problem}
        >
          ${
            source &&
            emptyMessage(source, Boolean(q || steps || level !== "0"), model.root?.finished)
          }
        </p>
      </div>
    </section>
  `;
}

/** Returns the message to show when there are no lines. */
function emptyMessage(source, filtered, finished) {
  if (source.problem) return source.problem;
  if (source.hasEarlier && source.reached) {
    return `Searching. No matches since ${timestamp(source.reached)}…`;
  }
  if (source.hasEarlier || !source.loaded) return source.query.grep ? "Searching…" : "Loading…";
  if (source.unreachable) {
    return `No output found, but ${count(source.unreachable, "node is", "nodes are")} not responding and may have output.`;
  }
  return `No ${filtered ? "matching " : ""}output${finished ? "" : " yet"}.`;
}
