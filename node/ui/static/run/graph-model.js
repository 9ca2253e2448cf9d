// Folds the steps of a run into the nodes and edges of its graph.
//
// A node contains the nodes of the steps that it called. Edges connect nodes in the same container:
//
//   - "data": a step in the target received a handle or a stream of a step in the source.
//   - "order": the target was called after the source had finished. The caller may have passed on
//     the result as a plain value, but a run does not record where such a value came from.

import { STATES, countStates } from "./calls.js";
import { MIN_GROUP_SIZE } from "./step-group.js";

const MAX_STAGES = 3; // a task that is called at more points than this is assumed to be in a loop
const MAX_EDGES = 300; // more are slow to lay out, and impossible to follow

/** Levels of detail. The graph uses the first level that stays within its limits. */
const LEVELS = [
  { name: "stage", maxNodes: 30, kind: (step) => step.kind },
  { name: "task", maxNodes: 80, kind: (step) => step.kind },
  { name: "module", maxNodes: Infinity, kind: (step) => step.module },
];

/**
 * Returns { root, nodes, level } for a set of steps that starts with step 1. nodes lists each
 * container before its contents, and siblings in call order.
 *
 * A node is { id, key, name, steps, counts, state, parent, children, edges }. key selects its log
 * lines, and edges are { from, to, kind } between its children. Three flags describe how its steps
 * relate to each other: recursive (they call each other), chained (they pass handles to each other)
 * and sequential (each was called after the previous one had finished).
 */
export function buildGraph(steps) {
  for (const level of LEVELS) {
    const nodes = foldSteps(steps, level);
    if (nodes.length > level.maxNodes) continue;
    addDataEdges(nodes);
    for (const node of nodes) addOrderEdges(node);
    const edgeCount = nodes.reduce((n, node) => n + node.edges.length, 0);
    if (edgeCount <= MAX_EDGES || level === LEVELS.at(-1)) {
      return { root: nodes[0], nodes, level: level.name };
    }
  }
  throw new Error("the last level must accept any graph");
}

const byNumber = (a, b) => a.number - b.number;
const byPosition = (a, b) => a.position - b.position || byNumber(a, b);

function groupBy(items, key) {
  const groups = new Map();
  for (const item of items) {
    if (!groups.has(key(item))) groups.set(key(item), []);
    groups.get(key(item)).push(item);
  }
  return [...groups.values()];
}

function foldSteps(current, level) {
  const { kind } = level;
  const nodes = [];
  // outerKinds are the kinds of the containers, which already hold any recursive calls.
  const addNode = (calls, parent, outerKinds, ranges) => {
    const [first] = calls;
    const callees = (step) =>
      step.callees.filter((child) => current.has(child) && !outerKinds.includes(kind(child)));
    const steps = parent ? withRecursiveCalls(calls, kind, callees) : calls;
    const counts = countStates(steps);
    const byModule = parent && level.name === "module";
    const target = byModule ? `${first.module}/*` : first.kind;
    const node = {
      id: first.number,
      key: parent ? `${parent.key} > ${ranges}/${target}` : String(first.number),
      name: byModule ? first.module : first.name,
      steps,
      counts,
      state: STATES.find((state) => counts[state]) ?? first.state,
      recursive: !byModule && steps.length > calls.length,
      parent,
      edges: [],
    };
    nodes.push(node);
    const kinds = parent ? [...outerKinds, kind(first)] : [];
    const inner = steps
      .flatMap(callees)
      .filter((step) => !kinds.includes(kind(step)))
      .sort(byPosition);
    const groups =
      level.name === "stage" && steps.length === 1 ? splitStages(inner) : groupBy(inner, kind);
    const groupRanges = numberRanges(groups, kind);
    node.children = groups.map((group, i) => addNode(group, node, kinds, groupRanges[i]));
    return node;
  };
  const [root] = current;
  addNode([root], null, []);
  return nodes;
}

/** Returns a step and the failed steps that it repeats. */
function withReplaced(step) {
  const steps = [];
  for (let s = step; s; s = s.replaces) steps.push(s);
  return steps;
}

/**
 * Returns, for each group, the ranges of step numbers that distinguish it from the other groups of
 * its kind, such as "2-6,11-". The last range of a kind has no end, so that the key of a node, and
 * with it the log, stays the same while the node grows.
 */
function numberRanges(groups, kind) {
  const calls = groups.flatMap((group, index) =>
    group.flatMap(withReplaced).map((step) => ({ step, index })),
  );
  const ranges = groups.map(() => []);
  const latest = new Map(); // kind → range
  for (const { step, index } of calls.sort((a, b) => byNumber(a.step, b.step))) {
    const previous = latest.get(kind(step));
    if (previous?.index === index) continue;
    if (previous) previous.last = step.number - 1;
    const range = { index, first: step.number, last: "" };
    latest.set(kind(step), range);
    ranges[index].push(range);
  }
  return ranges.map((list) => list.map(({ first, last }) => `${first}-${last}`).join(","));
}

