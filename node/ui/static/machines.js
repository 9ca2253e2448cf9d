// The machines that run work.

/**
 * Returns the nodes and the workers of a mesh. The API also lists an unreachable worker as a node.
 * @param {API["Nodes"] | null} mesh
 */
export function machines(mesh) {
  const workers = mesh?.workers ?? [];
  const nodes = (mesh?.nodes ?? []).filter((node) => !workers.some((w) => w.id === node.id));
  return { nodes, workers, all: [...nodes, ...workers] };
}
