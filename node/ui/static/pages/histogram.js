// A histogram of the last day's runs by hour and state. Dragging selects a time range.

import { withTimeRange } from "../filter.js";
import { updateQuery } from "../router.js";
import { html, useState } from "../view.js";

const HOUR = 3_600_000;
// Top to bottom.
const ORDER = ["failed", "abandoned", "waiting", "running", "queued", "cancelled", "completed"];

const formatHour = (ms) =>
  new Date(ms).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hour12: false });

/** @param {Props<{ hours: API["Hour"][] }>} props */
export function Histogram({ hours, query, filter }) {
  const [drag, setDrag] = useState(null); // { from, to }, indexes of hours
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
    updateQuery({
      q: withTimeRange(
        query,
        hours[first].at,
        last === hours.length - 1 ? 0 : hours[last].at + HOUR,
      ),
    });
    setDrag(null);
  };
  const inRange = (i) =>
    drag
      ? i >= Math.min(drag.from, drag.to) && i <= Math.max(drag.from, drag.to)
      : (!filter?.since || hours[i].at + HOUR > filter.since) &&
        (!filter?.until || hours[i].at < filter.until);
  const allInRange = !drag && hours.every((_, i) => inRange(i));
  return html`
    <div class="histogram">
      <div
        class="bars"
        onPointerDown=${(e) => {
          e.currentTarget.setPointerCapture(e.pointerId);
          setDrag({ from: indexAt(e), to: indexAt(e) });
        }}
        onPointerMove=${(e) => drag && setDrag({ ...drag, to: indexAt(e) })}
        onPointerUp=${endDrag}
        onPointerCancel=${() => setDrag(null)}
      >
        ${hours.map(
          (hour, i) => html`<${Bar} key=${hour.at} hour=${hour} max=${max} dim=${!inRange(i)} />`,
        )}
      </div>
      <div class="hours muted">
        ${hours.map(({ at }, i) => i % 6 === 0 && html`<span key=${at}>${formatHour(at)}</span>`)}
        <span>now</span>
      </div>
      ${
        filter?.search.length > 0 &&
        html`
          <span class="muted summary">
            All runs${filter.workflow && ` of ${filter.workflow}`}, ignoring the other filter terms
          </span>
        `
      }
      ${
        !allInRange &&
        !drag &&
        html`
          <button class="link" onClick=${() => updateQuery({ q: withTimeRange(query) })}>
            Clear time range
          </button>
        `
      }
    </div>
  `;
}

/** @param {Props<{ hour: API["Hour"] }>} props */
function Bar({ hour, max, dim }) {
  const parts = ORDER.filter((state) => hour.counts[state]);
  const text = parts.map((state) => `${hour.counts[state]} ${state}`).join(", ") || "no runs";
  return html`
    <div
      class=${dim ? "bar dim" : "bar"}
      role="img"
      aria-label=${`${formatHour(hour.at)}: ${text}`}
      title=${`${formatHour(hour.at)} to ${formatHour(hour.at + HOUR)}: ${text}`}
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
