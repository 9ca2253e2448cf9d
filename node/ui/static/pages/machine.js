// A machine's resource usage, now and over the last hour.

import { bytes } from "../format.js";
import { html } from "../view.js";

const MINUTES_PER_HOUR = 60;

/** Plots one percentage per minute, the latest on the right. */
function Sparkline({ values, name }) {
  const points = values.map(
    (percent, i) => `${MINUTES_PER_HOUR - values.length + i},${20 - percent / 5}`,
  );
  return html`
    <svg
      viewBox="0 0 ${MINUTES_PER_HOUR - 1} 20"
      preserveAspectRatio="none"
      role="img"
      aria-label=${`${name}: ${values.at(-1)} % now, peak of ${Math.max(...values)} % in the last hour`}
    >
      <title>peak of ${Math.max(...values)} % in the last hour</title>
      <polyline points=${points.join(" ")} />
    </svg>
  `;
}

/** @param {Props<{ usage: API["MachineUse"] }>} props */
export function MachineUsage({ usage }) {
  if (!usage || usage.cpu.length === 0) return null;
  const rows = [
    ["CPU", `${usage.cpu.at(-1)} %`, usage.cpu],
    ["Memory", `${bytes(usage.memoryUsed)} of ${bytes(usage.memoryTotal)}`, usage.memory],
    ["Disk", `${bytes(usage.diskUsed)} of ${bytes(usage.diskTotal)}`],
  ];
  return html`
    <dl class="machine">
      ${rows.map(
        ([name, text, values]) => html`
          <div key=${name}>
            <dt>${name}</dt>
            <dd>${text}</dd>
            <dd>
              ${
                values
                  ? values.length > 1 && html`<${Sparkline} values=${values} name=${name} />`
                  : html`
                    <meter
                      max=${usage.diskTotal}
                      value=${usage.diskUsed}
                      aria-label="Disk"
                    ></meter>
                  `
              }
            </dd>
          </div>
        `,
      )}
    </dl>
  `;
}
