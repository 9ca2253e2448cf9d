// Runs periods as a backfill, after the user has confirmed its plan.

import { post, postIdempotent } from "../api.js";
import { showDialog } from "../dialog.js";
import { count } from "../format.js";
import { showToast } from "../toasts.js";
import { html } from "../view.js";

const MAX_PLANNED_LABELS = 6;
const PLAN_EXTRA_TIME = 20_000; // ms for which the node may read archived runs

function leftOutText(plans) {
  const reasons = plans.flatMap((plan) => plan.leftOut ?? []);
  return reasons
    .map((left) => `${count(left.count, "period")} left out: ${left.reason}`)
    .join("\n");
}

function PlannedWorkflow({ module, target, periods, conditional, uncached }) {
  const labels = periods
    .slice(0, MAX_PLANNED_LABELS)
    .map((period) => period.label || "no arguments");
  if (periods.length > labels.length) labels.push(`and ${periods.length - labels.length} more`);
  return html`
    <li>
      <b>${module}/${target}</b>${periods.length > 0 && `: ${labels.join(", ")}`}
      ${conditional > 0 && html`<p class="muted">${count(conditional, "period")} will run only if the inputs change.</p>`}
      ${uncached?.length > 0 && html`<p class="wait">Not cached, so they run again: ${uncached.join(", ")}</p>`}
    </li>
  `;
}

/**
 * Plans a backfill for each request, asks, and starts them. Resolves to their names.
 * @param {RequestBody<"/api/backfill_periods">[]} requests
 */
export async function runPeriods(requests) {
  const plans = await Promise.all(
    requests.map((request) =>
      post("/api/backfill_periods", { ...request, dryRun: true }, PLAN_EXTRA_TIME),
    ),
  );
  const total = plans.reduce((sum, plan) => sum + plan.total, 0);
  if (total === 0) {
    const running = plans.filter((plan) => plan.exists).map((plan) => plan.name);
    if (running.length > 0) return running;
    showToast("Nothing to run", leftOutText(plans));
    return [];
  }
  const workflows = plans.flatMap((plan) => plan.workflows);
  const answer = await showDialog({
    action: "Start backfill",
    question: `Run ${count(total, "period")}?`,
    details: leftOutText(plans),
    fields: html`
      <ol class="period-plan">
        ${workflows.map((workflow, i) => html`<${PlannedWorkflow} key=${i} ...${workflow} />`)}
      </ol>
    `,
  });
  if (!answer) return [];
  const names = [];
  for (const request of requests.filter((_, i) => plans[i].total > 0)) {
    names.push((await postIdempotent("/api/backfill_periods", request, PLAN_EXTRA_TIME)).name);
  }
  return names;
}
