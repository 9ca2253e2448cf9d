// The filter bar of the run list: the query input, chips that edit it, and views saved in this
// browser.

import { topic } from "../api.js";
import { getTerm, splitTerms, toURLParams, toggleState, withTerm } from "../filter.js";
import { userName } from "../format.js";
import { useLive } from "../live.js";
import { machines } from "../machines.js";
import { pushQuery, route, updateQuery } from "../router.js";
import { html, useEffect, useRef, useState } from "../view.js";

const STATES = {
  failed: "Failed",
  retrying: "Retrying",
  queued: "Queued",
  running: "Running",
  waiting: "Waiting for you",
};
const TIMES = {
  "1h": "Last hour",
  today: "Today",
  yesterday: "Since yesterday",
  "7d": "Last 7 days",
  "30d": "Last 30 days",
};
const POLL_INTERVAL = 60_000;
const EDIT_PAUSE = 2000; // ms without typing, after which Back returns to the filter so far

/**
 * Shows the runs of another query, in a new history entry.
 * @param {string} query
 */
export function openFilter(query) {
  pushQuery(toURLParams(query, route.value.query.tz));
}

/**
 * runs are the listed runs, whose users and labels become the chips' options.
 * @param {Props<{ runs: API["RunSummary"][] }>} props
 */
export function FilterBar({ workspace, query, runs, workflows }) {
  const [input, setInput] = useState(query);
  const timer = useRef(0);
  // The query last written to the URL, which must not overwrite the untrimmed input.
  const lastWritten = useRef(null);
  const writtenAt = useRef(0);
  useEffect(() => {
    if (query !== lastWritten.current) setInput(query);
    lastWritten.current = null;
  }, [query]);
  // A pending timer would modify the next view's URL.
  useEffect(() => () => clearTimeout(timer.current), []);
  const onInput = (event) => {
    const text = event.target.value;
    setInput(text);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      lastWritten.current = text.trim();
      const isSameEdit = Date.now() - writtenAt.current < EDIT_PAUSE;
      writtenAt.current = Date.now();
      if (isSameEdit) updateQuery(toURLParams(text.trim(), route.value.query.tz));
      else openFilter(text.trim());
    }, 250);
  };
  const nodes = machines(useLive("/api/nodes", POLL_INTERVAL).value).all;
  const deploymentEntries = Object.entries(
    useLive(topic("workspaces", workspace, "deployments"), POLL_INTERVAL).value ?? {},
  );
  const targets = Object.values(workflows ?? {}).map((w) => w.target);
  const terms = splitTerms(query);
  return html`
    <div class="filter">
      <input
        id="filter"
        type="search"
        aria-label="Filter"
        placeholder="failed 4711 by:ann since:2d"
        spellcheck="false"
        autocomplete="off"
        value=${input}
        onInput=${onInput}
      />
      ${Object.entries(STATES).map(
        ([state, text]) => html`
          <button
            key=${state}
            class="chip"
            aria-pressed=${terms.includes(state)}
            onClick=${() => openFilter(toggleState(query, state))}
          >
            <i class=${`state ${state}`}></i>${text}
          </button>
        `,
      )}
      <${TermChip}
        query=${query}
        name="workflow"
        title="Workflow"
        values=${Object.values(workflows ?? {}).map((w) =>
          targets.filter((n) => n === w.target).length > 1 ? `${w.module}/${w.target}` : w.target,
        )}
      />
      <${TermChip} query=${query} name="by" title="User" values=${runs.map((r) => r.by)} label=${userName} />
      <${TermChip} query=${query} name="node" title="Node" values=${nodes.map((n) => n.name)} />
      <${TermChip}
        query=${query}
        name="version"
        title="Version"
        values=${deploymentEntries.flatMap(([name, d]) =>
          d.versions.slice(0, 20).map((v) => `${name}@${v.version}`),
        )}
      />
      <${TermChip}
        query=${query}
        name="label"
        title="Label"
        values=${runs.flatMap((r) => Object.entries(r.labels ?? {}).map((pair) => pair.join("=")))}
      />
      <${TermChip}
        query=${query}
        name="since"
        title="Time"
        values=${Object.keys(TIMES)}
        label=${(value) => TIMES[value] ?? value}
      />
      <${SavedViews} workspace=${workspace} query=${query} />
    </div>
  `;
}

/** A chip that sets or clears a term such as by:ann. Hidden if there are no options. */
function TermChip({ query, name, title, values, label = String }) {
  const current = getTerm(query, name);
  const options = [
    ...new Set([
      current,
      ...(name === "since"
        ? values
        : values.slice().sort((a, b) => String(a).localeCompare(b, undefined, { numeric: true }))),
    ]),
  ].filter(Boolean);
  if (options.length === 0) return null;
  return html`
    <select
      class=${current ? "chip is-active" : "chip"}
      aria-label=${title}
      value=${current}
      onChange=${(event) => openFilter(withTerm(query, name, event.target.value))}
    >
      <option value="">${current ? `${title}: any` : title}</option>
      ${options.map((value) => html`<option key=${value} value=${value}>${label(value)}</option>`)}
    </select>
  `;
}

/** Queries saved in localStorage. */
function SavedViews({ workspace, query }) {
  const key = `lines ${workspace}`;
  const [queries, setQueries] = useState(() => loadSaved(key));
  useEffect(() => setQueries(loadSaved(key)), [key]);
  const save = (changed) => {
    setQueries(changed);
    try {
      localStorage.setItem(key, JSON.stringify(changed));
    } catch {
      /* storage is unavailable, so saved views last only until the page is closed */
    }
  };
  return html`
    ${queries.map(
      (saved) => html`
        <button
          key=${saved}
          class="chip saved"
          aria-pressed=${saved === query}
          onClick=${() => openFilter(saved === query ? "" : saved)}
        >
          ${saved}
        </button>
      `,
    )}
    ${
      query &&
      html`
        <button
          class="plain"
          onClick=${() =>
            save(
              queries.includes(query)
                ? queries.filter((other) => other !== query)
                : [...queries, query],
            )}
        >
          ${queries.includes(query) ? "Remove saved view" : "Save this view"}
        </button>
      `
    }
  `;
}

function loadSaved(key) {
  try {
    return JSON.parse(localStorage.getItem(key) ?? "[]");
  } catch {
    return [];
  }
}
