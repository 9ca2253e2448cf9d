// Shows the CLI command and the HTTP request that are equivalent to the start form.

import { Copyable } from "../copy.js";
import { useLive } from "../live.js";
import { html } from "../view.js";

/** Quotes a word for the shell. */
function shellQuote(word) {
  return /^[\w.:/=+-]+$/.test(word) ? word : `'${word.replace(/'/g, `'\\''`)}'`;
}

/** Formats an argument for coflux submit, where string parameters need no JSON quotes. */
function cliValue({ field }, text) {
  return text.startsWith('"') && (field.kind === "text" || field.kind === "choice")
    ? JSON.parse(text)
    : text;
}

export function Commands({ workspace, module, target, named, fields, refresh }) {
  const workspaces = useLive("/topics/workspaces", 10_000).value ?? {};
  const user = useLive("/api/discover", 60_000).value?.who;
  const name = workspaces[workspace]?.name;
  const argv = ["coflux"];
  // Includes a proxy's path prefix.
  const baseURL = `${location.origin}${location.pathname.replace(/\/$/, "")}`;
  if (location.host !== "localhost:7777") {
    argv.push("--host", location.pathname === "/" ? location.host : baseURL);
  }
  if (name && name !== "default") argv.push("--workspace", shellQuote(name));
  argv.push("submit", `${module}/${target}`);
  for (const f of fields) {
    if (f.name in named) argv.push("--arg", shellQuote(`${f.name}=${cliValue(f, named[f.name])}`));
  }
  if (refresh?.tasks.length === 0) argv.push("--refresh");
  for (const task of refresh?.tasks ?? []) argv.push("--refresh-task", shellQuote(task));
  const body = JSON.stringify({
    workspaceId: workspace,
    module,
    target,
    arguments: [],
    namedArguments: Object.fromEntries(
      Object.entries(named).map(([k, text]) => [k, ["json", text]]),
    ),
    refresh,
  });
  const token = user && user !== "anonymous" ? ' -H "Authorization: Bearer $COFLUX_TOKEN"' : "";
  return html`
    <details class="commands">
      <summary>Run it from a terminal or a program</summary>
      <${Copyable} text=${argv.join(" ")} />
      <${Copyable}
        text=${`curl ${baseURL}/api/submit_workflow${token} -H 'Content-Type: application/json' -d ${shellQuote(body)}`}
      />
    </details>
  `;
}
