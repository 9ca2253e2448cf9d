// Package call describes what the leader tells a Python process about its call.
package call

// Details holds the fields of an assignment that reach the process unchanged. The codec names are
// those of wire.Assign, and the JSON names those of sdk/coflux/_base/_job.py. An older leader omits
// the fields that it does not know, and an older agent ignores them.
type Details struct {
	// Items is the number of sequential calls of the target that the execution makes, or 0 for a
	// regular call. If it is set, the arguments are a list of each call's arguments, followed by the
	// SDK's extra arguments.
	Items int `codec:"it,omitempty" json:"items,omitempty"`
	// Signature is the state.Signature for which the arguments were given, or "" if it is unknown.
	Signature string `codec:"sig,omitempty" json:"signature,omitempty"`
	// ItemProgress is a query.ItemProgress. It is set for a batch of a strict run.
	ItemProgress string `codec:"ip,omitempty" json:"item_progress,omitempty"`
	// Key is the idempotency key. KeysByIndex indicates that the keys of a batch's items do not
	// depend on their arguments.
	Key         string `codec:"ik,omitempty" json:"key,omitempty"`
	KeysByIndex bool   `codec:"ix,omitempty" json:"keys_by_index,omitempty"`
	// Memo indicates that identical calls in the run share one result by default.
	Memo bool `codec:"mo,omitempty" json:"memo,omitempty"`
	// Inline allows the execution to run tasks with that option in its own process.
	Inline bool `codec:"il,omitempty" json:"inline,omitempty"`
	// Layouts allows the execution to write values with layouts (state.Layout).
	Layouts bool `codec:"ly,omitempty" json:"layouts,omitempty"`
	// ScheduledAt is the time for which the run was scheduled, in Unix milliseconds, or 0. Zone is
	// the time zone of its schedule, or "" for UTC.
	ScheduledAt int64  `codec:"sa,omitempty" json:"scheduled_at,omitempty"`
	Zone        string `codec:"z,omitempty" json:"zone,omitempty"`
	// ReportsTimeRead indicates that the execution must report when users' code reads ScheduledAt.
	ReportsTimeRead bool `codec:"tr,omitempty" json:"reports_time_read,omitempty"`
	// Follows is the last thing that happened to a Celery task: "submission", "rerun", or how the
	// attempt that ran it has ended, which is "crash" or a result type. Every workflow has one.
	Follows string `codec:"fo,omitempty" json:"follows,omitempty"`
	// Revoked reports that the execution is an attempt of a revoked Celery task.
	Revoked bool `codec:"rv,omitempty" json:"revoked,omitempty"`
	// StartsUnmarked reports that a Celery task need not wait for the commit of its mark.
	StartsUnmarked bool `codec:"su,omitempty" json:"starts_unmarked,omitempty"`
	// ReceivedAt is when the agent has received such a task, in Unix milliseconds of its own clock.
	ReceivedAt int64 `codec:"-" json:"received_at,omitempty"`
	// Trace is the state.TraceContext of the call.
	Trace string `codec:"tc,omitempty" json:"trace,omitempty"`
	// Awaited is the call that the previous attempt was waiting for, if this one resumes it. Spans
	// that end before the same wait are repetitions.
	Awaited string `codec:"awd,omitempty" json:"awaited,omitempty"`
	// Releases is the number of earlier attempts that have ended because of release-waiting.
	Releases int `codec:"rls,omitempty" json:"releases,omitempty"`
	// ReleasedAt and ResumedAt are the log times between which the workflow had no process, if the
	// previous attempt was one of those.
	ReleasedAt int64 `codec:"rla,omitempty" json:"released_at,omitempty"`
	ResumedAt  int64 `codec:"rsa,omitempty" json:"resumed_at,omitempty"`
	// LostAttempt is set if the previous attempt was lost, and so could not report its own span.
	LostAttempt *LostAttempt `codec:"la,omitempty" json:"lost_attempt,omitempty"`
	// Cache is nil unless the call or one of its callers is cached.
	Cache *Cache `codec:"ca,omitempty" json:"cache,omitempty"`
}

// LostAttempt is an attempt that ended with its process or node. Its times are Unix milliseconds.
type LostAttempt struct {
	StartedAt int64  `codec:"s" json:"started_at"`
	EndedAt   int64  `codec:"e" json:"ended_at"`
	Reason    string `codec:"r" json:"reason"`
}