/** Returns the calls and their descendants of the same kind, sorted by step number. */
function withRecursiveCalls(calls, kind, callees) {
  const subtree = [...calls];
  // The loop also visits the steps that it appends. Recursion would overflow the stack.
  for (const step of subtree) for (const child of callees(step)) subtree.push(child);
  return subtree.filter((step) => kind(step) === kind(calls[0])).sort(byNumber);
}

/**
 * Groups the calls of one step. Consecutive calls of a task are one stage, so that two maps of the
 * same task stay apart. A few calls remain separate, as in the timeline. A task in a loop has one
 * group for all of its calls.
 */
function splitStages(calls) {
  /** @type {any[][]} */
  const stages = [];
  for (const [i, step] of calls.entries()) {
    if (calls[i - 1]?.kind !== step.kind) stages.push([]);
    stages.at(-1)?.push(step);
  }
  const looping = loopingKinds(stages.map(([step]) => step.kind));
  const loops = groupBy(
    calls.filter((step) => looping.has(step.kind)),
    (step) => step.kind,
  );
  return stages
    .filter(([step]) => !looping.has(step.kind))
    .flatMap((steps) =>
      steps.length >= MIN_GROUP_SIZE || steps.some((step) => step.items || step.fromBatch)
        ? [steps]
        : steps.map((step) => [step]),
    )
    .concat(loops)
    .sort(([a], [b]) => byPosition(a, b));
}

/**
 * Returns the kinds that appear to be called in a loop, given the kind of each stage: those with
 * many stages, and any two that follow each other in the same order more than once.
 */
function loopingKinds(kinds) {
  const pairs = kinds.slice(1).map((kind, i) => [kinds[i], kind]);
  return new Set([
    ...groupBy(kinds, (kind) => kind).flatMap((same) => (same.length > MAX_STAGES ? same[0] : [])),
    ...groupBy(pairs, JSON.stringify).flatMap((same) => (same.length > 1 ? same[0] : [])),
  ]);
}

/** Returns the node and its containers, starting with the outermost. */
const pathTo = (node) => (node ? [...pathTo(node.parent), node] : []);

/** Adds the data edges. An edge that would cross a container's border ends at that container. */
function addDataEdges(nodes) {
  const nodeOf = new Map(nodes.flatMap((node) => node.steps.map((step) => [step.number, node])));
  for (const node of nodes) {
    const sources = new Set(node.steps.flatMap((step) => step.uses.map((n) => nodeOf.get(n))));
    node.chained = sources.has(node);
    const targetPath = pathTo(node);
    for (const sourcePath of [...sources].map(pathTo)) {
      const depth = sourcePath.findIndex((container, i) => container !== targetPath[i]);
      const [from, to] = [sourcePath[depth], targetPath[depth]];
      if (!from || !to) continue; // one contains the other, or the source is not in the graph
      const { edges } = to.parent;
      if (!edges.some((edge) => edge.from === from && edge.to === to)) {
        edges.push({ from, to, kind: "data" });
      }
    }
  }
}

/** Returns when an attempt's outcome became available, or Infinity if it has none yet. */
export const outcomeTime = (attempt) =>
  attempt.status === "running" ? Infinity : (attempt.resultAt ?? attempt.completedAt ?? Infinity);

/** Returns when a step first had a final outcome. Retries delay it, but a later rerun does not. */
const settledTime = ({ attempts }) =>
  outcomeTime(attempts.find((a, i) => !(attempts[i + 1]?.createdAt <= a.completedAt)));

/**
 * Adds order edges between the children of a node. B follows A if, whenever a step called B, its
 * earlier calls of A had all finished. This also holds for the body of a loop. Edges that other
 * edges imply are left out.
 */
function addOrderEdges({ children, edges }) {
  const calls = children.flatMap((child, index) => child.steps.map((step) => ({ step, index })));
  calls.sort((a, b) => byNumber(a.step, b.step));
  const follows = children.map(() => []); // by B, then A; undefined if A was never called before B
  for (const siblings of groupBy(calls, ({ step }) => step.parent)) {
    const finishedAt = new Map(); // by index, for the calls so far
    for (const { step, index } of siblings) {
      for (const [earlier, at] of finishedAt) {
        follows[index][earlier] =
          (follows[index][earlier] ?? true) && at <= step.attempts[0].createdAt;
      }
      finishedAt.set(index, Math.max(finishedAt.get(index) ?? 0, settledTime(step)));
    }
  }
  const upstream = new Map(); // node → the earlier nodes that have a path to it
  for (const [b, to] of children.entries()) {
    to.sequential = Boolean(follows[b][b]) && !to.steps.some((step) => step.items);
    const reached = new Set();
    const reach = (node) => {
      for (const n of [node, ...upstream.get(node)]) reached.add(n);
    };
    for (const edge of edges) if (edge.to === to && upstream.has(edge.from)) reach(edge.from);
    for (let a = b - 1; a >= 0; a--) {
      if (!follows[b][a] || reached.has(children[a])) continue;
      edges.push({ from: children[a], to, kind: "order" });
      reach(children[a]);
    }
    upstream.set(to, reached);
  }
}
