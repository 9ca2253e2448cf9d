// The periods of a workflow that have no day, such as regions or customers.

import { withQuery } from "../api.js";
import { count } from "../format.js";
import { useLive } from "../live.js";
import { html, useState } from "../view.js";
import { Mark, PROBLEMS } from "./status.js";

const MAX_UNDATED = 60;

/**
 * Returns the first periods that match a query, followed by the first problems among the others, and
 * the number of all.
 */
export function usePeriods(query, limit, interval) {
  const first = useLive(query ? withQuery("/api/periods", { ...query, limit }) : "", interval);
  const cursor = first.value?.cursor;
  const more = useLive(
    cursor ? withQuery("/api/periods", { ...query, limit, cursor, status: PROBLEMS.join() }) : "",
    interval,
  );
  return {
    periods: first.value && [...first.value.periods, ...(more.value?.periods ?? [])],
    total: first.value?.total ?? 0,
    problem: first.problem || more.problem,
  };
}

/** Like usePeriods, for the undated periods of a workflow. showMore raises the limit. */
export function useUndated(workspaceId, workflow, isNeeded, interval) {
  const [limit, setLimit] = useState(MAX_UNDATED);
  const query = isNeeded && { workspaceId, workflow, dated: "false" };
  const showMore = () => setLimit(Math.min(limit * 5, 20_000));
  return { ...usePeriods(query, limit, interval), showMore };
}

/**
 * A selection is { workflow, ids, anchor }, where anchor is the ID that was selected first.
 * @param {Props<{ periods: API["Period"][] }>} props
 */
export function Undated({ workflow, periods, total, showMore, selection, onSelect }) {
  const [focus, setFocus] = useState("");
  const ids = periods.map((period) => period.id);
  const selected = new Set(selection?.ids);
  const tabStop = ids.includes(focus) ? focus : ids[0];
  const select = (i, { shiftKey, ctrlKey, metaKey }) => {
    const start = ids.indexOf(selection?.anchor);
    if (shiftKey && start >= 0) {
      onSelect({ ...selection, ids: ids.slice(Math.min(start, i), Math.max(start, i) + 1) });
      return;
    }
    const next = new Set(ctrlKey || metaKey ? selected : []);
    if (!next.delete(ids[i])) next.add(ids[i]);
    onSelect(next.size > 0 ? { workflow, ids: [...next], anchor: ids[i] } : null);
  };
  const onKeyDown = (event, i) => {
    const next = i + { ArrowLeft: -1, ArrowUp: -1, ArrowRight: 1, ArrowDown: 1 }[event.key];
    if (!ids[next]) return;
    event.preventDefault();
    event.target.parentElement.children[next].focus();
    select(next, event);
  };
  return html`
    <div class="period-grid" role="group" aria-label="Periods without a date">
      ${periods.map(({ id, label, status }, i) => {
        const name = label || "no arguments";
        return html`
          <button
            key=${id}
            type="button"
            title=${`${name}: ${status}`}
            aria-label=${`${name}: ${status}`}
            aria-pressed=${selected.has(id)}
            tabindex=${id === tabStop ? 0 : -1}
            onFocus=${() => setFocus(id)}
            onClick=${(event) => select(i, event)}
            onKeyDown=${(event) => onKeyDown(event, i)}
          >
            <${Mark} status=${status} /><span>${name}</span>
          </button>
        `;
      })}
    </div>
    ${
      total > periods.length &&
      html`
        <p class="muted">
          ${`Showing ${periods.length.toLocaleString("en")} of ${count(total, "period")}. `}
          <button type="button" class="link" onClick=${showMore}>Show more</button>
        </p>
      `
    }
  `;
}
