// The runs of the last day by hour and state. Dragging over hours selects their time.

import { during } from "../filter.js";
import { refine } from "../router.js";
import { html, useState } from "../view.js";

const HOUR = 3_600_000;
const ORDER = ["failed", "abandoned", "waiting", "running", "queued", "cancelled", "completed"]; // from above

const hourOf = (ms) =>
  new Date(ms).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hour12: false });

export function Histogram({ hours, line, filter }) {
  const [drag, setDrag] = useState(null); // { from, to }, indexes of hours
  const most = Math.max(
    1,
    ...hours.map(({ counts }) => Object.values(counts).reduce((a, b) => a + b, 0)),
  );
  const at = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    return Math.max(
      0,
      Math.min(
        hours.length - 1,
        Math.floor(((event.clientX - box.left) / box.width) * hours.length),
      ),
    );
  };
  const end = () => {
    if (!drag) return;
    const [first, last] = [Math.min(drag.from, drag.to), Math.max(drag.from, drag.to)];
    refine({
      q: during(line, hours[first].at, last === hours.length - 1 ? 0 : hours[last].at + HOUR),
    });
    setDrag(null);
  };
  const chosen = (i) =>
    drag
      ? i >= Math.min(drag.from, drag.to) && i <= Math.max(drag.from, drag.to)
      : (!filter?.since || hours[i].at + HOUR > filter.since) &&
        (!filter?.until || hours[i].at < filter.until);
  const all = !drag && hours.every((_, i) => chosen(i));
  return html`
    <div class="histogram">
      <div
        class="bars"
        onPointerDown=${(e) => {
          e.currentTarget.setPointerCapture(e.pointerId);
          setDrag({ from: at(e), to: at(e) });
        }}
        onPointerMove=${(e) => drag && setDrag({ ...drag, to: at(e) })}
        onPointerUp=${end}
        onPointerCancel=${() => setDrag(null)}
      >
        ${hours.map(
          (hour, i) => html`<${Bar} key=${hour.at} hour=${hour} most=${most} dim=${!chosen(i)} />`,
        )}
      </div>
      <div class="hours quiet">
        ${hours.map(({ at }, i) => i % 6 === 0 && html`<span key=${at}>${hourOf(at)}</span>`)}
        <span>now</span>
      </div>
      ${
        filter?.search.length > 0 &&
        html`
          <span class="quiet whole">
            All runs${filter.workflow && ` of ${filter.workflow}`}, whatever the other words say
          </span>
        `
      }
      ${
        !all &&
        !drag &&
        html`<button class="link" onClick=${() => refine({ q: during(line) })}>All times</button>`
      }
    </div>
  `;
}

function Bar({ hour, most, dim }) {
  const parts = ORDER.filter((state) => hour.counts[state]);
  const text = parts.map((state) => `${hour.counts[state]} ${state}`).join(", ") || "no runs";
  return html`
    <div
      class=${dim ? "bar dim" : "bar"}
      role="img"
      aria-label=${`${hourOf(hour.at)}: ${text}`}
      title=${`${hourOf(hour.at)} to ${hourOf(hour.at + HOUR)}: ${text}`}
    >
      ${parts.map(
        (state) => html`
          <i
            key=${state}
            class=${state}
            style=${{ height: `${(100 * hour.counts[state]) / most}%` }}
          ></i>
        `,
      )}
    </div>
  `;
}
