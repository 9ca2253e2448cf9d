// Repeats a step with other arguments, or hands in its result.

import { Exact, insist, sentence } from "../api.js";
import { useLack } from "../permissions.js";
import { pretty } from "../values.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";
import { mayForget } from "./confirm-rerun.js";

/** What a person has done in an attempt. */
export function repairText({ repair, by }) {
  const what = repair.handedIn
    ? "Result handed in"
    : repair.before
      ? `Arguments changed from ${repair.before}`
      : repair.arguments
        ? "Arguments added"
        : "Repaired";
  return `${what}${by ? ` by ${by}` : ""}${repair.note ? `: ${repair.note}` : ""}`;
}

/** The JSON text of what was typed. It is a text unless it is JSON, or begins like JSON and is none, which is refused. */
function typed(what, text, wasText) {
  if (wasText) return JSON.stringify(text);
  try {
    JSON.parse(text);
  } catch {
    if (!/^\s*[[{"]/.test(text)) return JSON.stringify(text);
    throw new Error(`${what} is not JSON. Texts and keys need double quotes: {"a": ["b", 1]}`);
  }
  return text;
}

/** Encoded data as JSON, undefined if it has a part that JSON has not. */
function plain(data) {
  if (data instanceof Exact) return data.text;
  if (data === null || typeof data !== "object") return JSON.stringify(data);
  const list = Array.isArray(data);
  const items = list
    ? data
    : data.type === "dict"
      ? data.items
      : "type" in data
        ? undefined
        : Object.entries(data).flat();
  const texts = items?.map(plain);
  if (
    !texts ||
    texts.includes(undefined) ||
    (!list && items.some((key, i) => i % 2 === 0 && typeof key !== "string"))
  ) {
    return undefined;
  }
  return list
    ? `[${texts.join(", ")}]`
    : `{${texts.flatMap((text, i) => (i % 2 ? [] : `${text}: ${texts[i + 1]}`)).join(", ")}}`;
}

/** What the field of an argument begins with: nothing if a line cannot hold it exactly, or if a secret may be hidden in it. */
function editable(v, wasText) {
  const text = v.type === "blob" ? "" : wasText && isText(v) ? v.data : (plain(v.data) ?? "");
  return /[\r\n]|\*\*\*/.test(text) ? "" : text;
}

const isText = (v) => typeof v.data === "string";
const shown = (v) =>
  v.type === "blob"
    ? "a large value"
    : isText(v)
      ? v.data
      : pretty(v.data, v.references).replace(/\s+/g, " ");

export function Repair({ workspace, run, step, doc }) {
  const [way, setWay] = useState("");
  const [given, setGiven] = useState({});
  const [note, setNote] = useState("");
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const lack = useLack("operate");
  const form = useRef(null);
  useLayoutEffect(() => {
    form.current?.scrollIntoView({ block: "nearest" });
    form.current?.querySelector("input").focus();
  }, [way]);
  useLayoutEffect(() => {
    if (problem) form.current?.querySelector(".problem").scrollIntoView({ block: "nearest" });
  }, [problem]);
  if (doc.items) return null;
  const firstRepair = (position) =>
    step.attempts.find((a) => a.repair?.arguments?.includes(position))?.repair;
  // What an earlier repair has put there does not count: it may have been a slip.
  const wasText = (position) =>
    firstRepair(position)
      ? firstRepair(position).texts?.includes(position)
      : isText(doc.arguments[position - 1]);
  const old =
    way === "arguments"
      ? Object.fromEntries(doc.arguments.map((v, i) => [i + 1, editable(v, wasText(i + 1))]))
      : {};
  const texts = { ...old, ...given };
  const choose = (next) => () => {
    setWay(next === way ? "" : next);
    setGiven({});
    setProblem("");
  };
  // What was given by hand before is sent again, because a repair drops the arguments that a failed one has added.
  const filled = Object.entries(texts).filter(
    ([key, text]) => text !== "" && (text !== old[key] || firstRepair(Number(key))),
  );
  const send = async (event) => {
    event.preventDefault();
    const change = () =>
      way === "result"
        ? { result: typed("The result", given.result ?? "") }
        : {
            arguments: Object.fromEntries(
              filled.map(([position, text]) => [
                position,
                typed(`Argument ${position}`, text, wasText(Number(position))),
              ]),
            ),
          };
    const ask = async (repeat) =>
      insist("/api/repair_step", {
        workspaceId: workspace,
        stepId: `${run}:${step.number}`,
        note,
        repeat,
        ...change(),
      });
    if (!(await mayForget(workspace, run, 1))) return;
    setBusy(true);
    try {
      const done = await ask(false).catch((error) => {
        if (error.code !== "would_repeat") throw error;
        return confirm(`${error.message.replace(/^t/, "T")}. Go on?`) && ask(true);
      });
      if (done) {
        choose("")();
        setNote("");
      }
    } catch (error) {
      setProblem(sentence(error));
    }
    setBusy(false);
  };
  const field = (key, label, placeholder) => html`
    <div class="field" key=${key}>
      <label for=${`repair-${key}`}>${label}</label>
      <input
        id=${`repair-${key}`}
        type="text"
        placeholder=${placeholder}
        value=${texts[key] ?? ""}
        onInput=${(event) => setGiven({ ...given, [key]: event.target.value })}
      />
    </div>
  `;
  return html`
    <p class="again">
      ${
        doc.arguments.length > 0 &&
        html`
          <button
            aria-expanded=${way === "arguments"}
            disabled=${lack !== ""}
            title=${lack}
            onClick=${choose("arguments")}
          >
            Other arguments…
          </button>${" "}
        `
      }
      <button
        aria-expanded=${way === "result"}
        disabled=${lack !== ""}
        title=${lack}
        onClick=${choose("result")}
      >
        Hand in the result…
      </button>
    </p>
    ${
      way &&
      html`
        <form class="repair" ref=${form} onSubmit=${send}>
          ${
            way === "result"
              ? field("result", "Result", 'a text, a number or JSON: {"paid": true}')
              : doc.arguments.map((v, i) =>
                  field(i + 1, `Argument ${i + 1}`, shown(v).slice(0, 200)),
                )
          }
          <div class="field">
            <label for="repair-note">Why</label>
            <input
              id="repair-note"
              type="text"
              maxlength="500"
              value=${note}
              onInput=${(event) => setNote(event.target.value)}
            />
          </div>
          <p class="quiet">
            ${way === "arguments" && "Only what you change is replaced. "}
            ${!step.over && "The present attempt is stopped. "}A workflow that has failed goes on
            afterwards.
          </p>
          <p class="problem" role="alert">${problem}</p>
          <p>
            <button class="primary" disabled=${busy || filled.length === 0}>
              ${way === "result" ? "Hand it in" : "Run the step"}
            </button>
          </p>
        </form>
      `
    }
  `;
}
