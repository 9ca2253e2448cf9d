// Searches the logs of the runs that match a filter, and lists the results as they arrive.

import { errorMessage, get, withQuery } from "../api.js";
import { toParams } from "../filter.js";
import { count, timestamp } from "../format.js";
import { RunRow } from "../pages/run-row.js";
import { href } from "../router.js";
import { logText } from "../values.js";
import { html, useEffect, useState } from "../view.js";
import { stripColors } from "./ansi.js";
import { literalPattern } from "./source.js";

// The search pauses after this many further runs with matches, or after this many ms.
const MAX_FOUND_RUNS = 20;
const MAX_SEARCH_TIME = 10_000;

/** @typedef {API["LogSearchPage"] & { searching: boolean, problem: string }} Result */

/** @type {Result} */
const NOT_STARTED = {
  matches: [],
  searched: 0,
  reached: 0,
  cursor: "",
  unresponsive: 0,
  searching: true,
  problem: "",
};

/**
 * Continues a search, and reports each new result to onResult until the search pauses or is aborted.
 * @param {Query<"/api/search_logs">} params
 * @param {Result} result
 * @param {(result: Result) => void} onResult
 * @param {AbortSignal} signal
 */
async function continueSearch(params, result, onResult, signal) {
  const enough = result.matches.length + MAX_FOUND_RUNS;
  const deadline = Date.now() + MAX_SEARCH_TIME;
  result = { ...result, searching: true, problem: "" };
  onResult(result);
  while (result.searching) {
    try {
      const before = result.cursor && { before: result.cursor };
      const page = await get(withQuery("/api/search_logs", { ...params, ...before }));
      const matches = [...result.matches, ...page.matches];
      result = {
        ...page,
        matches,
        searched: result.searched + page.searched,
        unresponsive: Math.max(result.unresponsive, page.unresponsive),
        searching: page.cursor !== null && matches.length < enough && Date.now() < deadline,
        problem: "",
      };
    } catch (error) {
      result = { ...result, searching: false, problem: errorMessage(error) };
    }
    if (signal.aborted) return;
    onResult(result);
  }
}

/**
 * Searches for the words of a filter, in their order and in one line. Its other terms select the runs.
 * The caller's key must change with the filter's text.
 * @param {{ workspace: string, filter: import("../filter.js").Filter }} props
 */
export function LogSearch({ workspace, filter }) {
  const [result, setResult] = useState(NOT_STARTED);
  const [rounds, setRounds] = useState(1);
  useEffect(() => {
    const controller = new AbortController();
    const patterns = filter.words.map(literalPattern);
    const params = {
      workspaceId: workspace,
      grep: `(?i)${patterns.join(".*")}`,
      ...toParams({ ...filter, words: [] }),
    };
    continueSearch(params, result, setResult, controller.signal);
    return () => controller.abort();
  }, [rounds]);
  return html`
    <section class="log-search" aria-label="Matches in logs">
      <h2>In logs</h2>
      <div class="log-matches">
        ${result.matches.map(
          (match) =>
            html`<${Match} key=${match.run.runId} match=${match} word=${filter.words[0]} />`,
        )}
      </div>
      <${Progress} result=${result} onContinue=${() => setRounds(rounds + 1)} />
    </section>
  `;
}

/** @param {{ match: API["LogMatch"], word: string }} props */
function Match({ match: { run, logs, more }, word }) {
  const line = (/** @type {API["LogEntry"]} */ entry) => html`
    <a class="log-match" href=${href("log", [run.runId], { line: `${entry.timestamp}-${entry.id}` })}>
      ${stripColors(logText(entry))}
    </a>
  `;
  const moreText = logs.length > 0 ? "More lines…" : "This log is too long. Search it by itself…";
  return html`
    <div role="list"><${RunRow} run=${run} /></div>
    ${logs.map(line)}
    ${more && html`<a class="log-match muted" href=${href("log", [run.runId], { q: word })}>${moreText}</a>`}
  `;
}

/** @param {{ result: Result, onContinue: () => void }} props */
function Progress({ result, onContinue }) {
  const { matches, searched, reached, cursor, unresponsive, searching, problem } = result;
  const found = matches.filter((match) => match.logs.length > 0).length;
  const extent = cursor ? `, back to ${timestamp(reached)}` : "";
  const summary = `Found in ${found} of ${count(searched, "run")}${extent}. `;
  return html`
    ${problem && html`<p class="problem" role="alert">${problem}</p>`}
    <p class="muted" role="status">
      ${(searched > 0 || cursor === null) && summary}
      ${unresponsive > 0 && `${count(unresponsive, "node")} did not respond, and may have more lines. `}
      ${searching && "Searching…"}
      ${!searching && cursor !== null && html`<button onClick=${onContinue}>Continue the search</button>`}
    </p>
  `;
}
