// The streams of a run: what its tasks hand over while they run, as it comes.

import { get, sentence, topic } from "../api.js";
import { live, useLive } from "../live.js";
import { refine } from "../router.js";
import { bytes, count } from "../format.js";
import { pretty } from "../values.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "../view.js";
import { Failure, Value } from "./value.js";

const LISTED = 200; // streams
const SHORT = 120; // characters of an item on its line

/** What each state means, and the state of a step that looks like it. */
const STATES = {
  open: ["open", "running"],
  paused: ["paused while its task is suspended", "queued"],
  complete: ["ended", "completed"],
  errored: ["ended: its task has failed", "failed"],
  cancelled: ["ended: its task was cancelled", "cancelled"],
  abandoned: ["ended: the node of its task was lost", "abandoned"],
  crashed: ["ended: the process of its task has crashed", "failed"],
  timeout: ["ended: there was no new item in time", "failed"],
  recurred: ["ended: its task was called again", "completed"],
};
const wordsOf = (state) => STATES[state]?.[0] ?? state;

/** A stream's state as a mark, in the colours and shapes of steps. */
const Mark = ({ state }) => html`
  <i class=${`state ${STATES[state]?.[1] ?? ""}`} title=${wordsOf(state)}></i>
`;

/** The streams of a run, the newest step first: { id, step, state }. */
export function streamsOf(steps) {
  return [...steps.values()]
    .sort((a, b) => b.number - a.number)
    .flatMap((step) => Object.entries(step.streams).map(([id, state]) => ({ id, step, state })));
}

/** All streams of a run, and the items of the one that the address names. */
export function Streams({ workspace, model, tabs, chosen }) {
  const streams = streamsOf(model.steps);
  const id = chosen ?? streams[0]?.id;
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="files">
        ${
          streams.length === 0 &&
          html`
            <p class="quiet">
              ${
                model.root.over
                  ? "No step has written a stream."
                  : "No step has written a stream yet."
              }${" "}
              A task with <code>yield</code> writes one.
            </p>
          `
        }
        ${streams.slice(0, LISTED).map(
          (s) => html`
            <button
              key=${s.id}
              class="file"
              aria-pressed=${s.id === id}
              onClick=${() => refine({ stream: s.id })}
            >
              <span>
                <${Mark} state=${s.state} /> ${s.step.name}${" "}
                <span class="quiet">step ${s.step.number}</span>
              </span>
              <span class="quiet">${s.id}</span>
            </button>
          `,
        )}
        ${
          streams.length > LISTED &&
          html`
            <p class="quiet">
              and ${count(streams.length - LISTED, "stream")} more, of earlier steps
            </p>
          `
        }
      </div>
    </div>
    <section class="inspector filled" aria-label="Selected stream">
      ${
        id &&
        html`
          <h2>Stream <code>${id}</code></h2>
          <${Items} key=${id} workspace=${workspace} id=${id} />
        `
      }
    </section>
  `;
}

/**
 * How a stream stands, and its newest items. They are read once a second, however fast they come, and without counting as a reader. The list stays as it
 * is while a person looks at earlier items.
 */
export function Items({ workspace, id }) {
  const path = topic("workspaces", workspace, "streams", id);
  const ended =
    live(path).value.value?.state in STATES &&
    !["open", "paused"].includes(live(path).value.value.state);
  const { value: newest, problem } = useLive(path, ended ? 30_000 : 1000);
  const [held, hold] = useState(null); // a part that stays
  const [failed, setFailed] = useState("");
  const box = useRef(null);
  const shown = held ?? newest;
  const bottom = () => {
    if (box.current) box.current.scrollTop = box.current.scrollHeight;
  };
  useLayoutEffect(bottom, [shown]);
  useEffect(() => {
    if (!box.current || held) return undefined;
    const sizes = new ResizeObserver(bottom);
    sizes.observe(box.current);
    return () => sizes.disconnect();
  }, [Boolean(shown), held]);
  if (!shown) return html`<p class=${problem ? "problem" : "quiet"}>${problem || "Loading…"}</p>`;
  const { first, items } = shown;
  const earlier = () =>
    get(`${path}?before=${first}`).then(
      (part) => {
        hold(part);
        setFailed("");
      },
      (error) => setFailed(sentence(error)),
    );
  const scrolled = ({ target: t }) => {
    if (!held && t.scrollHeight - t.scrollTop - t.clientHeight > 30) hold(newest);
  };
  return html`
    <div class="stream">
      <p class="facts">
        <span>
          <${Mark} state=${newest.state} /> <b>${count(newest.length, "item")}</b>,${" "}
          ${wordsOf(newest.state)}
        </span>
        <span class="quiet" title=${newest.writer.executionId}>
          written by ${newest.writer.target}
        </span>
      </p>
      ${(problem || failed) && html`<p class="problem">${problem || failed}</p>`}
      ${newest.error && html`<${Failure} error=${newest.error} />`}
      ${
        items.length > 0 &&
        newest.length > items.length &&
        html`
          <p class="parts">
            <span class="quiet">
              ${first.toLocaleString("en")} to ${(first + items.length - 1).toLocaleString("en")}
            </span>
            <button disabled=${first === 0} onClick=${earlier}>Earlier</button>
            <button aria-pressed=${!held} onClick=${() => hold(null)}>
              ${ended ? "Last" : held ? "Follow" : "Following"}
            </button>
          </p>
        `
      }
      ${
        items.length === 0 &&
        newest.state === "open" &&
        html`
          <p class="quiet">
            Without a buffer, the next item is made when somebody reads the stream. This page does
            not count as a reader.
          </p>
        `
      }
      <div class="items" ref=${box} onScroll=${scrolled} tabindex="0" role="log" aria-label="Items">
        ${items.map(
          (value, i) => html`<${Item} key=${first + i} number=${first + i} value=${value} />`,
        )}
      </div>
    </div>
  `;
}

/** One item on a line. What does not fit is unfolded. */
function Item({ number, value }) {
  const [open, setOpen] = useState(false);
  const text = value.type === "blob" ? bytes(value.size) : pretty(value.data, value.references);
  const line = text
    .replace(/([[{(])\n\s*/g, "$1")
    .replace(/,?\n\s*([\]})])/g, "$1")
    .replace(/\n\s*/g, " ");
  const short = line.length > SHORT ? `${line.slice(0, SHORT)}…` : line;
  const head = html`<span>${number.toLocaleString("en")}</span><code>${short}</code>`;
  if (value.type !== "blob" && short === text) return html`<div class="item">${head}</div>`;
  return html`
    <details onToggle=${(event) => setOpen(event.target.open)}>
      <summary class="item">${head}</summary>
      ${open && html`<${Value} value=${value} />`}
    </details>
  `;
}
