// A read-only view of alerts, secrets and concurrency limits. Use the CLI to change them.

import { topic } from "../api.js";
import { duration, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { href } from "../router.js";
import { html } from "../view.js";

export function Settings({ workspace }) {
  const read = (name) => useLive(topic("workspaces", workspace, name), 10_000);
  return html`
    <div class="page settings">
      <div class="top">
        <h1>Alerts, secrets and limits</h1>
        <a class="button" href=${href("nodes")}>Nodes</a>
      </div>
      <${Section}
        title="Alerts"
        doc=${read("alerts")}
        headings=${["Name", "Events", "Sent to", "Last notification"]}
        row=${alertRow}
        emptyText="No alerts are configured."
        command="coflux alerts create NAME --to ADDRESS"
      />
      <${Section}
        title="Secrets"
        doc=${read("secrets")}
        headings=${["Name", "Updated"]}
        row=${secretRow}
        emptyText="No secrets are configured."
        command="coflux secrets set NAME"
      />
      <${Section}
        title="Limits"
        doc=${read("concurrency")}
        headings=${["Name", "Concurrency", "Rate", "Running", "Waiting"]}
        row=${limitRow}
        emptyText="No limits are configured."
        command="coflux concurrency set NAME 3"
      />
    </div>
  `;
}

function Section({ title, doc: { value, problem }, headings, row, emptyText, command }) {
  const rows = Array.isArray(value)
    ? value.map((item) => row(item.name, item))
    : Object.entries(value ?? {})
        .sort(([a], [b]) => a.localeCompare(b))
        .map(([name, item]) => row(name, item));
  return html`
    <section>
      <h2>${title}</h2>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        rows.length > 0 &&
        html`
          <div class="wide">
            <table>
              <thead>
                <tr>${headings.map((heading) => html`<th key=${heading}>${heading}</th>`)}</tr>
              </thead>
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
      <p class="muted">
        ${value && rows.length === 0 && emptyText} To add one: <code>${command}</code>
      </p>
    </section>
  `;
}

function alertRow(name, a) {
  const events = [
    a.on.join(", "),
    a.workflow && `in ${a.workflow}`,
    a.after && `after ${duration(a.after)}`,
  ]
    .filter(Boolean)
    .join(" ");
  return [
    name,
    events,
    a.to,
    a.trouble // the last error
      ? html`<span class="bad">${a.trouble}</span>`
      : a.sentAt
        ? timestamp(a.sentAt)
        : "none yet",
  ];
}

function secretRow(name, s) {
  return [
    name,
    html`
      ${timestamp(s.setAt)}${s.setBy && ` by ${s.setBy}`}
      ${s.locked && html` <span class="bad">unreadable since the mesh was restored</span>`}
    `,
  ];
}

function limitRow(name, l) {
  return [
    name,
    l.limit ?? "unlimited",
    l.rate ?? "",
    l.running.length.toLocaleString("en"),
    l.waiting.toLocaleString("en"),
  ];
}
