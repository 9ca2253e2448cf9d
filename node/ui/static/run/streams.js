// The streams of a run: a live view of the items that its tasks yield.

import { errorMessage, get, topic } from "../api.js";
import { bytes, count } from "../format.js";
import { live, useLive } from "../live.js";
import { updateQuery } from "../router.js";
import { Truncated } from "../truncated.js";
import { valueText } from "../values.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "../view.js";
import { Failure, Value } from "./value.js";

const MAX_STREAMS = 200;
const MAX_LINE_LENGTH = 120; // characters

/** Each stream state's label, and the step state whose icon it uses. */
const STATES = {
  open: ["open", "running"],
  paused: ["paused while its task is suspended", "queued"],
  complete: ["ended", "completed"],
  errored: ["ended: its task failed", "failed"],
  cancelled: ["ended: its task was cancelled", "cancelled"],
  abandoned: ["ended: its task's node was lost", "abandoned"],
  crashed: ["ended: its task's process crashed", "failed"],
  timeout: ["ended: timed out waiting for the next item", "failed"],
  recurred: ["ended: its task was called again", "completed"],
};
const stateLabel = (state) => STATES[state]?.[0] ?? state;

/** A stream's state, in the colors and shapes used for steps. */
const StateIcon = ({ state }) => html`
  <i class=${`state ${STATES[state]?.[1] ?? ""}`} title=${stateLabel(state)}></i>
`;

/** Returns a run's streams as { id, step, state }, newest step first. */
export function listStreams(steps) {
  return [...steps.values()]
    .sort((a, b) => b.number - a.number)
    .flatMap((step) => Object.entries(step.streams).map(([id, state]) => ({ id, step, state })));
}

/** Lists a run's streams, and the items of the one selected in the URL. */
export function Streams({ workspace, model, tabs, selectedId }) {
  const streams = listStreams(model.steps);
  const id = selectedId ?? streams[0]?.id;
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="files">
        ${
          streams.length === 0 &&
          html`
            <p class="muted">
              ${
                model.root.finished
                  ? "No step has written a stream."
                  : "No step has written a stream yet."
              }${" "}
              Tasks write streams with <code>yield</code>.
            </p>
          `
        }
        <${Truncated}
          items=${streams}
          limit=${MAX_STREAMS}
          noun="stream"
          row=${(s) => html`
            <button
              key=${s.id}
              class="file"
              aria-pressed=${s.id === id}
              onClick=${() => updateQuery({ stream: s.id })}
            >
              <span>
                <${StateIcon} state=${s.state} /> ${s.step.name}${" "}
                <span class="muted">step ${s.step.number}</span>
              </span>
              <span class="muted">${s.id}</span>
            </button>
          `}
        />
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
 * A stream's status and newest items. It polls once a second regardless of the stream's rate, and
 * does not count as a reader. The list is frozen while the user views earlier items.
 */
export function Items({ workspace, id }) {
  const path = topic("workspaces", workspace, "streams", id);
  const closed =
    live(path).value.value?.state in STATES &&
    !["open", "paused"].includes(live(path).value.value.state);
  const { value: newest, problem } = useLive(path, closed ? 30_000 : 1000);
  const [pinned, setPinned] = useState(null); // the frozen page, if any
  const [loadError, setLoadError] = useState("");
  const box = useRef(null);
  const shown = pinned ?? newest;
  const scrollToBottom = () => {
    if (box.current) box.current.scrollTop = box.current.scrollHeight;
  };
  useLayoutEffect(scrollToBottom, [shown]);
  useEffect(() => {
    if (!box.current || pinned) return undefined;
    const resizeObserver = new ResizeObserver(scrollToBottom);
    resizeObserver.observe(box.current);
    return () => resizeObserver.disconnect();
  }, [Boolean(shown), pinned]);
  if (!newest) return html`<p class=${problem ? "problem" : "muted"}>${problem || "Loading…"}</p>`;
  const { first, items } = shown;
  const loadEarlier = () =>
    get(`${path}?before=${first}`).then(
      (page) => {
        setPinned(page);
        setLoadError("");
      },
      (error) => setLoadError(errorMessage(error)),
    );
  const onScroll = ({ target: t }) => {
    if (!pinned && t.scrollHeight - t.scrollTop - t.clientHeight > 30) setPinned(newest);
  };
  return html`
    <div class="stream">
      <p class="metadata">
        <span>
          <${StateIcon} state=${newest.state} /> <b>${count(newest.length, "item")}</b>,${" "}
          ${stateLabel(newest.state)}
        </span>
        <span class="muted" title=${newest.writer.executionId}>
          written by ${newest.writer.target}
        </span>
      </p>
      ${(problem || loadError) && html`<p class="problem">${problem || loadError}</p>`}
      ${newest.error && html`<${Failure} error=${newest.error} />`}
      ${
        items.length > 0 &&
        newest.length > items.length &&
        html`
          <p class="pager">
            <span class="muted">
              ${first.toLocaleString("en")} to ${(first + items.length - 1).toLocaleString("en")}
            </span>
            <button disabled=${first === 0} onClick=${loadEarlier}>Earlier</button>
            <button aria-pressed=${!pinned} onClick=${() => setPinned(null)}>
              ${closed ? "Last" : pinned ? "Follow" : "Following"}
            </button>
          </p>
        `
      }
      ${
        items.length === 0 &&
        newest.state === "open" &&
        html`
          <p class="muted">
            Without a buffer, the next item is produced only when the stream is read. This page
            does not count as a reader.
          </p>
        `
      }
      <div class="items" ref=${box} onScroll=${onScroll} tabindex="0" role="log" aria-label="Items">
        ${items.map(
          (value, i) => html`<${Item} key=${first + i} number=${first + i} value=${value} />`,
        )}
      </div>
    </div>
  `;
}

/** An item on one line, expandable if it does not fit. */
function Item({ number, value }) {
  const [open, setOpen] = useState(false);
  const text = valueText(value, bytes(value.size));
  const line = text
    .replace(/([[{(])\n\s*/g, "$1")
    .replace(/,?\n\s*([\]})])/g, "$1")
    .replace(/\n\s*/g, " ");
  const short = line.length > MAX_LINE_LENGTH ? `${line.slice(0, MAX_LINE_LENGTH)}…` : line;
  const head = html`<span>${number.toLocaleString("en")}</span><code>${short}</code>`;
  if (value.type !== "blob" && short === text) return html`<div class="item">${head}</div>`;
  return html`
    <details onToggle=${(event) => setOpen(event.target.open)}>
      <summary class="item">${head}</summary>
      ${open && html`<${Value} value=${value} />`}
    </details>
  `;
}
