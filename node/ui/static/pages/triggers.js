// The triggers view: what each trigger watches, its latest poll and its recent runs.

import { errorMessage, post, postIdempotent, topic, withQuery } from "../api.js";
import { now } from "../connection.js";
import { confirmAction } from "../dialog.js";
import { ago, count, duration, escapeInvisible, timestamp, userName } from "../format.js";
import { failedEventsQuery } from "../home/assess.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Headings } from "../table.js";
import { html, useState } from "../view.js";

const MAX_TRIGGERS = 200; // the rest are available through the filter

export function Triggers({ workspace, query }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "triggers"), 2000);
  const overview = useLive(withQuery("/api/overview", { workspaceId: workspace }), 4000);
  const failures = new Map(
    overview.value?.failing
      .filter((group) => group.trigger)
      .map((group) => [`${group.run.module}/${group.run.target}`, group]),
  );
  const needsAttention = (name, t) => isFailing(t) || Boolean(t.existing) || failures.has(name);
  const [filter, setFilter] = useState("");
  const all = Object.entries(value ?? {}).sort(
    ([a, x], [b, y]) =>
      Number(needsAttention(b, y)) - Number(needsAttention(a, x)) || a.localeCompare(b),
  );
  const rows = all.filter(([name, t]) =>
    `${name} ${t.watches}`.toLowerCase().includes(filter.toLowerCase()),
  );
  return html`
    <div class="page">
      <${PageHeader}>
        ${
          all.length > 10 &&
          html`
            <input
              type="search"
              aria-label="Filter the triggers"
              placeholder="Filter"
              value=${filter}
              onInput=${(event) => setFilter(event.target.value)}
            />
          `
        }
      <//>
      ${problem && html`<p class="problem">${problem}</p>`}
      <${RoleNote} role="submit" action="Changing a trigger" />
      ${
        !problem &&
        overview.problem &&
        html`<p class="problem">Could not load the failed runs: ${overview.problem}</p>`
      }
      ${
        value &&
        all.length === 0 &&
        html`
          <p>
            No triggers are configured. To start a run for each new file:${" "}
            <code>@workflow(on=new_files("/drop/*.csv"))</code>
          </p>
          <p><a href="docs/triggers">More about triggers</a></p>
        `
      }
      <div class="flows" role="list">
        ${
          rows.length > 0 &&
          html`<${Headings} class="trigger" names=${["Workflow", "Watches", "Runs", "Status"]} />`
        }
        ${rows.slice(0, MAX_TRIGGERS).map(
          ([name, t]) => html`
            <${Trigger}
              key=${name}
              workspace=${workspace}
              name=${name}
              trigger=${t}
              failures=${failures.get(name)}
              initiallyOpen=${query.name === name}
              onChange=${refresh}
            />
          `,
        )}
      </div>
      ${
        rows.length > MAX_TRIGGERS &&
        html`
          <p class="muted">
            ${count(rows.length - MAX_TRIGGERS, "more trigger")}: use the filter to find them.
          </p>
        `
      }
    </div>
  `;
}

function timeAgo(at) {
  const ms = Math.max(0, now.value - at);
  return `${ms < 60_000 ? `${Math.round(ms / 1000)} s` : ago(ms)} ago`;
}

// In the API, trouble is the last error and looked is the latest poll.
/** @param {API["Trigger"]} t */
function isFailing(t) {
  return Boolean(t.reason || t.overdue || (!t.paused && (t.trouble || t.looked?.error)));
}

