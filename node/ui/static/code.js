// Descriptions of deployed code, and access to its source.

import { errorMessage, get } from "./api.js";
import { useDeniedReason } from "./permissions.js";
import { html, useEffect, useState } from "./view.js";

/**
 * Formats the Git commit of a version, or returns "" if it has none.
 * @param {API["GitCommit"]} git
 */
export function commitText(git) {
  return git ? `${git.commit.slice(0, 7)}${git.dirty ? " with uncommitted changes" : ""}` : "";
}

/**
 * The Git commit of a version, with the full hash as its tooltip.
 * @param {Props<{ git: API["GitCommit"] }>} props
 */
export function Commit({ git }) {
  return git && html`<span title=${git.commit}>commit ${commitText(git)}</span>`;
}

/**
 * Names a stored version.
 * @param {API["CodeVersion"]} code
 */
export function versionText({ deployment, version, git }) {
  return `${deployment} version ${version}${git ? ` (commit ${commitText(git)})` : ""}`;
}

/**
 * Explains why the code of subject, such as "This step", cannot be shown, or returns "".
 * @param {string} subject
 * @param {API["CodeVersion"]} code
 */
export function unavailableText(subject, { status, deployment }) {
  return (
    {
      removed: `${subject} used a version of ${deployment} that is no longer stored. The mesh keeps the six newest versions.`,
      not_deployed: `${subject} used code that was not deployed. Nodes served it from their own disks, so the mesh has no copy.`,
      sent: `${subject} used code that was not deployed. It came from a notebook or script.`,
      not_run: `${subject} has not run any code: it has not started, or it got its result from elsewhere, such as a cache.`,
    }[status] ?? ""
  );
}

/**
 * Fetches a document with source code once, as it is too costly to poll: { value, problem }.
 * @template {string} Path
 * @param {Path} path
 * @returns {{ value?: Reply<Path>, previous?: Reply<Path>, problem?: string }}
 */
export function useSource(path) {
  const denied = useDeniedReason("worker");
  const [loaded, setLoaded] = useState({});
  useEffect(() => {
    if (denied) return undefined;
    let current = true;
    get(path).then(
      (value) => current && setLoaded({ path, value }),
      (error) => current && setLoaded({ path, problem: errorMessage(error) }),
    );
    return () => {
      current = false;
    };
  }, [path, denied]);
  if (denied) return { problem: `Source code can contain credentials. ${denied}` };
  return loaded.path === path ? loaded : { previous: loaded.value };
}
