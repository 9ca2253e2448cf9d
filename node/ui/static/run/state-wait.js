// Explains that a run, or a workflow that it has called, is waiting for a state lock.

import { withQuery } from "../api.js";
import { useLive } from "../live.js";
import { href } from "../router.js";
import { html } from "../view.js";
import { WaitReason } from "./wait-reason.js";

export function StateWait({ workspace, run }) {
  const path = withQuery("/api/why", { workspaceId: workspace, runId: run });
  const cause = useLive(path, 5000).value?.causes.find((c) => c.kind === "state");
  if (!cause) return null;
  return html`
    <div class="outcome waiting">
      <div>
        <h2>Waiting for another run</h2>
        <${WaitReason} cause=${cause} />
      </div>
      <span class="buttons">
        <a class="button" href=${href("state")}>State</a>
      </span>
    </div>
  `;
}
