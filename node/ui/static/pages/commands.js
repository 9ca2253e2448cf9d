// The same start as a command, and as a request for other programs.

import { Copyable } from "../copy.js";
import { useLive } from "../live.js";
import { html } from "../view.js";

/** A word as a shell takes it. */
function quoted(word) {
  return /^[\w.:/=+-]+$/.test(word) ? word : `'${word.replace(/'/g, `'\\''`)}'`;
}

/** An argument as coflux submit takes it: texts need no quotes where the parameter takes a text. */
function typedAs({ field }, text) {
  return text.startsWith('"') && (field.kind === "text" || field.kind === "choice")
    ? JSON.parse(text)
    : text;
}

export function Commands({ workspace, module, target, named, fields }) {
  const workspaces = useLive("/topics/workspaces", 10_000).value ?? {};
  const who = useLive("/api/discover", 60_000).value?.who;
  const name = workspaces[workspace]?.name;
  const words = ["coflux"];
  const page = `${location.origin}${location.pathname.replace(/\/$/, "")}`; // below a path, if a proxy has it there
  if (location.host !== "localhost:7777") {
    words.push("--host", location.pathname === "/" ? location.host : page);
  }
  if (name && name !== "default") words.push("--workspace", quoted(name));
  words.push("submit", `${module}/${target}`);
  for (const f of fields) {
    if (f.name in named) words.push("--arg", quoted(`${f.name}=${typedAs(f, named[f.name])}`));
  }
  const body = JSON.stringify({
    workspaceId: workspace,
    module,
    target,
    arguments: [],
    namedArguments: Object.fromEntries(
      Object.entries(named).map(([k, text]) => [k, ["json", text]]),
    ),
  });
  const token = who && who !== "anonymous" ? ' -H "Authorization: Bearer $COFLUX_TOKEN"' : "";
  return html`
    <details class="commands">
      <summary>The same from a terminal or a program</summary>
      <${Copyable} text=${words.join(" ")} />
      <${Copyable}
        text=${`curl ${page}/api/submit_workflow${token} -H 'Content-Type: application/json' -d ${quoted(body)}`}
      />
    </details>
  `;
}
