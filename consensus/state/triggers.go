package state

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"slices"
	"strings"
)

// Trigger starts runs of a workflow in response to events. The workflow's code declares it, and its
// name is module/target.
type Trigger struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	Source    Source `codec:"s"`
	// Removed means that the code no longer declares the trigger. The row is kept, so that a
	// trigger that is declared again retains the record of the runs that it has started.
	Removed bool `codec:"rm,omitempty"`
	Paused  bool `codec:"pa,omitempty"`
	// PausedBy is the user who paused it. Reason is why it was paused, if not by a user.
	PausedBy string `codec:"pb,omitempty"`
	Reason   string `codec:"re,omitempty"`
	// WasActive means that a user has paused the trigger while it was active.
	WasActive bool `codec:"~a,omitempty"`
	// LastError is the error of the trigger's latest poll, or "" while polls succeed.
	LastError string `codec:"x,omitempty"`

	// State is the trigger state, which each poll passes to the next. Version increases with each
	// change to State or Source, and only a poll that started at the current version is committed.
	State   []TriggerStatePart `codec:"me,omitempty"`
	Version int64              `codec:"v,omitempty"`
	// LastPoll is the ID of the latest committed poll, or LastPollCleared. Waiting is the number of
	// committed events that have no run yet, which are numbered from Started.
	LastPoll string `codec:"l,omitempty"`
	Waiting  int    `codec:"wt,omitempty"`
	// Staging is the ID of a poll that has submitted only some of its events so far, and Staged is
	// the number of events submitted.
	Staging string `codec:"sg,omitempty"`
	Staged  int    `codec:"sd,omitempty"`
	// HasOrphans means that there may be orphaned events from polls that were not committed.
	HasOrphans bool `codec:"u,omitempty"`
	// Files is the number of files that matched in the last committed poll. Only its quota reads it.
	Files int `codec:"~f,omitempty"`

	// Started counts all its runs. History holds the most recent runs, newest last.
	Started int64          `codec:"n,omitempty"`
	History []TriggeredRun `codec:"o,omitempty"`

	// ExpectingSince is the log time from which Source.Expect applies, and LastEventAt the log time
	// of the latest event. Late means that this event missed its deadline, so it does not satisfy
	// the next one.
	ExpectingSince int64 `codec:"es,omitempty"`
	LastEventAt    int64 `codec:"aa,omitempty"`
	Late           bool  `codec:"la,omitempty"`
	// Successor names the trigger that has taken over the state of this one.
	Successor string `codec:"su,omitempty"`
	// PossiblePredecessor names a trigger that appears to have been renamed to this one, but whose
	// state was not inherited.
	PossiblePredecessor string `codec:"rs,omitempty"`
	// Succeeded has the ID of the latest successful run of each upstream workflow since the previous
	// event. Only a trigger with Source.All has any. Successes with a period are in Period.Upstream.
	Succeeded map[string]string `codec:"sc,omitempty"`
	// OpenRound is the period of the latest success, if that waits for another round of its period.
	OpenRound *PeriodKey `codec:"or,omitempty"`
	// DiscardUntil is a log time, while the unmatched successes up to it are being removed.
	DiscardUntil int64 `codec:"du,omitempty"`
}

// LastPollCleared is the LastPoll of a trigger whose state a user has cleared.
const LastPollCleared = "forgotten"

// The kinds of sources. The strings must never change.
const (
	SourceFiles    = "files"
	SourceFunction = "function"
	SourceFinished = "finished"
)

