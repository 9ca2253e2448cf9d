package wire

import "github.com/coflux-mesh/coflux/consensus/state"

// Look asks an agent what is new for a trigger. The agent hands that in with requests of its own, and then answers with Looked.
type Look struct {
	ID     string `codec:"i"`
	Module string `codec:"m"`
	Target string `codec:"t"`
	// Code is the deployed code that has the module, "" for the node's own modules.
	Code string `codec:"c,omitempty"`
	// Source, Version and Memory are those of the trigger.
	Source  state.Source   `codec:"s"`
	Version int64          `codec:"v"`
	Memory  []state.Memory `codec:"me,omitempty"`
	Secrets []Secret       `codec:"se,omitempty"`
	// Now is log time, milliseconds.
	Now int64 `codec:"n"`
	// Trial hands in nothing: the look only says what it would find.
	Trial bool `codec:"tr,omitempty"`
	// Hold starts no runs for files, because the leader does not know yet which nodes see them.
	Hold bool `codec:"h,omitempty"`
	// UpgradedAt is the log time at which the first node got a version after 0.1.0, 0 if it is unknown.
	UpgradedAt int64 `codec:"u,omitempty"`
}

// Probe asks an agent for the first files that it sees in the directories of a trigger.
type Probe struct {
	ID        string       `codec:"i"`
	Workspace string       `codec:"w"`
	Trigger   string       `codec:"t"`
	Source    state.Source `codec:"s"`
}

// Probed has the first matching paths for each pattern that is not in S3, or an error.
type Probed struct {
	ID        string     `codec:"i"`
	Workspace string     `codec:"w"`
	Trigger   string     `codec:"t"`
	Samples   [][]string `codec:"s,omitempty"`
	Error     string     `codec:"e,omitempty"`
}

// Looked says how a look went.
type Looked struct {
	ID string `codec:"i"`
	// Error says why it failed, or why a part of it did. Outdated says that it did not count, because the trigger has changed meanwhile.
	Error    string `codec:"e,omitempty"`
	Outdated bool   `codec:"o,omitempty"`
	// Runs is how many it has asked for, and Found describes the first of them.
	Runs  int      `codec:"r,omitempty"`
	Found []string `codec:"f,omitempty"`
	// Waits says what it waits for, and Notes what else people may wonder about.
	Waits string   `codec:"w,omitempty"`
	Notes []string `codec:"n,omitempty"`
	// Output has the last lines that a function has printed, and its traceback.
	Output []string `codec:"p,omitempty"`
	// AgainMS is how soon another look is worth it; 0 = as usual.
	AgainMS int64 `codec:"a,omitempty"`
	// Held means that files were ready, and Look.Hold has kept them from getting runs.
	Held bool `codec:"h,omitempty"`
	// Warning is something that needs attention, although the poll has succeeded.
	Warning string `codec:"wa,omitempty"`
}

// Watch is what the leader knows of the looks of a trigger. Times are log time, milliseconds.
type Watch struct {
	// Last is how the latest look went, At when that was, 0 for never, and Node the name of the one that looked.
	Last Looked
	At   int64
	Node string
	// Looking says that a look is under way. Otherwise, the next one is due at Next.
	Looking bool
	Next    int64
}
