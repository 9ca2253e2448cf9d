// A run at the desk: how it stands, what came out, and what went in.

import { post, rootPath } from "../api.js";
import { html, useState } from "../view.js";
import { To, asked, byLink, useAsked } from "./router.js";
import { Given, Result } from "./result.js";
import { STATES, isOver, plainly, when } from "./text.js";

const ADDRESS = "coflux-desk-mail";

/** Returns the polling interval of a run. New runs are polled often, because many are short. */
function intervals() {
  let followUps = 2; // warnings travel with the log, which can arrive after the result
  return (run) => {
    if (!isOver(run.status)) return Date.now() - run.createdAt < 30_000 ? 700 : 3000;
    return followUps-- > 0 ? 2000 : run.mailTo && 15_000;
  };
}

function Mail({ run, changed }) {
  const [problem, setProblem] = useState("");
  const send = (event) => {
    event.preventDefault();
    const to = event.target.elements.to.value.trim();
    post(asked("/api/desk/mail"), { runId: run.runId, to, at: rootPath() }).then(
      () => {
        setProblem("");
        changed();
        localStorage.setItem(ADDRESS, to);
      },
      (error) => setProblem(plainly(error)),
    );
  };
  return html`
    <form onSubmit=${send}>
      <label for="to">Your mail address</label>
      <div class="beside-it">
        <input
          id="to"
          type="email"
          autocomplete="email"
          required
          defaultValue=${run.mailTo ?? localStorage.getItem(ADDRESS) ?? ""}
        />
        <button>Tell me when it is done</button>
      </div>
      <p class="problem" role="alert">${problem}</p>
      <p class="good" role="status">${run.mailTo && `A mail will go to ${run.mailTo}.`}</p>
    </form>
  `;
}

function Standing({ run }) {
  switch (run.status) {
    case "failed":
      return run.problem
        ? html`
          <p class="lines">${run.problem}</p>
          <p class="quiet">If you need help, give this number: ${run.runId}</p>
        `
        : html`
          <p>
            Something went
            wrong${
              run.given.some((value) => value.references.length > 0) &&
              ", perhaps because a file is not as expected"
            }.
            Ask the person who gave you the address, with this number: <b>${run.runId}</b>
          </p>
        `;
    case "gone":
      return html`<p>It is too long ago, so its result was removed.</p>`;
  }
  return (
    !isOver(run.status) &&
    html`
      <progress aria-label=${STATES[run.status]}></progress>
      <p>
        You can close this page. It goes on, and you find it here
        later${byLink && " in this browser"}.
      </p>
    `
  );
}

/** back is the address of the form, if the person may still start the workflow. */
export function Run({ id, back }) {
  const [version, setVersion] = useState(0);
  const [problem, setProblem] = useState("");
  const { value: run, error } = useAsked(
    asked("/api/desk/run", { runId: id }),
    intervals(),
    version,
  );
  const changed = () => setVersion((n) => n + 1);
  const stop = () =>
    confirm("Stop it? What it has done so far is not undone.") &&
    post(asked("/api/desk/stop"), { runId: id }).then(changed, (refusal) =>
      setProblem(plainly(refusal)),
    );
  const over = run && isOver(run.status);
  return html`
    ${error && html`<p class="away" role="alert">${plainly(error)}</p>`}
    ${
      run &&
      html`
        <div class=${`state ${run.status}`} role="status">
          <h2>${STATES[run.status]}</h2>
          <${Standing} run=${run} />
        </div>
        ${
          run.warnings &&
          html`
            <div class="state warnings" role="alert">
              <h2>Please check</h2>
              ${run.warnings.map((text) => html`<p key=${text}>${text}</p>`)}
            </div>
          `
        }
        ${!over && run.canMail && html`<${Mail} run=${run} changed=${changed} />`}
        ${
          run.mailFailed &&
          html`<p class="problem">The mail to ${run.mailTo} could not be sent yet.</p>`
        }
        ${run.result && html`<${Result} run=${run} />`}
        <h2>Started on ${when(run.createdAt)}</h2>
        <${Given} run=${run} />
      `
    }
    <p class="beside-it">
      ${
        back &&
        html`
          <${To} class="button" to=${back}>
            ${run?.status === "failed" ? "Change something and try again" : "Back to the form"}
          <//>
        `
      }
      ${run && !over && html`<button onClick=${stop}>Stop it</button>`}
    </p>
    <p class="problem" role="alert">${problem}</p>
  `;
}
