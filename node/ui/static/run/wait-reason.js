// The node's explanation of why a step is waiting.

import { href } from "../router.js";
import { html } from "../view.js";

/**
 * Renders a cause from /api/why, with links to the runs that hold what the step needs.
 * @param {Props<{ cause: API["Cause"] }>} props
 */
export function WaitReason({ cause }) {
  const holders = new Set(cause.holders?.map((id) => id.split(":")[0]));
  const parts = cause.sentence
    .replace(/^\S+:\d+ \S+\//, "")
    .split(/\b(R\w+(?::\d+)?)/)
    .map((text) => {
      const [run] = text.split(":");
      return holders.has(run)
        ? html`<a class="inline" href=${href("run", [run])}>${text}</a>`
        : text;
    });
  return html`<p>${parts}</p>`;
}
