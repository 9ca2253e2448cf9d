// The run list: a histogram, a filter bar and selectable rows.

import { topic, withQuery } from "../api.js";
import { now } from "../connection.js";
import { parseFilter, toParams } from "../filter.js";
import { count } from "../format.js";
import { useLive } from "../live.js";
import { LogSearch } from "../log/search.js";
import { PageHeader } from "../page-header.js";
import { href, updateQuery } from "../router.js";
import { html, useEffect, useMemo, useRef, useState } from "../view.js";
import { BulkActions } from "./bulk-actions.js";
import { FilterBar } from "./filter-bar.js";
import { Histogram, histogramRange } from "./histogram.js";
import { MatchingRuns } from "./matching-runs.js";
import { RunHeadings, RunRow } from "./run-row.js";
import { Welcome } from "./welcome.js";

const PAGE_SIZE = 100;
const MAX_RUNS = 500;

/** Parses the filter, and reparses it every minute because `since:2d` is relative. */
function useFilter(filterText, zone) {
  const minute = Math.floor(now.value / 60_000);
  return useMemo(() => {
    try {
      return { filter: parseFilter(filterText, (minute + 1) * 60_000, zone) };
    } catch (error) {
      return { filterError: error.message };
    }
  }, [filterText, minute, zone]);
}

export function Runs({ workspace, query }) {
  const filterText = query.q ?? "";
  const { filter, filterError } = useFilter(filterText, query.tz);
  const limit = query.all ? MAX_RUNS : PAGE_SIZE;
  const [ticked, setSelected] = useState(new Map());
  useEffect(() => setSelected(new Map()), [filterText]);
  const params = { workspaceId: workspace, ...(filter && toParams(filter)) };
  // To count the results of a search, the node reads every run. The rows do not wait for that.
  const isSearch = "search" in params;
  const path = withQuery("/api/runs", { ...params, limit, ...(!isSearch && { count: 1 }) });
  const { value, problem, refresh } = useLive(filter ? path : "", 2000);
  const countPath = withQuery("/api/runs", { ...params, limit: 1, count: 1 });
  const counted = useLive(isSearch && value?.cursor ? countPath : "", 10_000).value;
  const total = value?.cursor ? (value.total ?? counted?.total) : value?.runs.length;
  const workflows = useLive(topic("workspaces", workspace, "workflows"), 20_000).value;
  const histogramPath = withQuery("/api/runs", {
    workspaceId: workspace,
    limit: 1,
    ...histogramRange(filter?.since, now.value),
    ...(filter?.workflow && { workflow: filter.workflow }),
  });
  // Counting is slower than listing.
  const lastHours = useRef(null);
  const hours = (lastHours.current =
    useLive(histogramPath, 10_000).value?.hours ?? lastHours.current);
  const last = useRef(null);
  if (value) last.current = value; // keep the old rows until the new ones load
  const doc = last.current;
  // An action never applies to a run that has left the list.
  const selected = new Map(doc?.runs.filter((r) => ticked.has(r.runId)).map((r) => [r.runId, r]));
  const onSelect = (runs, checked) =>
    setSelected(
      (old) =>
        new Map([
          ...[...old].filter(([id]) => !runs.some((r) => r.runId === id)),
          ...(checked ? runs.map((r) => [r.runId, r]) : []),
        ]),
    );
  const row = (run) => html`
    <${RunRow}
      key=${run.runId}
      run=${run}
      median=${workflows?.[`${run.module}/${run.target}`]?.medianMs}
      selected=${selected.has(run.runId)}
      onSelect=${onSelect}
    />
  `;
  useShortcuts();
  const onboarding = useRef(false); // keep the welcome steps until the user navigates away
  if (value && workflows && !filterText && value.runs.length === 0) onboarding.current = true;
  if (onboarding.current && !filterText) {
    return html`
      <div class="page"><${PageHeader} /><${Welcome} workspace=${workspace} /></div>
    `;
  }
  const showing = `Showing the newest ${doc?.runs.length} ${total ? `of ${count(total, "run")}` : "runs"}.`;
  const hasWords = Boolean(filter?.words.length);
  const isOtherZone = query.tz && query.tz !== Intl.DateTimeFormat().resolvedOptions().timeZone;
  const allSelected = doc && doc.runs.length > 0 && doc.runs.every((r) => selected.has(r.runId));
  return html`
    <div class="page runs">
      <${PageHeader}><a class="button" href=${href("workflows")}>Run a workflow</a><//>
      ${hours && html`<${Histogram} hours=${hours} query=${filterText} filter=${filter} />`}
      <${FilterBar}
        workspace=${workspace}
        query=${filterText}
        runs=${doc?.runs ?? []}
        workflows=${workflows}
      />
      ${isOtherZone && html`<p class="muted">The times in this filter are those of ${query.tz}.</p>`}
      ${
        (filterError || problem) &&
        html`<p class="problem" role="alert">${filterError ?? problem}</p>`
      }
      ${
        filter &&
        doc?.runs.length > 0 &&
        html`
          <${MatchingRuns}
            workspace=${workspace}
            query=${filterText}
            filter=${filter}
            total=${total}
            hasActions=${filter.statuses.length > 0 || filter.failure !== "" || selected.size > 0}
          />
        `
      }
      ${
        doc?.runs.length > 0 &&
        html`
          <${RunHeadings}>
            <input
              type="checkbox"
              aria-label="Select all"
              title="Select all"
              checked=${allSelected}
              indeterminate=${selected.size > 0 && !allSelected}
              onChange=${() =>
                setSelected(new Map(allSelected ? [] : doc.runs.map((r) => [r.runId, r])))}
            />
          <//>
        `
      }
      ${
        selected.size > 0 &&
        html`
          <${BulkActions}
            workspace=${workspace}
            runs=${[...selected.values()]}
            done=${() => {
              setSelected(new Map());
              refresh();
            }}
          />
        `
      }
      <div class=${value ? "rows" : "rows stale"} role="list">
        ${doc?.runs.map(row)}
      </div>
      ${
        value?.runs.length === 0 &&
        filterText &&
        html`
          <p class="muted">
            No runs match this filter.
            ${hasWords && " Words are found in the values of arguments, but not in their names."}
          </p>
        `
      }
      ${
        doc?.cursor &&
        (limit < MAX_RUNS
          ? html`
            <p>
              <span class="muted">${showing}</span>${" "}
              <button onClick=${() => updateQuery({ all: "1" })}>Show more</button>
            </p>
          `
          : html`
            <p class="muted">
              ${showing} Add until: or another filter to see older ones.
            </p>
          `)
      }
      ${
        hasWords &&
        html`<${LogSearch} key=${`${filterText} ${query.tz}`} workspace=${workspace} filter=${filter} />`
      }
    </div>
  `;
}

/** "j" and "k" move between rows, "x" selects a row, and "/" focuses the filter. */
function useShortcuts() {
  useEffect(() => {
    const onKeyDown = (event) => {
      if (
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest("input:not([type=checkbox]), textarea, select")
      ) {
        return;
      }
      const rows = [...document.querySelectorAll(".rows .row")];
      const index = rows.findIndex((row) => row.contains(document.activeElement));
      if (event.key === "j" || event.key === "k") {
        rows
          .at(event.key === "j" ? Math.min(index + 1, rows.length - 1) : Math.max(index - 1, 0))
          ?.querySelector("a")
          ?.focus();
      } else if (event.key === "x") {
        rows[index]?.querySelector("input")?.click();
      } else if (event.key === "/") {
        document.getElementById("filter")?.focus();
      } else {
        return;
      }
      event.preventDefault();
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);
}
