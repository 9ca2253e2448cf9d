// The declarations of vendor/hooks.js. Local state is not checked, because its initial value, such
// as {}, rarely shows its type.

export { useEffect, useLayoutEffect, useMemo } from "preact/hooks";
export function useState(initial?: any): [any, (next: any) => void];
export function useRef(initial?: any): { current: any };
