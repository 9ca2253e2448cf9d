// The form that starts a workflow, generated from its parameters' annotations.

import { errorMessage, get, postIdempotent, topic } from "../api.js";
import { Field, encode, fieldForSchema, toInputValue } from "../fields.js";
import { withCodeSpans } from "../markdown.js";
import { ObjectField, canShow, objectMembers, readObject } from "../object-field.js";
import { useDeniedReason } from "../permissions.js";
import { plainJSON } from "../plain-json.js";
import { href } from "../router.js";
import { showToast } from "../toasts.js";
import { isExpired } from "../values.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "../view.js";
import { Commands } from "./commands.js";
import { NewSchedule } from "./new-schedule.js";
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

/** @param {Props<{ parameters: API["Parameter"][], previous: API["Value"][] }>} props */
function Form({ workspace, module, target, parameters, help, scheduleCount, previous, recurring }) {
  const form = useRef(null);
  const initialValues = useRef({}); // as normalized by the browser
  const [problems, setProblems] = useState({});
  const [named, setNamed] = useState({});
  const [refresh, setRefresh] = useState();
  const denied = useDeniedReason("submit");
  const [busy, setBusy] = useState(false);
  const [asJSON, setAsJSON] = useState({}); // by name, for objects
  const fields = parameters.map((p, i) => {
    const field = fieldForSchema(p.schema);
    const value = previous[i] && !previous[i].masked ? plainJSON(previous[i]) : undefined;
    const initial = toInputValue(field, value);
    // Sent unchanged unless the field is edited.
    const original =
      value === null || typeof value === "string" ? JSON.stringify(value) : undefined;
    const members = objectMembers(p.schema);
    return {
      ...p,
      value,
      members: members && canShow(members, value) ? members : null,
      id: `argument-${i}`,
      field,
      initial,
      original,
      fallback:
        (initial === "" ? original : undefined) ??
        p.default ??
        (p.optional ? "the default" : undefined),
      expired: isExpired(previous[i]),
      masked: previous[i]?.masked,
      unsupported: previous[i] && value === undefined && previous[i].data?.type !== "default",
    };
  });
  const showsMembers = (f) => f.members && !asJSON[f.name];
  /** Returns the entered values as JSON and the validation errors, both keyed by name. */
  const readArguments = () => {
    const values = {};
    const errors = {};
    let firstInvalid; // the ID of an input
    for (const f of fields) {
      const text = form.current.elements[f.id].value;
      try {
        if (showsMembers(f)) {
          const object = readObject(
            { ...f, optional: f.fallback !== undefined },
            `${f.id}-members`,
            f.value,
          );
          if (object !== undefined) values[f.name] = object;
        } else if (f.original !== undefined && text === initialValues.current[f.name]) {
          values[f.name] = f.original;
        } else if (text.trim() !== "") {
          values[f.name] = encode(f.field, text, f.initial);
        } else if (f.fallback === undefined) {
          throw new Error("This field is required.");
        }
      } catch (error) {
        errors[f.name] = error.message;
        firstInvalid ??= error.inputId ?? f.id;
      }
    }
    return { values, errors, firstInvalid };
  };
  // Runs before the user can submit.
  useLayoutEffect(() => {
    initialValues.current = Object.fromEntries(
      fields.map((f) => [f.name, form.current.elements[f.id].value]),
    );
  }, []);
  useLayoutEffect(() => setNamed(readArguments().values), [asJSON]);
  const onInput = () => {
    const { values, errors } = readArguments();
    setNamed(values);
    setRefresh(readRefresh(form.current));
    // New errors only appear on submit.
    setProblems((old) => Object.fromEntries(Object.entries(old).filter(([name]) => errors[name])));
  };
  const onSubmit = async (event) => {
    event.preventDefault();
    const { values, errors, firstInvalid } = readArguments();
    setProblems(errors);
    if (firstInvalid) {
      form.current.elements[firstInvalid].focus();
      return;
    }
    setBusy(true);
    try {
      const namedArguments = Object.fromEntries(
        Object.entries(values).map(([name, text]) => [name, ["json", text]]),
      );
      const run = await postIdempotent("/api/submit_workflow", {
        workspaceId: workspace,
        module,
        target,
        arguments: [],
        namedArguments,
        refresh: readRefresh(form.current),
      });
      if (run.warning) showToast("Warning", `${run.warning}.`);
      location.hash = href("run", [run.runId]);
    } catch (error) {
      const field = Object.keys(error.details ?? {})
        .map((key) => key.match(/^namedArguments\.(.*)$/)?.[1])
        .find(Boolean);
      setProblems({ [field ?? ""]: field ? error.message : errorMessage(error) });
      setBusy(false);
    }
  };
  return html`
    <form ref=${form} class="start" onSubmit=${onSubmit} onInput=${onInput}>
      ${fields.map(
        (f) => html`
          <div class="field" key=${f.name}>
            <label for=${f.id}>${f.name} <span class="muted">${typeHint(f)}</span></label>
            <div hidden=${showsMembers(f)}>
              <${Field}
                id=${f.id}
                field=${f.field}
                initial=${f.initial}
                fallback=${f.fallback}
                describedBy=${`${f.id}-help ${f.id}-problem`}
              />
            </div>
            ${
              f.members &&
              html`
                <div hidden=${!showsMembers(f)}>
                  <${ObjectField}
                    id=${`${f.id}-members`}
                    name=${f.name}
                    members=${f.members}
                    initial=${f.value}
                    describedBy=${`${f.id}-help ${f.id}-problem`}
                  />
                </div>
                <button type="button" class="link input-mode" onClick=${() => setAsJSON({ ...asJSON, [f.name]: !asJSON[f.name] })}>
                  ${showsMembers(f) ? "Enter JSON instead" : "Use the fields instead"}
                </button>
              `
            }
            <small class="muted" id=${`${f.id}-help`}>${withCodeSpans(help.get(f.name))}</small>
            ${
              f.unsupported &&
              html`
                <small class="wait">
                  ${
                    f.expired
                      ? "The value from the earlier run has expired."
                      : f.masked
                        ? "In the earlier run, this held a secret. Enter it again."
                        : "In the earlier run, this was a file or a Python object, which cannot be entered as text."
                  }
                </small>
              `
            }
            <small class="problem" id=${`${f.id}-problem`} role="alert">${problems[f.name]}</small>
          </div>
        `,
      )}
      ${
        !recurring &&
        html`
          <${RefreshField} />
          <p class="problem" role="alert">${problems[""]}</p>
          <p>
            <button class="primary" disabled=${busy || denied !== ""} title=${denied}>Run</button>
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
        readArguments=${readArguments}
      />
      ${
        !recurring &&
        html`
          <${Commands}
            workspace=${workspace}
            module=${module}
            target=${target}
            named=${named}
            fields=${fields}
            refresh=${refresh}
          />
        `
      }
    </form>
  `;
}

/** Formats an annotation as it appears in source code. */
function typeHint({ annotation, fallback }) {
  const text = (annotation ?? "")
    .replace(/^<class '(?:\w+\.)*(\w+)'>$/, "$1")
    .replace(/\btyping\./g, "");
  return [text, fallback === undefined && "required"].filter(Boolean).join(", ");
}
