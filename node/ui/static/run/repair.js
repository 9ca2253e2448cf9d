// Repeats a step with other arguments, or hands in its result.

import { insist, sentence } from "../api.js";
import { useLack } from "../rights.js";
import { pretty } from "../values.js";
import { html, useState } from "../view.js";

/** What a person has done in an attempt. */
export function repairText({ repair, by }) {
  const what = repair.handedIn ? "Result handed in" : repair.before ? `Arguments changed from ${repair.before}` : repair.arguments ? "Arguments added" : "Repaired";
  return `${what}${by ? ` by ${by}` : ""}${repair.note ? `: ${repair.note}` : ""}`;
}

/** The JSON text of what was typed. It is a text unless it is JSON, or begins like a list or an object: then the node says what is wrong with it. */
function typed(text, wasText) {
  if (wasText) return JSON.stringify(text);
  try { JSON.parse(text); } catch { return /^\s*[[{"]/.test(text) ? text : JSON.stringify(text); }
  return text;
}

const isText = (v) => typeof v.data === "string";
const shown = (v) => (v.type === "blob" ? "a large value" : isText(v) ? v.data : pretty(v.data, v.references).replace(/\s+/g, " "));

export function Repair({ workspace, run, step, doc }) {
  const [way, setWay] = useState("");
  const [given, setGiven] = useState({});
  const [note, setNote] = useState("");
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const lack = useLack("operate");
  if (doc.items) return null;
  const choose = (next) => () => { setWay(next === way ? "" : next); setGiven({}); setProblem(""); };
  const filled = Object.entries(given).filter(([, text]) => text !== "");
  const send = async (event) => {
    event.preventDefault();
    const change = way === "result" ? { result: typed(given.result ?? "") }
      : { arguments: Object.fromEntries(filled.map(([position, text]) => [position, typed(text, isText(doc.arguments[position - 1]))])) };
    const ask = (repeat) => insist("/api/repair_step", { workspaceId: workspace, stepId: `${run}:${step.number}`, note, repeat, ...change });
    setBusy(true);
    try {
      const done = await ask(false).catch((error) => {
        if (error.code !== "would_repeat") throw error;
        return confirm(`${error.message.replace(/^t/, "T")}. Go on?`) && ask(true);
      });
      if (done) { choose("")(); setNote(""); }
    } catch (error) { setProblem(sentence(error)); }
    setBusy(false);
  };
  const field = (key, label, placeholder) => html`<div class="field" key=${key}><label for=${`repair-${key}`}>${label}</label>
    <input id=${`repair-${key}`} type="text" placeholder=${placeholder} value=${given[key] ?? ""} onInput=${(event) => setGiven({ ...given, [key]: event.target.value })} /></div>`;
  return html`<p class="again">${doc.arguments.length > 0 && html`<button aria-expanded=${way === "arguments"} disabled=${lack !== ""} title=${lack} onClick=${choose("arguments")}>Other arguments…</button> `}
      <button aria-expanded=${way === "result"} disabled=${lack !== ""} title=${lack} onClick=${choose("result")}>Hand in the result…</button></p>
    ${way && html`<form class="repair" onSubmit=${send}>
      ${way === "result" ? field("result", "Result", 'a text, a number or JSON: {"paid": true}') : doc.arguments.map((v, i) => field(i + 1, `Argument ${i + 1}`, shown(v).slice(0, 200)))}
      <div class="field"><label for="repair-note">Why</label><input id="repair-note" type="text" maxlength="500" value=${note} onInput=${(event) => setNote(event.target.value)} /></div>
      <p class="quiet">${way === "arguments" && "Empty fields stay as they are. "}${!step.over && "The present attempt is stopped. "}A workflow that has failed goes on afterwards.</p>
      <p class="problem" role="alert">${problem}</p>
      <p><button class="primary" disabled=${busy || filled.length === 0}>${way === "result" ? "Hand it in" : "Run the step"}</button></p>
    </form>`}`;
}
