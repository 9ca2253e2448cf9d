// A run that stays up to date while a view shows it.

import { follow, get, topic } from "../api.js";
import { useEffect, useMemo, useSignal, useState } from "../view.js";
import { Model } from "./model.js";

/**
 * The run with its steps: { path, model, changed, problem }. changed counts the changes of the model; path is where the node has its steps. Without an id,
 * nothing is read. With once, a run whose steps are all over is not followed any more: a browser has few connections for all its windows.
 */
export function useRun(workspace, run, once = false) {
  const model = useMemo(() => new Model(), [workspace, run]);
  const changed = useSignal(0);
  const [problem, setProblem] = useState("");
  const path = topic("workspaces", workspace, "runs", run, "steps");
  useEffect(() => {
    if (!run) return undefined;
    const stop = follow(path, {
      read: JSON.parse, // it has no numbers of tasks, which parse would keep exact
      event: (event) => {
        model.merge(event);
        changed.value++;
        setProblem("");
        if (once && model.complete && !model.summary.open) stop();
      },
      refused: () =>
        get(`${path}/1`).catch((error) => {
          if (error.status === 404) setProblem(`${error.message}.`);
        }),
    });
    return stop;
  }, [path]);
  return { path, model, changed, problem };
}
