// Role checks for the current user's token.

import { useLive } from "./live.js";

const ROLES = ["read", "submit", "worker", "operate", "admin"];

/** Returns a message if the user lacks the required role, or "" otherwise. */
export function useDeniedReason(required) {
  const { role, who: user } = useLive("/api/discover", 60_000).value ?? {};
  return !role || ROLES.indexOf(role) >= ROLES.indexOf(required)
    ? ""
    : `This requires the ${required} role, but ${user} has the ${role} role.`;
}
