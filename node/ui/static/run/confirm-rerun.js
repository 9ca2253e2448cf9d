// Asks before a step of a durable run is run again, if that forgets a failure that it has handled.

import { get, topic } from "../api.js";

/** Returns whether to go ahead. */
export async function mayForget(workspace, run, step) {
  const found = await get(
    topic("workspaces", workspace, "runs", run, "steps", step, "observations"),
  ).catch(() => null);
  if (!found?.handledFailure || found.strict) return true;
  return confirm(
    `In run ${run}, ${found.handledFailure}. If that step succeeds now, the workflow takes its other path as well. Continue?`,
  );
}
