// Package checker checks recorded histories for violations of the mesh's invariants.
//
// A history is any number of JSON Lines files, in any order; each line is one Event. Times (`at`)
// are in nanoseconds, from a clock that all writers share: CLOCK_BOOTTIME of one machine.
//
// Client operations consist of two lines with the same `id`: first phase invoke, then ok, fail (it
// definitely did not happen) or info (timeout, lost connection, 5xx: it may have happened):
//
//	{"type":"op","id":7,"client":"c1","node":"n2","op":"submit","phase":"invoke","token":"t1","key":"k","at":100}
//	{"type":"op","id":7,"client":"c1","node":"n2","op":"submit","phase":"ok","token":"t1","key":"k","run":"R1","at":200}
//
// The operations are submit (returns `run`), get (returns `status`, which is unfinished or the type
// of the result, and `value` if there is one; error not_found if the run is unknown), result (like
// get, but waits, so never unfinished), cancel (of `execution`, or of the root of `run`) and rerun
// (of `step`; returns `execution`). `key` is an idempotency key, and `token` is a string in the
// arguments that identifies the submission. `"stale":true` marks a read that may be out of date,
// and `index` is the index that it reported.
//
// Effects record what executions did, and are written by user code outside the engine:
//
//	{"type":"effect","event":"start","execution":"R1:2:1","token":"t1","node":"n1","boot":"b","pid":9,"at":300}
//
// The events are start, end and read (the execution received `value` and `status` from `child`).
//
// Finals record the state of each node once the mesh is quiescent, one line per execution and node:
//
//	{"type":"final","node":"n1","run":"R1","execution":"R1:2:1","parent":"R1:1:1","status":"value","value":"1","token":"t1"}
//
// An empty `status` means that the execution has no result; `retries` is the limit (-1 = none) and
// `backoff` the milliseconds between attempts; `retry` is the number of the attempt that follows a
// failure, a suspension or a recurrence; `link` is the execution whose outcome a cached, deferred
// or spawned execution shares; `call` is the module, target and arguments as one string. The root
// of a run that a workflow called has that call as its `parent`.
//
// Commits record the effect of each entry in the committed stream, if it was captured:
//
//	{"type":"commit","index":12,"event":"assigned","execution":"R1:2:1","session":"S1"}
//
// The events are created (with `parent`), assigned, result (with `status`, the reporting `session`
// and `value`), cancel (of `execution` and its descendants) and session_lost.
//
// Replica digests have the form {"type":"digest","node":"n1","index":1000,"digest":"a1b2"}. Lines
// of type nemesis are informational only.
package checker