/** @param {Props<{ trigger: API["Trigger"], failures: API["RunGroup"] }>} props */
function Trigger({ workspace, name, trigger: t, failures, initiallyOpen, onChange }) {
  const [open, setOpen] = useState(initiallyOpen);
  const [problem, setProblem] = useState("");
  const [testResult, setTestResult] = useState(null);
  const denied = useDeniedReason("submit");
  const isPolled = t.source.kind !== "finished";
  const body = { workspaceId: workspace, name };
  const showError = (error) => setProblem(errorMessage(error));
  const send = (verb) => {
    setProblem("");
    return postIdempotent(`/api/${verb}_trigger`, body).then(onChange, showError);
  };
  const choose = (startRuns) => {
    setProblem("");
    return postIdempotent("/api/choose_existing", { ...body, startRuns }).then(onChange, showError);
  };
  const test = () => {
    setProblem("");
    setOpen(true);
    setTestResult("polling");
    post("/api/test_trigger", body).then(setTestResult, (error) => {
      setTestResult(null);
      showError(error);
    });
  };
  const button = (text, title, onClick) => html`
    <button disabled=${denied !== ""} title=${denied || title} onClick=${onClick}>${text}</button>
  `;
  const last = t.past.at(-1);
  // Only the document of a single trigger has the outcomes of archived runs.
  const path = withQuery(topic("workspaces", workspace, "triggers"), { name });
  const detailed = useLive(open ? path : "", 10_000).value?.[name]?.past ?? [];
  const past = t.past.map((p) => (p.status ? p : (detailed.find((d) => d.runId === p.runId) ?? p)));
  return html`
    <div role="listitem">
      <div class="flow trigger">
        <button class="link" aria-expanded=${open} onClick=${() => setOpen(!open)}>
          <b>${name}</b>
        </button>
        <span data-label="Watches"><code title=${t.watches}>${escapeInvisible(t.watches)}</code></span>
        <span data-label="Runs">
          ${
            last
              ? html`
                <a href=${href("run", [last.runId])} title="Latest run">
                  ${count(t.started, "run")}, the latest ${timeAgo(last.at)}
                </a>
              `
              : html`<span class="muted">no runs yet</span>`
          }
          ${
            failures &&
            html`
              <br />
              <a class="bad" href=${href("runs", [], { q: failedEventsQuery(failures) })}>
                ${count(failures.count, "run")} failed
              </a>
            `
          }
        </span>
        <span data-label="Status"><${TriggerStatus} trigger=${t} /></span>
        <span class="buttons">
          ${button(t.paused ? "Resume" : "Pause", "", () => send(t.paused ? "resume" : "pause"))}${" "}
          ${isPolled && button("Test", "Show what a poll would find, without starting any runs", test)}
        </span>
      </div>
      ${
        t.existing &&
        !t.paused &&
        html`<${ExistingChoice} existing=${t.existing} button=${button} onChoose=${choose} />`
      }
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${
        open &&
        t.resembles &&
        html`
          <p class="muted">
            This appears to be ${t.resembles} renamed. It started without that trigger's
            state.
          </p>
        `
      }
      ${
        open &&
        html`
          <div class="times trigger-details">
            ${
              testResult &&
              html`
                <div role="status">
                  <h3>Test</h3>
                  ${
                    testResult === "polling"
                      ? html`<p class="muted">Polling...</p>`
                      : html`<${PollResult} poll=${testResult} isTest />`
                  }
                </div>
              `
            }
            ${
              isPolled &&
              html`
                <div>
                  <h3>Latest poll</h3>
                  ${
                    t.looked?.at
                      ? html`<${PollResult} poll=${t.looked} />`
                      : html`<p class="muted">The leader has no record of a poll.</p>`
                  }
                  <p class="muted">
                    Polls every ${duration(t.source.every).replace(/ 0 (s|min)$|\.0(?= s)/, "")}.
                  </p>
                  ${
                    t.expectedBy &&
                    !t.overdue &&
                    html`<p class="muted">An event is expected by ${timestamp(t.expectedBy)}.</p>`
                  }
                  <p class="buttons">
                    ${!t.paused && button("Poll now", "", () => send("look"))}${" "}
                    <${ResetButton} button=${button} onReset=${() => send("forget")} />
                  </p>
                </div>
              `
            }
            ${
              t.unmatched &&
              html`
                <${Unmatched} trigger=${t} button=${button} onDiscard=${() => send("forget")} />
              `
            }
            <div>
              <h3>Latest runs</h3>
              ${!last && html`<p class="muted">No runs yet.</p>`}
              ${past.toReversed().map(
                (p) => html`
                  <p key=${p.runId}>
                    ${
                      p.status &&
                      html`
                        <i
                          class=${`state ${p.status}`}
                          role="img"
                          aria-label=${p.status}
                          title=${p.status}
                        ></i>${" "}
                      `
                    }
                    <a href=${href("run", [p.runId])}>${timestamp(p.at)}</a>${" "}
                    ${isPolled ? "for" : "after"} ${escapeInvisible(p.what)}
                    ${p.error && html` <span class="bad">${escapeInvisible(p.error)}</span>`}
                  </p>
                `,
              )}
              <p>
                <a href=${href("workflows", [t.module, t.target])}>
                  View the workflow and its runs
                </a>
                ${
                  last &&
                  html`
                    ${" "}·${" "}
                    <a href=${href("runs", [], { q: `failed workflow:${name}` })}>Failed runs</a>
                  `
                }
              </p>
            </div>
          </div>
        `
      }
    </div>
  `;
}

/**
 * The periods for which only some upstream workflows have succeeded.
 * @param {Props<{ trigger: API["Trigger"] }>} props
 */
