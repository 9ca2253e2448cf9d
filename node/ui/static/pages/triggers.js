// What starts workflows when something happens: what each trigger watches, how its latest poll went, and its latest runs.

import { insist, post, sentence, topic } from "../api.js";
import { now } from "../connection.js";
import { useLive } from "../live.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { ago, clock, count, duration, visible } from "../format.js";
import { html, useState } from "../view.js";
import { Webhooks } from "./webhooks.js";

const SHOWN = 200; // triggers; the filter finds the others

export function Triggers({ workspace, query }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "triggers"), 2000);
  const [words, setWords] = useState("");
  const all = Object.entries(value ?? {}).sort(
    ([a, x], [b, y]) => fails(y) - fails(x) || a.localeCompare(b),
  );
  const rows = all.filter(([name, t]) =>
    `${name} ${t.watches}`.toLowerCase().includes(words.toLowerCase()),
  );
  return html`
    <div class="page">
      <div class="top">
        <h1>Triggers</h1>
        <span class="buttons">
          ${
            all.length > 10 &&
            html`
              <input
                type="search"
                aria-label="Filter the triggers"
                placeholder="Filter"
                value=${words}
                onInput=${(event) => setWords(event.target.value)}
              />
            `
          }
          <a class="button" href=${href("schedules")}>Schedules</a>
        </span>
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value &&
        all.length === 0 &&
        html`
          <p>
            No workflow has a trigger. This starts one for each new file:${" "}
            <code>@workflow(on=new_files("/drop/*.csv"))</code>
          </p>
          <p><a href="docs/triggers">More about triggers</a></p>
        `
      }
      <div class="flows" role="list">
        ${rows.slice(0, SHOWN).map(
          ([name, t]) => html`
            <${Trigger}
              key=${name}
              workspace=${workspace}
              name=${name}
              trigger=${t}
              opened=${query.name === name}
              done=${refresh}
            />
          `,
        )}
      </div>
      ${
        rows.length > SHOWN &&
        html`
          <p class="quiet">
            ${count(rows.length - SHOWN, "more trigger")}: use the filter to find them.
          </p>
        `
      }
      <${Webhooks} workspace=${workspace} />
    </div>
  `;
}

function since(at) {
  const ms = Math.max(0, now.value - at);
  return `${ms < 60_000 ? `${Math.round(ms / 1000)} s` : ago(ms)} ago`;
}

function fails(t) {
  return Boolean(t.reason || t.overdue || (!t.paused && (t.trouble || t.looked?.error)));
}

