// How busy a machine is, now and in the last hour.

import { bytes } from "../format.js";
import { html } from "../view.js";

const HOUR = 60;

/** Percents of the last minutes as a line. The latest is at the right. */
function Line({ values, name }) {
  const points = values.map((percent, i) => `${HOUR - values.length + i},${20 - percent / 5}`);
  return html`
    <svg
      viewBox="0 0 ${HOUR - 1} 20"
      preserveAspectRatio="none"
      role="img"
      aria-label=${`${name}: ${values.at(-1)} % now, at most ${Math.max(...values)} % in the last hour`}
    >
      <title>at most ${Math.max(...values)} % in the last hour</title>
      <polyline points=${points.join(" ")} />
    </svg>
  `;
}

export function Machine({ use }) {
  if (!use || use.cpu.length === 0) return null;
  const rows = [
    ["Processor", `${use.cpu.at(-1)} %`, use.cpu],
    ["Memory", `${bytes(use.memoryUsed)} of ${bytes(use.memoryTotal)}`, use.memory],
    ["Disk", `${bytes(use.diskUsed)} of ${bytes(use.diskTotal)}`],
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
                  ? values.length > 1 && html`<${Line} values=${values} name=${name} />`
                  : html`
                    <meter max=${use.diskTotal} value=${use.diskUsed} aria-label="Disk"></meter>
                  `
              }
            </dd>
          </div>
        `,
      )}
    </dl>
  `;
}
