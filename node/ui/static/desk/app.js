// Entry point of the desk: self-service forms for people who run workflows but do not write them.

import { loginRequired } from "../connection.js";
import "../double-click.js";
import { parseDocstring } from "../docstring.js";
import { Login, logOut } from "../login.js";
import { Markdown } from "../markdown.js";
import { html, render, useEffect, useRef } from "../view.js";
import { Form } from "./form.js";
import { Latest } from "./latest.js";
import { Link, apiPath, openLink, route, usePolling, viaLink, viewURL } from "./router.js";
import { Run } from "./run.js";
import { STATUS_LABELS, formatTime, friendlyError, isFinished, slug, title } from "./text.js";

const LATEST = { show: "latest" };

const sameWorkflow = (a, b) =>
  a.workspaceId === b.workspaceId && a.module === b.module && a.target === b.target;

/**
 * Returns the workflows that match a name. If no workspace is given, matches in the default
 * workspace take precedence.
 * @param {API["DeskWorkflow"][]} all
 */
function matchWorkflows(all, name, workspace) {
  const nameMatches = all.filter(
    (w) =>
      [w.target, `${w.module}.${w.target}`].some((candidate) => slug(candidate) === slug(name)) &&
      (!workspace || w.workspace === workspace),
  );
  const inDefault = nameMatches.filter((w) => w.workspace === "default");
  return inDefault.length > 0 ? inDefault : nameMatches;
}

/** Returns the shortest URL that identifies a workflow. */
function workflowURL(all, workflow, query = {}) {
  const names = [slug(workflow.target), `${workflow.module}.${workflow.target}`];
  const candidates = [undefined, workflow.workspace].flatMap((workspace) =>
    names.map((name) => [name, workspace]),
  );
  const [name, workspace] =
    candidates.find(
      (candidate) =>
        matchWorkflows(all, candidate[0], candidate[1]).length === 1 &&
        matchWorkflows(all, candidate[0], candidate[1])[0] === workflow,
    ) ?? candidates[candidates.length - 1];
  return viewURL(name, { workspace, ...query });
}

/** A view's heading. It takes focus when the view changes, so that screen readers start there. */
function Heading({ text, view }) {
  const heading = useRef(null);
  useEffect(() => {
    document.title = text;
    heading.current.focus({ preventScroll: true });
  }, [text, view]);
  return html`<h1 ref=${heading} tabindex="-1">${text}</h1>`;
}

/** @param {Props<{ matches: API["DeskWorkflow"][] }>} props */
function WorkflowList({ all, matches, query = {} }) {
  const isAmbiguous = (w) => matches.some((other) => other !== w && other.target === w.target);
  return html`
    <ul class="rows">
      ${matches.map(
        (w) => html`
          <li key=${workflowURL(all, w)}>
            <span>
              <${Link} to=${workflowURL(all, w, query)}>${title(w.target)}<//>
              ${isAmbiguous(w) && html` <span class="muted">(${w.module}, ${w.workspace})</span>`}
              <small>
                ${
                  parseDocstring(
                    w.help,
                    w.parameters.map((p) => p.name),
                  ).text.split("\n\n")[0]
                }
              </small>
            </span>
          </li>
        `,
      )}
    </ul>
  `;
}

/** @param {Props<{ runs: API["DeskRun"][] }>} props */
function RunList({ all, runs }) {
  const runURL = (run) => {
    const workflow = all.find((w) => sameWorkflow(w, run));
    return workflow
      ? workflowURL(all, workflow, { run: run.runId })
      : viewURL(slug(run.target), { run: run.runId });
  };
  return (
    runs.length > 0 &&
    html`
      <h2>Your runs</h2>
      <ul class="rows">
        ${runs.map(
          (run) => html`
            <li key=${run.runId}>
              <span>
                <${Link} to=${runURL(run)}>${title(run.target)}, ${formatTime(run.createdAt)}<//>
                <small>${run.arguments}</small>
              </span>
              <span class=${{ completed: "good", failed: "bad" }[run.status] ?? "muted"}>
                ${STATUS_LABELS[run.status]}
              </span>
            </li>
          `,
        )}
      </ul>
    `
  );
}