function Trigger({ workspace, name, trigger: t, opened, done }) {
  const [open, setOpen] = useState(opened);
  const [problem, setProblem] = useState("");
  const [trial, setTrial] = useState(null);
  const lack = useLack("submit");
  const looks = t.source.kind !== "finished";
  const body = { workspaceId: workspace, name };
  const tell = (error) => setProblem(sentence(error));
  const act = (verb) => {
    setProblem("");
    return insist(`/api/${verb}_trigger`, body).then(done, tell);
  };
  const test = () => {
    setProblem("");
    setOpen(true);
    setTrial("looking");
    post("/api/test_trigger", body).then(setTrial, (error) => {
      setTrial(null);
      tell(error);
    });
  };
  const button = (text, title, onClick) => html`
    <button disabled=${lack !== ""} title=${lack || title} onClick=${onClick}>${text}</button>
  `;
  const last = t.past.at(-1);
  return html`
    <div role="listitem">
      <div class="flow trigger">
        <button class="link" aria-expanded=${open} onClick=${() => setOpen(!open)}>
          <b>${name}</b>
        </button>
        <code title=${t.watches}>${visible(t.watches)}</code>
        <span>
          ${
            last
              ? html`
                <a href=${href("run", [last.runId])} title="Its latest run">
                  ${count(t.started, "run")}, the latest ${since(last.at)}
                </a>
              `
              : html`<span class="quiet">no runs yet</span>`
          }
        </span>
        <${State} trigger=${t} />
        <span class="buttons">
          ${button(t.paused ? "Start" : "Pause", "", () => act(t.paused ? "resume" : "pause"))}${" "}
          ${looks && button("Test", "What would it find now? This starts nothing", test)}
        </span>
      </div>
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${
        open &&
        t.resembles &&
        html`
          <p class="quiet">
            It looks like ${t.resembles} under a new name, and has started without that trigger's
            state.
          </p>
        `
      }
      ${
        open &&
        html`
          <div class="times looks">
            ${
              trial &&
              html`
                <div role="status">
                  <h3>Test</h3>
                  ${
                    trial === "looking"
                      ? html`<p class="quiet">Polling...</p>`
                      : html`<${Look} look=${trial} trial />`
                  }
                </div>
              `
            }
            ${
              looks &&
              html`
                <div>
                  <h3>Latest poll</h3>
                  ${
                    t.looked?.at
                      ? html`<${Look} look=${t.looked} />`
                      : html`<p class="quiet">None is known to the node that leads.</p>`
                  }
                  <p class="quiet">
                    It polls every ${duration(t.source.every).replace(/ 0 (s|min)$|\.0(?= s)/, "")}.
                  </p>
                  ${
                    t.expectedBy &&
                    !t.overdue &&
                    html`<p class="quiet">Something is expected by ${clock(t.expectedBy)}.</p>`
                  }
                  <p class="buttons">
                    ${!t.paused && button("Poll now", "", () => act("look"))}${" "}
                    <${Forget} button=${button} forget=${() => act("forget")} />
                  </p>
                </div>
              `
            }
            <div>
              <h3>Latest runs</h3>
              ${!last && html`<p class="quiet">It has started none yet.</p>`}
              ${t.past.toReversed().map(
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
                    <a href=${href("run", [p.runId])}>${clock(p.at)}</a>${" "}
                    ${looks ? "for" : "after"} ${visible(p.what)}
                    ${p.error && html` <span class="bad">${visible(p.error)}</span>`}
                  </p>
                `,
              )}
              <p>
                <a href=${href("workflows", [t.module, t.target])}>
                  The workflow, with all its runs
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

/** What it does now, in a few words. */
function State({ trigger: t }) {
  const waiting = t.waiting > 0 ? `, ${count(t.waiting, "run")} still to start` : "";
  if (t.paused) {
    return html`
      <span class=${t.reason ? "bad" : "wait"}>
        paused${t.pausedBy && ` by ${t.pausedBy}`}${t.reason && `: ${visible(t.reason)}`}${waiting}
      </span>
    `;
  }
  if (t.overdue && !t.trouble && !t.looked?.error) {
    return html`<span class="bad">${visible(t.overdue)}</span>`;
  }
  if (!fails(t) && t.looked?.warning) {
    return html`<span class="wait">${visible(t.looked.warning)}</span>`;
  }
  if (fails(t)) {
    return html`
      <span class="bad">
        ${visible(
          t.looked?.error
            ? `${t.looked.node ? `on ${t.looked.node}: ` : ""}${t.looked.error}`
            : t.trouble,
        )}
      </span>
    `;
  }
  const looked = t.looked?.at ? `polled ${since(t.looked.at)}` : "watches";
  return html`
    <span>
      ${looked}${waiting}
      ${t.looked?.waits && html`<span class="quiet">, ${visible(t.looked.waits)}</span>`}
    </span>
  `;
}

function Look({ look, trial }) {
  const found =
    look.runs > 0
      ? `${trial ? "It would start" : "It asked for"} ${count(look.runs, "run")}:`
      : look.error
        ? ""
        : "Nothing to start.";
  return html`
    <p>${clock(look.at)}${look.node && ` on ${look.node}`}. ${found}</p>
    ${look.error && html`<p class="bad">${visible(look.error)}</p>`}
    ${look.found.map((what, i) => html`<p key=${i}><code>${visible(what)}</code></p>`)}
    ${
      look.runs > look.found.length &&
      html`<p class="quiet">and ${(look.runs - look.found.length).toLocaleString("en")} more</p>`
    }
    ${look.waits && html`<p>It ${visible(look.waits)}</p>`}
    ${look.warning && html`<p class="wait">${visible(look.warning)}</p>`}
    ${look.notes.map((note) => html`<p key=${note} class="quiet">${visible(note)}</p>`)}
    ${
      look.output.length > 0 && html`<pre tabindex="0">${look.output.map(visible).join("\n")}</pre>`
    }
  `;
}

/** Asks first, because all that is there gets a run again. */
function Forget({ button, forget }) {
  const [asks, setAsks] = useState(false);
  if (!asks) return button("Forget", "Clear its state", () => setAsks(true));
  return html`
    <span role="alert">At its next poll, all that is there gets a run again.</span>
    ${button("Forget everything", "", () => {
      setAsks(false);
      forget();
    })}${" "}
    <button onClick=${() => setAsks(false)}>Keep</button>
  `;
}
