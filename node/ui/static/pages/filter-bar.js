// The filter line of the runs, with chips that write into it, and the lines that were saved in this browser.

import { topic } from "../api.js";
import { factOf, toggled, withFact, wordsOf } from "../filter.js";
import { useLive } from "../live.js";
import { refine } from "../router.js";
import { html, useEffect, useRef, useState } from "../view.js";

const STATES = { failed: "Failed", running: "Running", waiting: "Waiting for you" };
const TIMES = {
  "1h": "The last hour",
  today: "Today",
  yesterday: "Since yesterday",
  "7d": "The last 7 days",
  "30d": "The last 30 days",
};
const SELDOM = 60_000;

/** runs are those in view: the chips offer their people and labels. */
export function Line({ workspace, line, runs, flows }) {
  const [typed, setTyped] = useState(line);
  const timer = useRef(0);
  const sent = useRef(null); // what was typed and is in the address now: the field goes on, with its spaces
  useEffect(() => {
    if (line !== sent.current) setTyped(line);
    sent.current = null;
  }, [line]);
  useEffect(() => () => clearTimeout(timer.current), []); // or it would write into the address of the next view
  const type = (event) => {
    const text = event.target.value;
    setTyped(text);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => refine({ q: (sent.current = text.trim()) }), 250);
  };
  const nodes = useLive("/api/nodes", SELDOM).value?.nodes ?? [];
  const deployed = Object.entries(
    useLive(topic("workspaces", workspace, "deployments"), SELDOM).value ?? {},
  );
  const named = Object.values(flows ?? {}).map((f) => f.target);
  const words = wordsOf(line);
  return html`
    <div class="filter">
      <input
        id="filter"
        type="search"
        aria-label="Filter"
        placeholder="failed 4711 by:ann since:2d"
        spellcheck="false"
        autocomplete="off"
        value=${typed}
        onInput=${type}
      />
      ${Object.entries(STATES).map(
        ([state, text]) => html`
          <button
            key=${state}
            class="chip"
            aria-pressed=${words.includes(state)}
            onClick=${() => refine({ q: toggled(line, state) })}
          >
            <i class=${`state ${state}`}></i>${text}
          </button>
        `,
      )}
      <${Fact}
        line=${line}
        name="workflow"
        title="Workflow"
        values=${Object.values(flows ?? {}).map((f) =>
          named.filter((n) => n === f.target).length > 1 ? `${f.module}/${f.target}` : f.target,
        )}
      />
      <${Fact} line=${line} name="by" title="Person" values=${runs.map((r) => r.by)} />
      <${Fact} line=${line} name="node" title="Node" values=${nodes.map((n) => n.name)} />
      <${Fact}
        line=${line}
        name="version"
        title="Version"
        values=${deployed.flatMap(([name, d]) =>
          d.versions.slice(0, 20).map((v) => `${name}@${v.version}`),
        )}
      />
      <${Fact}
        line=${line}
        name="label"
        title="Label"
        values=${runs.flatMap((r) => Object.entries(r.labels ?? {}).map((pair) => pair.join("=")))}
      />
      <${Fact} line=${line} name="since" title="Time" values=${Object.keys(TIMES)} texts=${TIMES} />
      <${Saved} workspace=${workspace} line=${line} />
    </div>
  `;
}

/** A chip that puts a fact into the line, such as by:ann, or takes it out. It is not there if there is nothing to choose. */
function Fact({ line, name, title, values, texts = {} }) {
  const given = factOf(line, name);
  const choice = [
    ...new Set([
      given,
      ...(name === "since"
        ? values
        : values.slice().sort((a, b) => String(a).localeCompare(b, undefined, { numeric: true }))),
    ]),
  ].filter(Boolean);
  if (choice.length === 0) return null;
  return html`
    <select
      class=${given ? "chip given" : "chip"}
      aria-label=${title}
      value=${given}
      onChange=${(event) => refine({ q: withFact(line, name, event.target.value) })}
    >
      <option value="">${given ? `${title}: any` : title}</option>
      ${choice.map(
        (value) => html`<option key=${value} value=${value}>${texts[value] ?? value}</option>`,
      )}
    </select>
  `;
}

/** Lines that this browser remembers. */
function Saved({ workspace, line }) {
  const key = `lines ${workspace}`;
  const [lines, setLines] = useState(() => remembered(key));
  useEffect(() => setLines(remembered(key)), [key]);
  const keep = (changed) => {
    setLines(changed);
    try {
      localStorage.setItem(key, JSON.stringify(changed));
    } catch {
      /* the browser keeps nothing: the lines are there until the page is closed */
    }
  };
  return html`
    ${lines.map(
      (saved) => html`
        <button
          key=${saved}
          class="chip saved"
          aria-pressed=${saved === line}
          onClick=${() => refine({ q: saved === line ? "" : saved })}
        >
          ${saved}
        </button>
      `,
    )}
    ${
      line &&
      html`
        <button
          class="plain"
          onClick=${() =>
            keep(lines.includes(line) ? lines.filter((l) => l !== line) : [...lines, line])}
        >
          ${lines.includes(line) ? "Forget this view" : "Save this view"}
        </button>
      `
    }
  `;
}

function remembered(key) {
  try {
    return JSON.parse(localStorage.getItem(key) ?? "[]");
  } catch {
    return [];
  }
}
