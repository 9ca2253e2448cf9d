// Who is told when something goes wrong, which secrets there are, and how much may run at once. Changes are made on the command line.

import { topic } from "../api.js";
import { useLive } from "../live.js";
import { href } from "../router.js";
import { clock, duration } from "../format.js";
import { html } from "../view.js";

export function Settings({ workspace }) {
  const read = (name) => useLive(topic("workspaces", workspace, name), 10_000);
  return html`
    <div class="page settings">
      <div class="top">
        <h1>Alerts, secrets and limits</h1>
        <a class="button" href=${href("nodes")}>Nodes</a>
      </div>
      <${Part}
        title="Alerts"
        doc=${read("alerts")}
        heads=${["Name", "About", "Sent to", "Latest notice"]}
        row=${alert}
        none="Nobody is told when a run fails."
        command="coflux alerts create NAME --to ADDRESS"
      />
      <${Part}
        title="Secrets"
        doc=${read("secrets")}
        heads=${["Name", "Set"]}
        row=${secret}
        none="There are no secrets."
        command="coflux secrets set NAME"
      />
      <${Part}
        title="Limits"
        doc=${read("concurrency")}
        heads=${["Name", "At once", "Rate", "Running", "Waiting"]}
        row=${limit}
        none="Nothing is limited."
        command="coflux concurrency set NAME 3"
      />
    </div>
  `;
}

function Part({ title, doc: { value, problem }, heads, row, none, command }) {
  const rows = Array.isArray(value)
    ? value.map((one) => row(one.name, one))
    : Object.entries(value ?? {})
        .sort(([a], [b]) => a.localeCompare(b))
        .map(([name, one]) => row(name, one));
  return html`
    <section>
      <h2>${title}</h2>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        rows.length > 0 &&
        html`
          <div class="wide">
            <table>
              <thead><tr>${heads.map((head) => html`<th key=${head}>${head}</th>`)}</tr></thead>
              <tbody>
                ${rows.map(
                  (cells, i) => html`
                    <tr key=${i}>
                      ${cells.map((cell, n) =>
                        n === 0 ? html`<th scope="row">${cell}</th>` : html`<td>${cell}</td>`,
                      )}
                    </tr>
                  `,
                )}
              </tbody>
            </table>
          </div>
        `
      }
      <p class="quiet">${value && rows.length === 0 && none} To add one: <code>${command}</code></p>
    </section>
  `;
}

function alert(name, a) {
  const about = [
    a.on.join(", "),
    a.workflow && `of ${a.workflow}`,
    a.after && `after ${duration(a.after)}`,
  ]
    .filter(Boolean)
    .join(" ");
  return [
    name,
    about,
    a.to,
    a.trouble
      ? html`<span class="bad">${a.trouble}</span>`
      : a.sentAt
        ? clock(a.sentAt)
        : "none yet",
  ];
}

function secret(name, s) {
  return [
    name,
    html`
      ${clock(s.setAt)}${s.setBy && ` by ${s.setBy}`}
      ${s.locked && html` <span class="bad">cannot be read since the mesh was restored</span>`}
    `,
  ];
}

function limit(name, l) {
  return [
    name,
    l.limit ?? "any number",
    l.rate ?? "",
    l.running.length.toLocaleString("en"),
    l.waiting.toLocaleString("en"),
  ];
}