// Source defines what a trigger watches. The field names are part of the wire format of requests
// and frames, and must not change. Times are in milliseconds.
type Source struct {
	Kind string
	// What holds the file patterns, the name of the function, or the workflows (module/target).
	What []string
	// Every is the polling interval. Timeout is how long a function may take.
	Every   int64 `codec:",omitempty" json:",omitempty"`
	Timeout int64 `codec:",omitempty" json:",omitempty"`
	// Batch is the maximum number of items that a run receives, as a list. 0 = a single item, not
	// in a list; BatchAll = all that a poll finds.
	Batch int `codec:",omitempty" json:",omitempty"`
	// Bare means that runs receive no argument.
	Bare bool `codec:",omitempty" json:",omitempty"`
	// Requires are the tags of the nodes that may poll, and Secrets the names of the secrets that a
	// poll receives.
	Requires map[string][]string `codec:",omitempty" json:",omitempty"`
	Secrets  []string            `codec:",omitempty" json:",omitempty"`

	// Node is the only node that has the files, or "" if all nodes have them.
	Node string `codec:",omitempty" json:",omitempty"`
	// Rest is the quiet period: a file is complete once it has not changed for that long or, if
	// Marker is set, once that marker file exists next to it.
	Rest   int64  `codec:",omitempty" json:",omitempty"`
	Marker string `codec:",omitempty" json:",omitempty"`
	// Copy passes the files to runs as assets instead of paths.
	Copy bool `codec:",omitempty" json:",omitempty"`
	// SkipExisting starts no runs for the files that the first poll finds.
	SkipExisting bool `codec:",omitempty" json:",omitempty"`

	// Failed triggers on runs that fail, instead of runs that succeed.
	Failed bool `codec:",omitempty" json:",omitempty"`

	// Exclude lists patterns of files for which no runs are started.
	Exclude []string `codec:",omitempty" json:",omitempty"`
	// ByContent skips a file whose content has already started a run.
	ByContent bool `codec:",omitempty" json:",omitempty"`
	// Name identifies the trigger within its workspace when its workflow is renamed.
	Name string `codec:",omitempty" json:",omitempty"`
	// Expect is a cron expression for the deadlines by which an event must have occurred. Zone,
	// Calendar and FreeDay (the policy for non-working days) apply to it as in Plan.
	Expect   string `codec:",omitempty" json:",omitempty"`
	Zone     string `codec:",omitempty" json:",omitempty"`
	Calendar string `codec:",omitempty" json:",omitempty"`
	FreeDay  string `codec:",omitempty" json:",omitempty"`

	// All triggers once each workflow has succeeded since the previous event, instead of on every run.
	All bool `codec:",omitempty" json:",omitempty"`
}

// OnAllNodes reports whether the source has directories that must be accessible on every node.
func (s *Source) OnAllNodes() bool {
	return s.Kind == SourceFiles && s.Node == "" && slices.ContainsFunc(s.What, func(pattern string) bool { return strings.HasPrefix(pattern, "/") })
}

// MaxTriggerFiles is the maximum number of files that match a trigger.
const MaxTriggerFiles = 500_000

// BatchAll is the Batch value for an unlimited batch.
const BatchAll = -1

// Digest returns a hash that identifies the source. A node polls only sources that its own code
// declares, so the digest must be hard to forge.
func (s *Source) Digest() string {
	data, _ := json.Marshal(s) // every field can be encoded as JSON
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// TriggerStatePart is one part of a trigger's state. A poll replaces only the parts that have
// changed.
type TriggerStatePart struct {
	Name  string `codec:"n"`
	Value Value  `codec:"v"`
}

// TriggeredRun is a run that a trigger has started. At is the log time, and Description briefly
// describes the cause.
type TriggeredRun struct {
	At          int64  `codec:"a"`
	Run         string `codec:"r"`
	Description string `codec:"w,omitempty"`
}

func (*Trigger) table() Table  { return TableTriggers }
func (t *Trigger) key() string { return join(t.Workspace, t.Name()) }

// Name returns the name of the trigger's workflow.
func (t *Trigger) Name() string { return t.Module + "/" + t.Target }

// Active reports whether the trigger polls and starts runs.
func (t *Trigger) Active() bool { return !t.Paused && !t.Removed }

// followsRuns reports whether finished runs create events for the trigger. A pause only delays
// their runs, unless the trigger was created paused and has never been resumed.
func (t *Trigger) followsRuns() bool {
	wasActive := t.WasActive || t.PausedBy != "" || t.Reason != "" || t.Started > 0 // 0.6.0 lacks WasActive
	isSuspended := wasActive && !t.Removed && t.Successor == ""
	return t.Source.Kind == SourceFinished && (t.Active() || isSuspended)
}

// hasPendingWork reports whether the trigger has events to start runs for, or events to remove.
func (t *Trigger) hasPendingWork() bool {
	return t.Active() && t.Waiting > 0 || t.HasOrphans && t.Waiting == 0 && t.Staging == ""
}

// Trigger returns the named trigger, or nil if there is none.
func (v *View) Trigger(workspace, name string) *Trigger {
	return getRow[*Trigger](v, TableTriggers, "id", join(workspace, name))
}

// Triggers walks the triggers of a workspace by name.
func (v *View) Triggers(workspace string) iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "id", join(workspace), "")
}

