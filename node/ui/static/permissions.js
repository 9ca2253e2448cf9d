// What the token of this person allows.

import { useLive } from "./live.js";

const ROLES = ["read", "submit", "worker", "operate", "admin"];

/** Why a person may not do what needs a role, as a sentence; "" if nothing speaks against it. */
export function useLack(need) {
  const { role, who } = useLive("/api/discover", 60_000).value ?? {};
  return !role || ROLES.indexOf(role) >= ROLES.indexOf(need)
    ? ""
    : `This needs the role ${need}, and ${who} has the role ${role}.`;
}
