// Loads a step's full document. The run's event stream only carries summaries.

import { errorMessage, get } from "../api.js";
import { useEffect, useState } from "../view.js";

const CACHE_SIZE = 50;
const documents = new Map(); // promises, by path and version

function fetchCached(path, version) {
  const key = `${path} ${version}`;
  if (!documents.has(key)) {
    const promise = get(path);
    promise.catch(() => documents.delete(key));
    documents.set(key, promise);
    if (documents.size > CACHE_SIZE) documents.delete(documents.keys().next().value);
  }
  return documents.get(key);
}

/**
 * Returns an execution's result, following references to other executions, or null if there is none
 * yet.
 */
export function outcome(result) {
  return result?.execution ? outcome(result.result) : result;
}

/**
 * Returns { doc, problem } for a step, and reloads when the step changes. steps is the path of the
 * run's steps.
 * @returns {{ doc?: API["Step"], problem?: string }}
 */
export function useDetails(steps, step) {
  const [state, setState] = useState({});
  const path = step && `${steps}/${step.number}`;
  const version =
    step &&
    `${step.attempts.length} ${step.state} ${step.waitsFor} ${step.valuesExpiredAt} ${Object.values(step.streams).join(" ")}`;
  useEffect(() => {
    if (!path) return undefined;
    let cancelled = false;
    fetchCached(path, version).then(
      (doc) => {
        if (!cancelled) setState({ path, doc });
      },
      (error) => {
        if (!cancelled) setState({ path, problem: errorMessage(error) });
      },
    );
    return () => {
      cancelled = true;
    };
  }, [path, version]);
  return state.path === path ? state : {};
}
