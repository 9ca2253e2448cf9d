// The form that starts a workflow, generated from its parameters' annotations.

import { get, postIdempotent, topic } from "../api.js";
import { useForm } from "../form/fields.js";
import { readEntries } from "../form/read.js";
import { canShow, parameterEntry, takesFiles } from "../form/schema.js";
import { useDeniedReason } from "../permissions.js";
import { plainJSON } from "../plain-json.js";
import { href } from "../router.js";
import { showToast } from "../toasts.js";
import { isExpired } from "../values.js";
import { html, useEffect, useState } from "../view.js";
import { Commands } from "./commands.js";
import { NewSchedule, toNamedArguments } from "./new-schedule.js";
import { RefreshField, readRefresh } from "./refresh.js";

/**
 * help maps parameter names to their descriptions. like is a run whose arguments prefill the form. If
 * recurring is set, the form only creates a schedule.
 */
export function Start({ like, ...props }) {
  const previous = useArguments(props.workspace, like);
  return previous && html`<${Form} ...${props} previous=${previous} />`;
}

/** Returns an earlier run's arguments to prefill the form, or null while loading. */
function useArguments(workspace, run) {
  const [args, setArgs] = useState(run ? null : []);
  useEffect(() => {
    if (run) {
      get(topic("workspaces", workspace, "runs", run, "steps", "1")).then(
        (step) => setArgs(step.arguments),
        () => setArgs([]),
      );
    }
  }, [workspace, run]);
  return args;
}

/**
 * Prefills an entry with the argument of an earlier run, or says why it cannot.
 * @param {import("../form/schema.js").Entry} entry
 * @param {API["Value"] | undefined} earlier
 * @returns {import("../form/schema.js").Entry}
 */
function withEarlierValue(entry, earlier) {
  if (!earlier || earlier.data?.type === "default") return entry;
  if (isExpired(earlier)) return { ...entry, note: "The value from the earlier run has expired." };
  if (earlier.masked) {
    return { ...entry, note: "In the earlier run, this held a secret. Enter it again." };
  }
  const value = plainJSON(earlier, takesFiles(entry.field));
  if (value !== undefined) return { ...entry, value, isDefault: false };
  return { ...entry, note: "The value from the earlier run cannot be reused here." };
}

const PREVIEW_DELAY = 200; // ms without input before the commands are updated

/** @param {Props<{ parameters: API["Parameter"][], previous: API["Value"][] }>} props */
function Form({ workspace, module, target, parameters, help, scheduleCount, previous, recurring }) {
  const [named, setNamed] = useState({});
  const [edits, setEdits] = useState(0);
  const [refresh, setRefresh] = useState();
  const denied = useDeniedReason("submit");
  const [asJSON, setAsJSON] = useState({}); // by name, for objects
  const entries = parameters.map((p, i) => {
    const entry = {
      ...withEarlierValue(parameterEntry(p), previous[i]),
      id: `argument-${i}`,
      label: html`${p.name} <span class="muted">${typeHint(p)}</span>`,
      help: help.get(p.name),
    };
    if (entry.field.kind !== "object" || !canShow(entry.field, entry.value)) return entry;
    const toggle = html`
      <button type="button" class="link input-mode" onClick=${() => setAsJSON({ ...asJSON, [p.name]: !asJSON[p.name] })}>
        ${asJSON[p.name] ? "Use the fields instead" : "Enter JSON instead"}
      </button>
    `;
    return { ...entry, footer: toggle, asJSON: asJSON[p.name] };
  });
  const form = useForm(entries, { workspace });
  useEffect(() => {
    let isCurrent = true;
    const preview = async () => {
      const { values } = await readEntries(form.entries);
      if (isCurrent) setNamed(values);
    };
    const timer = setTimeout(preview, PREVIEW_DELAY);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [edits, asJSON, parameters]);
  const onInput = () => {
    setEdits(edits + 1);
    setRefresh(readRefresh(form.ref.current));
  };
  const start = async (values) => {
    const run = await postIdempotent("/api/submit_workflow", {
      workspaceId: workspace,
      module,
      target,
      arguments: [],
      namedArguments: toNamedArguments(values),
      refresh: readRefresh(form.ref.current),
    });
    if (run.warning) showToast("Warning", `${run.warning}.`);
    location.hash = href("run", [run.runId]);
  };
  return html`
    <form ref=${form.ref} class="start" novalidate onSubmit=${form.submitWith(start)} onInput=${onInput}>
      ${form.fields}
      ${
        !recurring &&
        html`
          <${RefreshField} />
          <p class="problem" role="alert">${form.problem}</p>
          <p>
            <button class="primary" disabled=${form.busy || denied !== ""} title=${denied}>Run</button>
            ${" "}<span class="muted">${denied}</span>
          </p>
        `
      }
      <${NewSchedule}
        workspace=${workspace}
        module=${module}
        target=${target}
        parameters=${parameters}
        scheduleCount=${scheduleCount}
        isPrimary=${Boolean(recurring)}
        form=${form}
      />
      ${
        !recurring &&
        html`
          <${Commands}
            workspace=${workspace}
            module=${module}
            target=${target}
            named=${named}
            fields=${entries}
            refresh=${refresh}
          />
        `
      }
    </form>
  `;
}

/**
 * Formats an annotation as it appears in source code.
 * @param {API["Parameter"]} parameter
 */
function typeHint({ annotation, optional, default: defaultJSON }) {
  const text = (annotation ?? "")
    .replace(/^<class '(?:\w+\.)*(\w+)'>$/, "$1")
    .replace(/\btyping\./g, "");
  return [text, !optional && !defaultJSON && "required"].filter(Boolean).join(", ");
}
