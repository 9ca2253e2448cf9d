package wire

import "github.com/coflux-mesh/coflux/consensus/state"

// Poll instructs an agent to poll a trigger. The agent commits the results in separate requests,
// and then responds with a PollResult.
type Poll struct {
	ID     string `codec:"i"`
	Module string `codec:"m"`
	Target string `codec:"t"`
	// Code is the deployed code that contains the module, or "" for the node's own modules.
	Code string `codec:"c,omitempty"`
	// Source, Version and State are the trigger's source, version and state.
	Source  state.Source             `codec:"s"`
	Version int64                    `codec:"v"`
	State   []state.TriggerStatePart `codec:"me,omitempty"`
	Secrets []Secret                 `codec:"se,omitempty"`
	// Env holds the current variables of the workspace.
	Env map[string]string `codec:"ev,omitempty"`
	// Now is the log time in milliseconds.
	Now int64 `codec:"n"`
	// DryRun makes the poll commit nothing, and only report what it would find.
	DryRun bool `codec:"tr,omitempty"`
	// Hold prevents runs from starting for files, because the leader has not yet determined which
	// nodes can see the files.
	Hold bool `codec:"h,omitempty"`
	// UpgradedAt is the log time at which the first node was upgraded from version 0.1.0, or 0 if
	// unknown.
	UpgradedAt int64 `codec:"u,omitempty"`
}

// Probe requests the first files that an agent sees in the directories of a trigger.
type Probe struct {
	ID        string       `codec:"i"`
	Workspace string       `codec:"w"`
	Trigger   string       `codec:"t"`
	Source    state.Source `codec:"s"`
}

// ProbeResult holds the first matching paths for each pattern that is not in S3, or an error.
type ProbeResult struct {
	ID        string     `codec:"i"`
	Workspace string     `codec:"w"`
	Trigger   string     `codec:"t"`
	Samples   [][]string `codec:"s,omitempty"`
	Error     string     `codec:"e,omitempty"`
}

// PollResult is the result of a Poll.
type PollResult struct {
	ID string `codec:"i"`
	// Error is the reason why the poll, or a part of it, failed. Outdated indicates that the poll
	// was discarded, because the trigger changed in the meantime.
	Error    string `codec:"e,omitempty"`
	Outdated bool   `codec:"o,omitempty"`
	// Runs is the number of runs that the poll requested, and Found describes the first of them.
	Runs  int      `codec:"r,omitempty"`
	Found []string `codec:"f,omitempty"`
	// WaitingFor describes what the trigger is waiting for, and Notes holds additional explanations
	// for users.
	WaitingFor string   `codec:"w,omitempty"`
	Notes      []string `codec:"n,omitempty"`
	// Output holds the last lines that a function printed, and its traceback.
	Output []string `codec:"p,omitempty"`
	// NextPollMS is the suggested delay before the next poll, or 0 for the regular polling
	// interval.
	NextPollMS int64 `codec:"a,omitempty"`
	// Held indicates that files were ready, but Poll.Hold prevented runs from starting for them.
	Held bool `codec:"h,omitempty"`
	// Warning describes something that needs attention, although the poll succeeded.
	Warning string `codec:"wa,omitempty"`
}

// PollStatus is the leader's record of the polls of a trigger. Times are log time in milliseconds.
type PollStatus struct {
	// Last is the result of the latest poll, At is its time, or 0 if there was none, and Node is
	// the name of the node that polled.
	Last PollResult
	At   int64
	Node string
	// Looking indicates that a poll is in progress. Otherwise, the next one is due at Next.
	Looking bool
	Next    int64
}
