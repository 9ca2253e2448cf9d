// Role checks for the current user's token.

import { useLive } from "./live.js";

/** The roles that each role includes. Neither of worker and operate includes the other. */
const INCLUDED_ROLES = {
  submit: ["read"],
  worker: ["read", "submit"],
  operate: ["read", "submit"],
  admin: ["read", "submit", "worker", "operate"],
};

/** Returns a message if the user lacks the required role, or "" otherwise. */
export function useDeniedReason(required) {
  const { role, who: user } = useLive("/api/discover", 60_000).value ?? {};
  return !role || role === required || INCLUDED_ROLES[role]?.includes(required)
    ? ""
    : `This requires the ${required} role, but ${user} has the ${role} role.`;
}
