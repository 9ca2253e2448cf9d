// Role checks for the current user's token.

import { useLive } from "./live.js";
import { html } from "./view.js";

/** The roles that each role includes. Neither of worker and operate includes the other. */
const INCLUDED_ROLES = {
  submit: ["read"],
  worker: ["read", "submit"],
  operate: ["read", "submit"],
  admin: ["read", "submit", "worker", "operate"],
};

/** Returns a message if the user lacks the required role, or "" otherwise. */
export function useDeniedReason(required, action = "This") {
  const { role, who: user } = useLive("/api/discover", 60_000).value ?? {};
  return !role || role === required || INCLUDED_ROLES[role]?.includes(required)
    ? ""
    : `${action} requires the ${required} role, but ${user} has the ${role} role.`;
}

/** Says why a page's controls are disabled or hidden, as touch and keyboard cannot reach tooltips. */
export function RoleNote({ role, action }) {
  const denied = useDeniedReason(role, action);
  return denied && html`<p class="muted role-note">${denied}</p>`;
}
