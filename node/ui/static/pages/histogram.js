// A histogram of recent runs by creation time and state. Dragging selects a time range.

import { toParams, withTimeRange } from "../filter.js";
import { clockTime, count, dueTime, isoDate } from "../format.js";
import { html, useState } from "../view.js";
import { openFilter } from "./filter-bar.js";

const HOUR = 3_600_000;
// Top to bottom.
const ORDER = ["failed", "abandoned", "waiting", "running", "queued", "cancelled", "completed"];

/** Returns the parameters of /api/runs for a histogram that fits the start of a filter. */
export function histogramRange(since, now) {
  const age = since ? now - since : 24 * HOUR;
  if (age <= 3 * HOUR) return { minutes: 60 * Math.max(1, Math.ceil(age / HOUR)) };
  return { hours: age <= 24 * HOUR ? 24 : 24 * Math.min(7, Math.ceil(age / (24 * HOUR))) };
}

/** @param {Props<{ hours: API["Hour"][] }>} props */
export function Histogram({ hours, query, filter }) {
  const [drag, setDrag] = useState(null); // { from, to }, indexes of hours
  const step = hours[1].at - hours[0].at;
  const label = hours.length * step > 24 * HOUR ? isoDate : clockTime;
  const max = Math.max(
    1,
    ...hours.map(({ counts }) => Object.values(counts).reduce((a, b) => a + b, 0)),
  );
  const indexAt = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    return Math.max(
      0,
      Math.min(
        hours.length - 1,
        Math.floor(((event.clientX - box.left) / box.width) * hours.length),
      ),
    );
  };
  const endDrag = () => {
    if (!drag) return;
    const [first, last] = [Math.min(drag.from, drag.to), Math.max(drag.from, drag.to)];
    const until = last === hours.length - 1 ? 0 : hours[last].at + step;
    openFilter(withTimeRange(query, hours[first].at, until));
    setDrag(null);
  };
  const inRange = (i) =>
    drag
      ? i >= Math.min(drag.from, drag.to) && i <= Math.max(drag.from, drag.to)
      : (!filter?.since || hours[i].at + step > filter.since) &&
        (!filter?.until || hours[i].at < filter.until);
  return html`
    <div class="histogram">
      <div class="scale muted">
        <span>${count(max, "run")} per ${step < HOUR ? "minute" : "hour"}</span>
        ${
          ((filter && toParams(filter).search) || filter?.failure) &&
          html`<span>All runs${filter.workflow && ` of ${filter.workflow}`}, ignoring the other filter terms</span>`
        }
        ${
          Boolean(filter?.since || filter?.until) &&
          html`
            <button class="link" onClick=${() => openFilter(withTimeRange(query))}>
              Clear time range
            </button>
          `
        }
      </div>
      <div
        class=${hours.length > 60 ? "bars dense" : "bars"}
        onPointerDown=${(e) => {
          e.currentTarget.setPointerCapture(e.pointerId);
          setDrag({ from: indexAt(e), to: indexAt(e) });
        }}
        onPointerMove=${(e) => drag && setDrag({ ...drag, to: indexAt(e) })}
        onPointerUp=${endDrag}
        onPointerCancel=${() => setDrag(null)}
      >
        ${hours.map(
          (hour, i) =>
            html`<${Bar} key=${hour.at} hour=${hour} step=${step} max=${max} dim=${!inRange(i)} />`,
        )}
      </div>
      <div class="hours muted">
        ${hours.map(({ at }, i) => i % (hours.length / 4) === 0 && html`<span key=${at}>${label(at)}</span>`)}
        <span>now</span>
      </div>
    </div>
  `;
}

/** @param {Props<{ hour: API["Hour"] }>} props */
function Bar({ hour, step, max, dim }) {
  const parts = ORDER.filter((state) => hour.counts[state]);
  const text = parts.map((state) => `${hour.counts[state]} ${state}`).join(", ") || "no runs";
  return html`
    <div
      class=${dim ? "bar dim" : "bar"}
      role="img"
      aria-label=${`${dueTime(hour.at)}: ${text}`}
      title=${`${dueTime(hour.at)} to ${clockTime(hour.at + step)}: ${text}`}
    >
      ${parts.map(
        (state) => html`
          <i
            key=${state}
            class=${state}
            style=${{ height: `${(100 * hour.counts[state]) / max}%` }}
          ></i>
        `,
      )}
    </div>
  `;
}