function Unmatched({ trigger: t, button, onDiscard }) {
  const [confirming, setConfirming] = useState(false);
  const discard = () => {
    setConfirming(false);
    onDiscard();
  };
  const pending = t.waiting > 0 ? ` and ${count(t.waiting, "pending run")}` : "";
  const { unmatched = [], unmatchedCount = 0 } = t;
  return html`
    <div>
      <h3>Unmatched successes</h3>
      ${unmatched.map(
        (p) => html`
          <p key=${p.period}>
            <b>${escapeInvisible(p.period)}</b>${" "}
            <span class=${p.overdue ? "bad" : "wait"}>waits for ${p.awaited.join(", ")}</span>, and
            has${Object.entries(p.runs).map(
              ([workflow, run]) => html`${" "}<a href=${href("run", [run])}>${workflow}</a>`,
            )}
          </p>
        `,
      )}
      ${
        unmatchedCount > unmatched.length &&
        html`
          <p class="muted">
            ${unmatched.length} of ${unmatchedCount} periods.${" "}
            <a href=${href("workflows", [t.module, t.target])}>The workflow's page</a> has all.
          </p>
        `
      }
      <p class="buttons">
        ${
          confirming
            ? html`
              <span role="alert">These successes${pending} will start no run.</span>
              ${button("Discard them", "", discard)}${" "}
              <button onClick=${() => setConfirming(false)}>Keep</button>
            `
            : button("Discard", "Forget the unmatched successes", () => setConfirming(true))
        }
      </p>
    </div>
  `;
}

/**
 * A summary of a trigger's current status.
 * @param {Props<{ trigger: API["Trigger"] }>} props
 */
export function TriggerStatus({ trigger: t }) {
  const waiting = t.waiting > 0 ? `, ${count(t.waiting, "run")} pending` : "";
  if (t.paused) {
    return html`
      <span class=${t.reason ? "bad" : "wait"}>
        paused${t.pausedBy && ` by ${userName(t.pausedBy)}`}${t.reason && `: ${escapeInvisible(t.reason)}`}
        ${waiting}
      </span>
    `;
  }
  if (t.overdue && !t.trouble && !t.looked?.error) {
    return html`<span class="bad">${escapeInvisible(t.overdue)}</span>`;
  }
  if (!isFailing(t) && t.looked?.warning) {
    return html`<span class="wait">${escapeInvisible(t.looked.warning)}</span>`;
  }
  if (isFailing(t)) {
    return html`
      <span class="bad">
        ${escapeInvisible(
          t.looked?.error
            ? `${t.looked.node ? `on ${t.looked.node}: ` : ""}${t.looked.error}`
            : t.trouble,
        )}
      </span>
    `;
  }
  const polled = t.looked?.at ? `polled ${timeAgo(t.looked.at)}` : "watching";
  return html`
    <span>
      ${polled}${waiting}
      ${t.looked?.waits && html`<span class="muted">, ${escapeInvisible(t.looked.waits)}</span>`}
    </span>
  `;
}

/** @param {Props<{ poll: API["Look"] }>} props */
function PollResult({ poll, isTest }) {
  const summary =
    poll.runs > 0
      ? `${isTest ? "It would start" : "It requested"} ${count(poll.runs, "run")}:`
      : poll.error
        ? ""
        : "Nothing to start.";
  return html`
    <p>${timestamp(poll.at)}${poll.node && ` on ${poll.node}`}. ${summary}</p>
    ${poll.error && html`<p class="bad">${escapeInvisible(poll.error)}</p>`}
    ${poll.found.map((item, i) => html`<p key=${i}><code>${escapeInvisible(item)}</code></p>`)}
    ${
      poll.runs > poll.found.length &&
      html`<p class="muted">and ${(poll.runs - poll.found.length).toLocaleString("en")} more</p>`
    }
    ${poll.waits && html`<p>The trigger ${escapeInvisible(poll.waits)}</p>`}
    ${poll.warning && html`<p class="wait">${escapeInvisible(poll.warning)}</p>`}
    ${poll.notes.map((note) => html`<p key=${note} class="muted">${escapeInvisible(note)}</p>`)}
    ${
      poll.output.length > 0 &&
      html`<pre tabindex="0">${poll.output.map(escapeInvisible).join("\n")}</pre>`
    }
  `;
}

/** @param {Props<{ existing: API["ExistingItems"] }>} props */
function ExistingChoice({ existing, button, onChoose }) {
  const items = count(existing.count, `existing ${existing.noun}`);
  const choose = async (action, run) => {
    if (await confirmAction(action, `${action} ${items}?`, "This choice is final.")) onChoose(run);
  };
  return html`
    <p class="buttons">
      <span class="wait">
        The first poll has found ${items}. Until you choose, only new ones start runs.
      </span>${" "}
      ${button("Run existing", "", () => choose("Run", true))}${" "}
      ${button("Skip existing", "", () => choose("Skip", false))}
    </p>
  `;
}

/** Asks for confirmation, because every existing item can start a run again. */
function ResetButton({ button, onReset }) {
  const [confirming, setConfirming] = useState(false);
  if (!confirming) return button("Reset", "Clear the trigger's state", () => setConfirming(true));
  return html`
    <span role="alert">The trigger will forget what it has seen, so every item can start a run again.</span>
    ${button("Reset the trigger", "", () => {
      setConfirming(false);
      onReset();
    })}${" "}
    <button onClick=${() => setConfirming(false)}>Keep</button>
  `;
}
