// A group in the list of failures.

import { BulkButton } from "../bulk/button.js";
import { now } from "../connection.js";
import { count, runName, timeAgo, timestamp, timeUntil } from "../format.js";
import { href } from "../router.js";
import { html } from "../view.js";
import { groupError, groupTitle } from "./groups.js";
import { RetryButtons } from "./retry.js";

export const HEADINGS = ["Failed", "Retrying", "Error", "Oldest", "Latest", ""];

/**
 * Returns the URLs that list a group's open failures and its retrying runs.
 * @param {API["FailureGroup"]} group
 */
export function runLinks({ id, module, target }, search = "") {
  const q = `workflow:${module}/${target} failure:${id} ${search}`.trim();
  return { open: href("runs", [], { q }), retrying: href("runs", [], { q: `retrying ${q}` }) };
}

export const Ago = ({ at }) => html`<time title=${timestamp(at)}>${timeAgo(now.value - at)}</time>`;

/** @param {Props<{ retries: API["GroupRetries"] }>} props */
export function NextAttempt({ retries: { nextAt } }) {
  return html`<time title=${timestamp(nextAt)}>${timeUntil(nextAt - now.value)}</time>`;
}

/**
 * search narrows the group to a queue.
 * @param {Props<{ group: import("./groups.js").MergedGroup }>} props
 */
export function GroupRow({ workspace, group, disabled, search }) {
  const { id, module, target, open, retrying, retries, firstVersion, returnedIn, run } = group;
  const links = runLinks(group, search);
  const subject = `${target}: ${groupTitle(group)}`;
  const filter = { failure: id, ...(search && { search }) };
  const bulk = { workspace, disabled, filter, subject };
  const total = (runs, to, noun) =>
    runs > 0 &&
    html`<a class="total inline" href=${to} aria-label=${`${count(runs, noun)} of ${subject}`}>${runs.toLocaleString("en")}</a>`;
  const error = groupError(group);
  return html`
    <div class="failure-group" role="listitem">
      <div data-label="Failed">${total(open, links.open, "failed run")}</div>
      <div data-label="Retrying">${total(retrying, links.retrying, "retrying run")}</div>
      <div class="name">
        <p>
          <a href=${href("failures", [id])}>
            <b class=${open || retries?.keepsFailing ? "bad" : "wait"}>${groupTitle(group)}</b>${" "}
            <span class="muted">${module}/${open + retrying === 1 ? runName(run) : target}</span>
          </a>
        </p>
        <p class="latest-error muted" title=${error}>
          Latest: <a href=${href("run", [run.runId])}>${error}</a>
        </p>
      </div>
      <div data-label="Oldest">
        <${Ago} at=${group.firstAt} />
        ${
          firstVersion &&
          html`
            <p class="muted">
              ${returnedIn ? "returned" : "began"} in <a class="inline" href=${href("deployments")}>version ${returnedIn ?? firstVersion.version} of ${firstVersion.deployment}</a>
            </p>
          `
        }
      </div>
      <div data-label="Latest">
        <${Ago} at=${group.lastAt} />
        ${retries && html`<p class="muted">retry <${NextAttempt} retries=${retries} /></p>`}
      </div>
      <div class="buttons">
        ${retrying > 0 && html`<${BulkButton} ...${bulk} filter=${{ ...filter, status: "retrying" }} action="retry">Retry now<//>`}
        ${
          open > 0 &&
          html`
            <${RetryButtons} ...${bulk} group=${group}>${retrying ? "Retry failed" : "Retry"}<//>
            <${BulkButton} ...${bulk} action="dismiss">Dismiss<//>
          `
        }
      </div>
    </div>
  `;
}
