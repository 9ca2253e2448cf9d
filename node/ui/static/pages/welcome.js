// Onboarding for a mesh without workflows: three steps to the first run, checked off automatically.

import { errorMessage, postIdempotent, topic, withQuery } from "../api.js";
import { Copyable } from "../copy.js";
import { useLive } from "../live.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";

const MODULE = "first_steps";
const SOURCE = `from coflux import task, workflow

@task()
def double(n: int):
    return 2 * n

@workflow()
def numbers(count: int = 10):
    """Doubles some numbers, each in its own process."""
    return sum(double.map(range(count)))
`;

export function Welcome({ workspace }) {
  const runs =
    useLive(withQuery("/api/runs", { workspaceId: workspace, limit: 10 }), 1000).value?.runs ?? [];
  const workflows = useLive(topic("workspaces", workspace, "workflows"), 1000).value ?? {};
  const [copied, setCopied] = useState(false);
  const [problem, setProblem] = useState("");
  const example = workflows[`${MODULE}/numbers`];
  const served = example ?? Object.values(workflows)[0];
  const finishedRun = runs.find((r) => r.completedAt !== null);
  const host = location.host === "localhost:7777" ? "" : `--host ${location.host} `;
  const run = async () => {
    setProblem("");
    try {
      await postIdempotent("/api/submit_workflow", {
        workspaceId: workspace,
        module: MODULE,
        target: "numbers",
        arguments: [],
        namedArguments: {},
      });
    } catch (error) {
      setProblem(errorMessage(error));
    }
  };
  return html`
    <section class="welcome">
      <h2>Your first run, in three steps</h2>
      <ol>
        <${Step} done=${copied || served}>
          Save this file as <code>${MODULE}.py</code>.
          ${
            !served &&
            html`
              <div onClick=${(e) => e.target.closest("button") && setCopied(true)}>
                <${Copyable} text=${SOURCE} />
              </div>
            `
          }
        <//>
        <${Step} done=${served}>
          In the same directory, start a worker. It picks up changes as soon as you save them.
          ${!served && html`<${Copyable} text=${`coflux ${host}worker --watch ${MODULE}`} />`}
        <//>
        <${Step} done=${finishedRun}>
          Run it.${" "}
          ${
            example &&
            !runs.length &&
            html`<button class="primary" onClick=${run}>Run numbers</button>`
          }
          ${
            served &&
            !example &&
            !runs.length &&
            html`<a href=${href("workflows")}>Choose a workflow</a>`
          }
          ${runs.length > 0 && html`<a href=${href("run", [runs[0].runId])}>View the run</a>`}${" "}
          <span class="problem" role="alert">${problem}</span>
        <//>
      </ol>
      <p class="muted">Continue with the <a href="docs/tutorial">tutorial</a>.</p>
    </section>
  `;
}

function Step({ done, children }) {
  return html`
    <li class=${done ? "done" : ""}>
      <i aria-label=${done ? "done" : "to do"} role="img">${done ? "✓" : ""}</i>
      <div>${children}</div>
    </li>
  `;
}