// AllTriggers walks the triggers of all workspaces.
func (v *View) AllTriggers() iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "id", "", "")
}

// DeclaredTriggers walks the triggers that a module declares or has declared.
func (v *View) DeclaredTriggers(workspace, module string) iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "id", join(workspace)+module+"/", "")
}

// TriggersWithPendingWork walks the triggers that have events to start runs for, or events to
// remove.
func (v *View) TriggersWithPendingWork() iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "pending", "", "")
}

// CompletionTriggers walks the triggers of a workspace that fire when runs finish.
func (v *View) CompletionTriggers(workspace string) iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "completion", join(workspace), "")
}

// HasCompletionTriggers reports whether any workspace has a trigger that fires when runs finish.
func (v *View) HasCompletionTriggers() bool {
	return firstRow[*Trigger](v, TableTriggers, "completion", "") != nil
}

// TriggerEvent is an item that a trigger has found. It is stored until its run starts.
type TriggerEvent struct {
	rowCommon
	Workspace string `codec:"w"`
	Trigger   string `codec:"t"`
	// Number is the number of runs that the trigger starts before this event's run. A poll
	// therefore overwrites the events of an uncommitted poll.
	Number   int64 `codec:"n"`
	Argument Value `codec:"a"`
	// ResultOf is the execution whose result is the argument, if that result is too large to be
	// copied for each trigger that the execution fires.
	ResultOf string `codec:"r,omitempty"`
	// Description is a brief description of the event.
	Description string `codec:"h,omitempty"`
	// Upstream is what a finished() trigger passes on besides Argument.
	Upstream *UpstreamContext `codec:"u,omitempty"`
}

func (*TriggerEvent) table() Table  { return TableTriggerEvents }
func (e *TriggerEvent) key() string { return join(e.Workspace, e.Trigger) + be8(e.Number) }

// TriggerEvent returns the stored row with the same key as event, or nil if there is none.
func (v *View) TriggerEvent(event *TriggerEvent) *TriggerEvent {
	return getRow[*TriggerEvent](v, TableTriggerEvents, "id", event.key())
}

// IsTriggerArgument reports whether a trigger event refers to a result of the run.
func (v *View) IsTriggerArgument(run string) bool {
	return firstRow[*TriggerEvent](v, TableTriggerEvents, "result", join(run)) != nil
}

// AllTriggerEvents walks the events of all triggers of a workspace.
func (v *View) AllTriggerEvents(workspace string) iter.Seq[*TriggerEvent] {
	return walk[*TriggerEvent](v, TableTriggerEvents, "id", join(workspace), "")
}

// TriggerEvents walks the events of a trigger in order.
func (v *View) TriggerEvents(t *Trigger) iter.Seq[*TriggerEvent] {
	return walk[*TriggerEvent](v, TableTriggerEvents, "id", join(t.Workspace, t.Name()), "")
}
