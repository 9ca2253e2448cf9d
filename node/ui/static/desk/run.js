// The desk's run view: status, result and inputs.

import { nodeURL, post, rootPath } from "../api.js";
import { confirmAction } from "../dialog.js";
import { html, useState } from "../view.js";
import { Inputs, Result } from "./result.js";
import { Link, apiPath, usePolling, viaLink } from "./router.js";
import { STATUS_LABELS, formatTime, friendlyError, isFinished } from "./text.js";

const EMAIL_STORAGE_KEY = "coflux-desk-mail";

/** Returns a polling interval function. New runs are polled often, because many are short. */
function createPollInterval() {
  let followUps = 2; // warnings are sent with the log, which can arrive after the result
  return (run) => {
    if (!isFinished(run.status)) return Date.now() - run.createdAt < 30_000 ? 700 : 3000;
    return followUps-- > 0 ? 2000 : run.mailTo && 15_000;
  };
}

/** @param {Props<{ run: API["DeskResult"] }>} props */
function EmailForm({ run, onChange }) {
  const [problem, setProblem] = useState("");
  const onSubmit = (event) => {
    event.preventDefault();
    const to = event.target.elements.to.value.trim();
    post(apiPath("/api/desk/mail"), { runId: run.runId, to, at: rootPath() }).then(
      () => {
        setProblem("");
        onChange();
        localStorage.setItem(EMAIL_STORAGE_KEY, to);
      },
      (error) => setProblem(friendlyError(error)),
    );
  };
  return html`
    <form onSubmit=${onSubmit}>
      <label for="to">Your email address</label>
      <div class="inline-row">
        <input
          id="to"
          type="email"
          autocomplete="email"
          required
          defaultValue=${run.mailTo ?? localStorage.getItem(EMAIL_STORAGE_KEY) ?? ""}
        />
        <button>Notify me when it is done</button>
      </div>
      <p class="problem" role="alert">${problem}</p>
      <p class="good" role="status">${run.mailTo && `An email will be sent to ${run.mailTo}.`}</p>
    </form>
  `;
}

/** @param {Props<{ run: API["DeskResult"] }>} props */
function StatusDetails({ run }) {
  switch (run.status) {
    case "failed":
      return run.problem
        ? html`
          <p class="lines">${run.problem}</p>
          <p class="muted">If you need help, quote this reference: ${run.runId}</p>
        `
        : html`
          <p>
            Something went
            wrong${
              run.given.some((value) => value.references.length > 0) &&
              ", perhaps because of a problem with a file"
            }.
            Contact the person who sent you the link, and quote this reference:${" "}
            <b>${run.runId}</b>
          </p>
        `;
    case "gone":
      return html`<p>This run has expired, and its result has been deleted.</p>`;
  }
  return (
    !isFinished(run.status) &&
    html`
      <progress aria-label=${STATUS_LABELS[run.status]}></progress>
      <p>
        You can close this page. The run will continue, and you can find it here
        later${viaLink && " in this browser"}.
      </p>
    `
  );
}

/** formURL is the URL of the form, if the user can still start the workflow. */
export function Run({ id, formURL }) {
  const [version, setVersion] = useState(0);
  const [problem, setProblem] = useState("");
  const { value: run, error } = usePolling(
    apiPath("/api/desk/run", { runId: id }),
    createPollInterval(),
    version,
  );
  const onChange = () => setVersion((n) => n + 1);
  const stop = async () =>
    (await confirmAction(
      "Stop it",
      "Stop it?",
      "Work that is already done will not be undone.",
      "Let it run",
    )) &&
    post(apiPath("/api/desk/stop"), { runId: id }).then(onChange, (failure) =>
      setProblem(friendlyError(failure)),
    );
  const finished = run && isFinished(run.status);
  return html`
    ${error && html`<p class="error-banner" role="alert">${friendlyError(error)}</p>`}
    ${
      run &&
      html`
        <div class=${`state ${run.status}`} role="status">
          <h2>${STATUS_LABELS[run.status]}</h2>
          <${StatusDetails} run=${run} />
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
        ${!finished && run.canMail && html`<${EmailForm} run=${run} onChange=${onChange} />`}
        ${
          run.mailFailed &&
          html`<p class="problem">The email to ${run.mailTo} could not be sent yet.</p>`
        }
        ${run.result && html`<${Result} run=${run} />`}
        <h2>Started on ${formatTime(run.createdAt)}</h2>
        <${Inputs} run=${run} />
      `
    }
    <p class="inline-row">
      ${
        formURL &&
        html`
          <${Link} class="button" to=${formURL}>
            ${run?.status === "failed" ? "Change something and try again" : "Back to the form"}
          <//>
        `
      }
      ${run && !finished && html`<button onClick=${stop}>Stop it</button>`}
      ${run?.runPath && html`<a href=${nodeURL(run.runPath)}>Open the run and its logs</a>`}
    </p>
    <p class="problem" role="alert">${problem}</p>
  `;
}
