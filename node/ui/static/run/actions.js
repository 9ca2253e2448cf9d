// The actions on a run: Cancel, Dismiss, Compare, and a split button whose menu lists the retry and
// rerun options.

import { errorMessage, post } from "../api.js";
import { dismissRuns } from "../bulk/change.js";
import { focusContainer } from "../focus.js";
import { count } from "../format.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { undoable } from "../toasts.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";
import { confirmUnknown } from "./confirm-rerun.js";
import { useDetails } from "./details.js";
import { RepairDialog } from "./repair.js";
import {
  acceptChanges,
  acceptDifference,
  canResume,
  hasBadResults,
  keepBadResults,
  recomputeBadResults,
  rerunStep,
  rerunSteps,
  rerunWithOldCode,
  rerunWorkflow,
  reuseResult,
  wasStopped,
} from "./rerun.js";
import { SplitButton } from "./split-button.js";

/**
 * selected is the step that the inspector shows, if any.
 * @param {Props<{ unknown: API["UnknownEffect"][] }>} props
 */
export function Actions({ workspace, run, path, model, selected, unknown }) {
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const [repair, setRepair] = useState(null); // { step, mode }
  const denied = useDeniedReason("submit");
  const repairDenied = useDeniedReason("operate");
  const { doc } = useDetails(path, selected);
  const hasArguments = Boolean(selected?.argumentsText) || Boolean(doc?.arguments.length);
  const { root } = model;
  const buttons = useRef(null);
  const perform = (action) => async () => {
    if (buttons.current.contains(document.activeElement)) focusContainer(buttons.current);
    setBusy(true);
    setProblem("");
    await action().catch((error) => setProblem(errorMessage(error)));
    setBusy(false);
  };
  const force = Boolean(root.last.cleanupDeadline);
  const cancel = perform(() =>
    undoable(`${force ? "Ending the clean-up of" : "Cancelling"} ${model.name}`, () =>
      post("/api/cancel_execution", {
        workspaceId: workspace,
        executionId: `${run}:1:${root.last.number}`,
        ...(force && { force }),
      }),
    ),
  );

  const [dismissedAttempt, setDismissedAttempt] = useState(0);
  const hasFailed = root.finished && ["failed", "abandoned"].includes(root.state);
  useLayoutEffect(() => {
    if (model.metadata.dismissed) setDismissedAttempt(root.last.number);
  }, [model.metadata.dismissed]);
  const dismissed = dismissedAttempt === root.last.number;
  const dismiss = perform(async () => {
    await dismissRuns(workspace, [run]);
    setDismissedAttempt(root.last.number);
  });

  const canRerun = !model.metadata.valuesExpiredAt;
  const retry = canRerun &&
    root.finished &&
    root.state !== "completed" &&
    !root.client && {
      label: canResume(model) ? "Retry from failure" : "Retry",
      hint: canResume(model)
        ? "Keeps the results of the steps that succeeded"
        : "Runs all steps again. Workflows with durable=True or memo=True resume from the failure",
      denied,
      onClick: perform(async () => {
        if (await confirmUnknown(unknown)) await rerunWorkflow(workspace, run, model);
      }),
    };
  // Code from a notebook or script has no registered workflow.
  const newRun = !root.client &&
    !root.sent && {
      label: "Run again…",
      hint: "Opens the form for a new run",
      denied,
      shortcut: "r",
      href: href("workflows", [root.module, root.name], { like: run }),
    };
  const similar = model.cause?.similar ?? [];
  const rerunFailed = canRerun &&
    unknown.length === 0 &&
    similar.length > 1 && {
      label: `Run ${count(similar.length, "failed step")} again`,
      hint: "The workflow's own outcome does not change",
      denied,
      onClick: perform(() => rerunSteps(workspace, run, similar)),
    };
  const atBadResults = retry && wasStopped(model) && hasBadResults(model);
  const recompute = atBadResults && {
    label: "Recompute the results…",
    hint: "Runs those steps again with the current code",
    denied,
    onClick: perform(() => recomputeBadResults(workspace, run)),
  };
  const keep = atBadResults && {
    label: "Keep the results…",
    hint: "Continues with the results of the version that was rolled back",
    denied,
    onClick: perform(() => keepBadResults(workspace, run)),
  };
  const stopped = retry && wasStopped(model) && !atBadResults;
  const oldCode = stopped && {
    label: "Retry with the old code",
    hint: "Uses the deployed version that made the earlier calls",
    denied,
    onClick: perform(() => rerunWithOldCode(workspace, run)),
  };
  const reuse = stopped && {
    label: "Reuse the earlier result…",
    hint: "Skips the new call, because the earlier one has done its work",
    denied,
    onClick: perform(() => reuseResult(workspace, run)),
  };
  const acceptOne = stopped && {
    label: "Accept this difference…",
    hint: "Makes only the call that the error shows",
    denied,
    onClick: perform(() => acceptDifference(workspace, run)),
  };
  const accept = stopped && {
    label: "Accept the changes…",
    hint: "Makes all new calls, even if they repeat earlier ones",
    denied,
    onClick: perform(() => acceptChanges(workspace, run)),
  };
  const stepActions = (step) => [
    step.finished &&
      !(step === root && retry) && {
        label: "Run this step again",
        hint:
          step === root
            ? "Runs the workflow again, within this run"
            : "Steps that used its result keep the old result",
        denied,
        onClick: perform(() =>
          step === root ? rerunWorkflow(workspace, run, model) : rerunStep(workspace, run, step),
        ),
      },
    !step.items &&
      hasArguments && {
        label: "Change arguments…",
        hint: "Reruns the step, and resumes a failed workflow",
        denied: repairDenied,
        onClick: () => setRepair({ step, mode: "arguments" }),
      },
    !step.items && {
      label: step === root ? "End the run with a result…" : "Provide the result…",
      hint:
        step === root
          ? "The rest of the workflow does not run"
          : "Skips the step, and resumes a failed workflow",
      denied: repairDenied,
      onClick: () => setRepair({ step, mode: "result" }),
    },
  ];
  const decisions = [
    keep,
    atBadResults && { ...retry, hint: "Stops again while those results are bad" },
    oldCode,
    reuse,
    acceptOne,
    accept,
  ];
  const runActions = [...decisions, rerunFailed, retry && newRun].filter(Boolean);
  /** @type {Props<{ actions: object[] }>[]} */
  const sections = [{ title: "This run", actions: runActions }];
  // The card of an unknown outcome has the actions that are safe.
  const awaitsAnswer =
    unknown.some(({ stepId }) => stepId === `${run}:${selected?.number}`) ||
    (unknown.length > 0 && selected === root && hasFailed);
  if (canRerun && selected && !selected.replacedBy && !selected.client && !awaitsAnswer) {
    sections.push({
      title: `Step ${selected.number}: ${selected.call}`,
      actions: stepActions(selected).filter(Boolean),
    });
  }
  return html`
    <div class="actions" ref=${buttons}>
      ${
        !root.finished &&
        html`<button disabled=${busy || denied !== ""} title=${denied} onClick=${cancel}>${force ? "Force cancel" : "Cancel"}</button>`
      }
      ${
        hasFailed &&
        html`
          <button
            disabled=${busy || dismissed || denied !== ""}
            title=${denied || "A dismissed run does not count as an open failure"}
            onClick=${dismiss}
          >
            ${dismissed ? "Dismissed" : "Dismiss"}
          </button>
        `
      }
      <a
        class="button"
        href=${href("compare", [run])}
        title="Compare with the workflow's last successful run"
      >
        Compare
      </a>
      <${SplitButton}
        main=${recompute || retry || newRun || null}
        primary=${Boolean(retry) && unknown.length === 0}
        menuLabel="Rerun options"
        sections=${sections}
        busy=${busy}
      />
    </div>
    ${problem && html`<p class="problem" role="alert">${problem}</p>`}
    <${RoleNote} role="submit" action="Cancelling or rerunning a run" />
    ${
      repair &&
      html`
        <${RepairDialog}
          workspace=${workspace}
          run=${run}
          path=${path}
          ...${repair}
          onClose=${() => setRepair(null)}
        />
      `
    }
  `;
}
