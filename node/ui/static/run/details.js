// The whole document of a step, which the short form leaves out.

import { get, sentence } from "../api.js";
import { useEffect, useState } from "../view.js";

const KEPT = 50;
const documents = new Map(); // promises, by path and version

function read(path, version) {
  const key = `${path} ${version}`;
  if (!documents.has(key)) {
    const found = get(path);
    found.catch(() => documents.delete(key));
    documents.set(key, found);
    if (documents.size > KEPT) documents.delete(documents.keys().next().value);
  }
  return documents.get(key);
}

/** The result of an execution, or of the one that it has the outcome of; null while there is none. */
export function outcome(result) {
  return result?.execution ? outcome(result.result) : result;
}

/** The document of a step of the model, read again when the step changes: { doc, problem }. steps is the path of all steps. */
export function useDetails(steps, step) {
  const [found, setFound] = useState({});
  const path = step && `${steps}/${step.number}`;
  const version =
    step && `${step.attempts.length} ${step.state} ${Object.values(step.streams).join(" ")}`;
  useEffect(() => {
    if (!path) return undefined;
    let ended = false;
    read(path, version).then(
      (doc) => {
        if (!ended) setFound({ path, doc });
      },
      (error) => {
        if (!ended) setFound({ path, problem: sentence(error) });
      },
    );
    return () => {
      ended = true;
    };
  }, [path, version]);
  return found.path === path ? found : {};
}
