// The buttons that continue the failed runs of a group.

import { BulkButton } from "../bulk/button.js";
import { describeRecomputation } from "../run/rerun.js";
import { html } from "../view.js";

/**
 * A plain retry would stop again at the results of a bad version, so such a group gets the two decisions
 * instead. The other props are those of BulkButton.
 * @param {Props<{ group: import("./groups.js").MergedGroup }>} props
 */
export function RetryButtons({ group, children, ...bulk }) {
  const { stoppedByRollback: rollback, run } = group;
  if (!rollback) return html`<${BulkButton} ...${bulk} action="retry">${children}<//>`;
  const recompute = {
    verb: "Recompute",
    effect:
      "The steps with results of the version that was rolled back run again, with their side effects.",
    explain: async () =>
      `For example, in run ${run.runId}: ${await describeRecomputation(bulk.workspace, run.runId)}`,
    fields: { accept: rollback, repeatSteps: true },
  };
  const keep = {
    verb: "Continue",
    effect: "The runs continue with the results of the version that was rolled back.",
    fields: { reuse: rollback },
  };
  return html`
    <${BulkButton} ...${bulk} action="retry" decision=${recompute} primary>Recompute<//>
    <${BulkButton} ...${bulk} action="retry" decision=${keep} primary=${false}>Keep results<//>
  `;
}
