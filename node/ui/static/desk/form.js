// The desk's workflow form.

import { postIdempotent } from "../api.js";
import { useForm } from "../form/fields.js";
import { joinObject } from "../form/read.js";
import { parameterEntry, takesFiles } from "../form/schema.js";
import { html } from "../view.js";
import { apiPath, navigate } from "./router.js";
import { friendlyError, title } from "./text.js";

/**
 * help maps parameter names to their docstring text. runURL(id) returns the URL of a run.
 * @param {Props<{ workflow: API["DeskWorkflow"] }>} props
 */
export function Form({ workflow: { workspaceId, module, target, parameters }, help, runURL }) {
  const entries = parameters.map((p) => ({
    ...parameterEntry(p),
    id: `field-${p.name}`,
    help: help.get(p.name),
  }));
  const form = useForm(entries, {
    workspace: workspaceId,
    label: (entry) => title(entry.name),
    apiPath,
    errorText: friendlyError,
  });
  const start = async (values) => {
    const { runId } = await postIdempotent(
      apiPath("/api/desk/start"),
      `${JSON.stringify({ workspaceId, module, target }).slice(0, -1)},"values":${joinObject(values)}}`,
    );
    navigate(runURL(runId));
  };
  const busyMessage = entries.some(({ field }) => takesFiles(field))
    ? "The run will start once the files are uploaded. Keep this page open."
    : "Starting…";
  return html`
    <form ref=${form.ref} onSubmit=${form.submitWith(start)} novalidate>
      ${form.fields}
      <p class="problem" role="alert">${form.problem}</p>
      <p class="inline-row">
        <button class="primary" disabled=${form.busy}>Start</button>
        <span class="muted" role="status">${form.busy && busyMessage}</span>
      </p>
    </form>
  `;
}