/** @param {Props<{ desk: API["Desk"] }>} props */
function View({ desk: { workflows: all, runs, reports: allReports = [] } }) {
  const { name, query } = route.value;
  const run = query.get("run");
  const select = (list) => (name ? matchWorkflows(list, name, query.get("workspace")) : list);
  const matches = query.get("show") === LATEST.show ? [] : select(all);
  const reports = select(allReports);
  const workflow = name && matches.length === 1 ? matches[0] : null;
  if (name && !run && matches.length === 0 && reports.length === 1) {
    return html`
      <${Heading} text=${title(reports[0].target)} view="latest" />
      <${Latest} key=${workflowURL(allReports, reports[0])} workflow=${reports[0]} />
    `;
  }
  const report = workflow && allReports.find((other) => sameWorkflow(other, workflow));
  if (!workflow && !run) {
    return html`
      <${Heading} text=${name ? title(name) : "What would you like to do?"} />
      ${
        matches.length + reports.length === 0 &&
        html`
          <p>
            ${
              name
                ? `You do not have access to a ${query.has("show") ? "report" : "form"} with this name.`
                : "Nothing has been shared with you yet."
            }${" "}
            Ask the person who sent you the link.
          </p>
        `
      }
      <${WorkflowList} all=${all} matches=${matches} />
      ${
        reports.length > 0 &&
        html`
          <h2>Latest reports</h2>
          <${WorkflowList} all=${allReports} matches=${reports} query=${LATEST} />
        `
      }
      ${!name && html`<${RunList} all=${all} runs=${runs} />`}
    `;
  }
  const help =
    workflow &&
    parseDocstring(
      workflow.help,
      workflow.parameters.map((p) => p.name),
    );
  return html`
    <${Heading} text=${title(workflow?.target ?? name)} view=${run} />
    ${run && html`<${Run} key=${run} id=${run} formURL=${workflow && workflowURL(all, workflow)} />`}
    ${
      workflow &&
      html`
        <div key="form" hidden=${Boolean(run)}>
          ${help.text && html`<${Markdown} text=${help.text.replace(/^#+ (.*)/gm, "**$1**\n")} />`}
          ${report && html`<p><${Link} to=${workflowURL(allReports, report, LATEST)}>Open the latest report<//></p>`}
          <${Form}
            key=${workflowURL(all, workflow)}
            workflow=${workflow}
            help=${help.fields}
            runURL=${(id) => workflowURL(all, workflow, { run: id })}
          />
          <${RunList} all=${all} runs=${runs.filter((other) => sameWorkflow(other, workflow))} />
        </div>
      `
    }
  `;
}

function Desk() {
  const { value: desk, error } = usePolling(
    apiPath("/api/desk"),
    ({ runs }) => (runs.every((run) => isFinished(run.status)) ? 60_000 : 5000),
    route.value,
  );
  if (loginRequired.value && !viaLink) {
    return html`<${Login} desk done=${() => location.reload()} />`;
  }
  if (loginRequired.value) {
    return html`
      <main>
        <${Heading} text="This link does not work" />
        <p>
          It may have expired, or only part of it was copied. A link from an email, a bookmark or
          the address bar works only in the browser where you first opened it. Open the original
          link again, or ask the person who gave it to you for a new one.
        </p>
      </main>
    `;
  }
  return html`
    <header>
      <span>${route.value.name && !viaLink && html`<${Link} to=${viewURL("")}>All forms<//>`}</span>
      ${
        desk?.who &&
        html`
          <span class="muted">
            ${desk.who} · <button class="link" onClick=${logOut}>Log out</button>
          </span>
        `
      }
    </header>
    <main>
      ${
        error &&
        html`
          <p class="error-banner" role="alert">
            ${
              error.status === 403
                ? "You do not have permission to start anything here. Ask the person who sent you the link."
                : friendlyError(error)
            }
          </p>
        `
      }
      ${desk && html`<${View} desk=${desk} />`}
    </main>
  `;
}

// A file dropped outside the drop zone must not replace the page.
for (const kind of ["dragover", "drop"]) {
  addEventListener(kind, (event) => {
    if (event instanceof DragEvent && event.dataTransfer?.types.includes("Files"))
      event.preventDefault();
  });
}
addEventListener("hashchange", () => location.reload()); // a different link was opened
await openLink().catch(() => {
  loginRequired.value = true;
});
render(html`<${Desk} />`, /** @type {HTMLElement} */ (document.getElementById("desk")));
