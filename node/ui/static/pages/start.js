// The form that starts a workflow. It is made of the annotations of its parameters.

import { get, insist, sentence, topic } from "../api.js";
import { Field, encode, kindOf, typed } from "../fields.js";
import { tell } from "../toasts.js";
import { useLive } from "../live.js";
import { plainJSON } from "../plain-json.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "../view.js";
import { Commands } from "./commands.js";
import { Recurring } from "./new-schedule.js";
import { Latest } from "./workflows.js";

export function Start({ workspace, module, target, like, recurring }) {
  const { value: flow, problem } = useLive(
    topic("workspaces", workspace, "workflows", module, target),
    30_000,
  );
  const latest = useLive(topic("workspaces", workspace, "workflows"), 5000).value?.[
    `${module}/${target}`
  ];
  const before = useArguments(workspace, like);
  const name = `${module}/${target}`;
  return html`
    <div class="page">
      <p class="crumbs"><a href=${href("workflows")}>Workflows</a> / ${module}</p>
      <div class="top">
        <h1>${target}</h1>
        ${latest && html`<${Latest} runs=${latest.runs} />`}
        <a class="button" href=${href("runs", [], { q: `workflow:${name}` })}>Show its runs</a>
      </div>
      ${
        flow?.parameters &&
        html`
          <${AtDesk}
            workspace=${workspace}
            module=${module}
            target=${target}
            files=${JSON.stringify(flow.parameters).includes('"title":"a file"')}
          />
        `
      }
      ${problem && html`<p class="problem">${problem}</p>`}
      ${flow?.instruction && html`<p class="prompt quiet">${flow.instruction}</p>`}
      ${
        flow &&
        !flow.parameters &&
        html`<p>No node serves this workflow now, so it cannot be started.</p>`
      }
      ${
        flow?.parameters &&
        before &&
        html`
          <${Form}
            key=${like}
            workspace=${workspace}
            module=${module}
            target=${target}
            parameters=${flow.parameters}
            before=${before}
            recurring=${recurring}
          />
        `
      }
    </div>
  `;
}

/** Leads to the form for colleagues, which also takes files. */
function AtDesk({ workspace, module, target, files }) {
  const name = useLive(topic("workspaces"), 30_000).value?.[workspace]?.name;
  return (
    name &&
    html`
      <p>
        <a
          class="button"
          href=${`do/${module}.${target}?${new URLSearchParams({ workspace: name })}`}
        >
          Open it at the desk
        </a>${" "}
        ${files && "It takes files, which you can choose there."}
      </p>
    `
  );
}

/** The arguments of an earlier run, to begin with; null until they are there. */
function useArguments(workspace, run) {
  const [found, setFound] = useState(run ? null : []);
  useEffect(() => {
    if (run) {
      get(topic("workspaces", workspace, "runs", run, "steps", "1")).then(
        (step) => setFound(step.arguments),
        () => setFound([]),
      );
    }
  }, [workspace, run]);
  return found;
}

function Form({ workspace, module, target, parameters, before, recurring }) {
  const form = useRef(null);
  const begun = useRef({}); // what the fields begin with, as the browser has it
  const [problems, setProblems] = useState({});
  const [named, setNamed] = useState({});
  const lack = useLack("submit");
  const [busy, setBusy] = useState(false);
  const fields = parameters.map((p, i) => {
    const field = kindOf(p.schema);
    const value = before[i] ? plainJSON(before[i]) : undefined;
    const start = typed(field, value);
    const kept = value === null || typeof value === "string" ? JSON.stringify(value) : undefined; // sent as it was until the field is edited
    return {
      ...p,
      id: `argument-${i}`,
      field,
      start,
      kept,
      empty:
        (start === "" ? kept : undefined) ?? p.default ?? (p.optional ? "the default" : undefined),
      lost: before[i] && value === undefined && before[i].data?.type !== "default",
    };
  });
  /** The JSON texts of what is filled in, by name, and what is wrong. */
  const read = () => {
    const given = {};
    const wrong = {};
    for (const f of fields) {
      const text = form.current.elements[f.id].value;
      try {
        if (f.kept !== undefined && text === begun.current[f.name]) given[f.name] = f.kept;
        else if (text.trim() !== "") given[f.name] = encode(f.field, text, f.start);
        else if (f.empty === undefined) wrong[f.name] = "This has no default, so it needs a value.";
      } catch (error) {
        wrong[f.name] = error.message;
      }
    }
    return { given, wrong };
  };
  useLayoutEffect(() => {
    // before anybody can press the button
    begun.current = Object.fromEntries(
      fields.map((f) => [f.name, form.current.elements[f.id].value]),
    );
    setNamed(read().given);
  }, []);
  const typing = () => {
    const { given, wrong } = read();
    setNamed(given);
    setProblems((old) => Object.fromEntries(Object.entries(old).filter(([name]) => wrong[name]))); // a mistake is not told before it is sent
  };
  const send = async (event) => {
    event.preventDefault();
    const { given, wrong } = read();
    setProblems(wrong);
    if (Object.keys(wrong).length > 0) {
      form.current.elements[fields.find((f) => wrong[f.name]).id].focus();
      return;
    }
    setBusy(true);
    try {
      const namedArguments = Object.fromEntries(
        Object.entries(given).map(([name, text]) => [name, ["json", text]]),
      );
      const run = await insist("/api/submit_workflow", {
        workspaceId: workspace,
        module,
        target,
        arguments: [],
        namedArguments,
      });
      if (run.warning) tell("Warning", `${run.warning}.`);
      location.hash = href("run", [run.runId]);
    } catch (error) {
      const field = Object.keys(error.details ?? {})
        .map((key) => key.match(/^namedArguments\.(.*)$/)?.[1])
        .find(Boolean);
      setProblems({ [field ?? ""]: field ? error.message : sentence(error) });
      setBusy(false);
    }
  };
  return html`
    <form ref=${form} class="start" onSubmit=${send} onInput=${typing}>
      ${fields.map(
        (f) => html`
          <div class="field" key=${f.name}>
            <label for=${f.id}>${f.name} <span class="quiet">${kindText(f)}</span></label>
            <${Field}
              id=${f.id}
              field=${f.field}
              start=${f.start}
              empty=${f.empty}
              describedby=${`${f.id}-problem`}
            />
            ${
              f.lost &&
              html`
                <small class="wait">
                  The earlier run had a file or an object of Python here, which cannot be typed.
                </small>
              `
            }
            <small class="problem" id=${`${f.id}-problem`} role="alert">${problems[f.name]}</small>
          </div>
        `,
      )}
      <p class="problem" role="alert">${problems[""]}</p>
      <p>
        <button class="primary" disabled=${busy || lack !== ""} title=${lack}>Run</button>${" "}
        <span class="quiet">${lack}</span>
      </p>
      <${Recurring}
        workspace=${workspace}
        module=${module}
        target=${target}
        open=${Boolean(recurring)}
        read=${read}
      />
      <${Commands}
        workspace=${workspace}
        module=${module}
        target=${target}
        named=${named}
        fields=${fields}
      />
    </form>
  `;
}

/** The annotation as a person writes it. */
function kindText({ annotation, empty }) {
  const text = (annotation ?? "")
    .replace(/^<class '(?:\w+\.)*(\w+)'>$/, "$1")
    .replace(/\btyping\./g, "");
  return [text, empty === undefined && "required"].filter(Boolean).join(", ");
}
