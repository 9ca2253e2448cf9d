// Mistakes that the type check must catch. It fails if one of these lines is accepted.

import { get, post, postIdempotent, topic, withQuery } from "../static/api.js";
import { useCurrent, useLive } from "../static/live.js";
import { html } from "../static/view.js";

/** @param {Props<{ node: API["Node"] }>} props */
export async function Mistakes({ workspace, node }) {
  const { value } = useLive(workspace ? withQuery("/api/runs", { workspaceId: workspace }) : "");
  // @ts-expect-error: it is null until loaded
  value.runs;
  if (!value) return;
  const { runs, total } = value;
  // @ts-expect-error: it is not always present
  total.toLocaleString();
  // @ts-expect-error: runId
  runs.map((run) => html`<p>${run.runID}</p>`);
  const schedules = useCurrent(topic("workspaces", workspace, "schedules")).value;
  // @ts-expect-error: timezone
  Object.values(schedules ?? {}).map((s) => s.timeZone);
  // @ts-expect-error: diskFull
  node.diskFul;
  // @ts-expect-error: /api/nodes
  (await get("/api/node")).leader;
  // @ts-expect-error: limit
  withQuery("/api/runs", { workspaceId: workspace, limt: 1 });
  // @ts-expect-error: back
  post("/api/drain_node", { node: node.name, bak: true });
  const started = await postIdempotent("/api/run_schedule", { workspaceId: workspace, name: "a" });
  // @ts-expect-error: runId
  started.run;
}
