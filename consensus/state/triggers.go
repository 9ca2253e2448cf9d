package state

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"slices"
	"strings"
)

// Trigger starts runs of a workflow when something happens. The code of the workflow declares it, and its name is module/target.
type Trigger struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	Source    Source `codec:"s"`
	// Removed: the code does not have it any more. The row stays, so that one that comes back remembers what it has started.
	Removed bool `codec:"rm,omitempty"`
	Paused  bool `codec:"pa,omitempty"`
	// PausedBy names the person who has paused it. Reason says why it was paused, if no person did that.
	PausedBy string `codec:"pb,omitempty"`
	Reason   string `codec:"re,omitempty"`
	// Trouble is why its latest looks have failed, "" while they succeed.
	Trouble string `codec:"x,omitempty"`

	// Memory is what its looks have left for the next one. Version grows with each change of Memory or Source: only a look that began with the present one counts.
	Memory  []Memory `codec:"me,omitempty"`
	Version int64    `codec:"v,omitempty"`
	// Look is the id of the latest look that counted, or Forgotten. Waiting is how many arrivals count and have no run yet: those with the numbers from Started on.
	Look    string `codec:"l,omitempty"`
	Waiting int    `codec:"wt,omitempty"`
	// Staging is the id of a look that has handed in only some of its arrivals so far, and Staged is how many.
	Staging string `codec:"sg,omitempty"`
	Staged  int    `codec:"sd,omitempty"`
	// Untidy says that there may be arrivals of looks that did not count.
	Untidy bool `codec:"u,omitempty"`

	// Started counts all its runs, and Past has the latest of them, the newest last.
	Started int64       `codec:"n,omitempty"`
	Past    []Triggered `codec:"o,omitempty"`

	// ExpectingSince is the log time from which Source.Expect applies, and ArrivedAt that of the latest
	// arrival. Late means that this arrival has missed its deadline, so it does not meet the next one.
	ExpectingSince int64 `codec:"es,omitempty"`
	ArrivedAt      int64 `codec:"aa,omitempty"`
	Late           bool  `codec:"la,omitempty"`
	// Successor names the trigger that has taken over the state of this one.
	Successor string `codec:"su,omitempty"`
	// Resembles names a trigger that this one seems to be a rename of, but whose state it did not get.
	Resembles string `codec:"rs,omitempty"`
}

// Forgotten is the Look of a trigger whose memory a person has emptied.
const Forgotten = "forgotten"

// The kinds of sources. The texts are for ever.
const (
	SourceFiles    = "files"
	SourceFunction = "function"
	SourceFinished = "finished"
)

// Source says what a trigger watches. The names of the fields are those in which requests and frames carry them: they stay. Times are milliseconds.
type Source struct {
	Kind string
	// What has the patterns of files, the name of the function, or the workflows (module/target).
	What []string
	// Every is the pause between looks. Timeout is how long a function may take.
	Every   int64 `codec:",omitempty" json:",omitempty"`
	Timeout int64 `codec:",omitempty" json:",omitempty"`
	// Batch is how many things a run gets at most, in a list. 0 = one, without a list; BatchAll = all that a look finds.
	Batch int `codec:",omitempty" json:",omitempty"`
	// Bare runs get no argument.
	Bare bool `codec:",omitempty" json:",omitempty"`
	// Requires are the tags of the nodes that may look, and Secrets the names of those that a look gets.
	Requires map[string][]string `codec:",omitempty" json:",omitempty"`
	Secrets  []string            `codec:",omitempty" json:",omitempty"`

	// Node is the only one that has the files, "" if all have them.
	Node string `codec:",omitempty" json:",omitempty"`
	// A file is whole when it has not changed for Rest, or, if there is a Marker, when that file is beside it.
	Rest   int64  `codec:",omitempty" json:",omitempty"`
	Marker string `codec:",omitempty" json:",omitempty"`
	// Copy gives runs the files as assets, instead of their paths.
	Copy bool `codec:",omitempty" json:",omitempty"`
	// SkipExisting starts nothing for the files that the first look finds.
	SkipExisting bool `codec:",omitempty" json:",omitempty"`

	// Failed follows the runs that fail, instead of those that succeed.
	Failed bool `codec:",omitempty" json:",omitempty"`

	// Exclude has patterns of files that get no runs.
	Exclude []string `codec:",omitempty" json:",omitempty"`
	// ByContent starts no run for a file whose content has had one.
	ByContent bool `codec:",omitempty" json:",omitempty"`
	// Name identifies the trigger within its workspace when its workflow is renamed.
	Name string `codec:",omitempty" json:",omitempty"`
	// Expect is a cron expression for the times by which something must have arrived. Zone, Calendar
	// and FreeDay apply to it as in Plan.
	Expect   string `codec:",omitempty" json:",omitempty"`
	Zone     string `codec:",omitempty" json:",omitempty"`
	Calendar string `codec:",omitempty" json:",omitempty"`
	FreeDay  string `codec:",omitempty" json:",omitempty"`
}

// OnAllNodes reports whether the source has directories that every node is supposed to see.
func (s *Source) OnAllNodes() bool {
	return s.Kind == SourceFiles && s.Node == "" && slices.ContainsFunc(s.What, func(pattern string) bool { return strings.HasPrefix(pattern, "/") })
}

// BatchAll is the Batch without a limit.
const BatchAll = -1

// Digest tells sources apart. A node looks only for a source that its own code declares, so this must be hard to forge.
func (s *Source) Digest() string {
	text, _ := json.Marshal(s) // it has nothing that JSON cannot express
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// Memory is one part of what a trigger remembers. A look replaces only the parts that have changed.
type Memory struct {
	Name  string `codec:"n"`
	Value Value  `codec:"v"`
}

// Triggered is a run that a trigger has started. At is log time, and What says in a few words for what.
type Triggered struct {
	At   int64  `codec:"a"`
	Run  string `codec:"r"`
	What string `codec:"w,omitempty"`
}

func (*Trigger) table() Table  { return TableTriggers }
func (t *Trigger) key() string { return join(t.Workspace, t.Name()) }

// Name is that of its workflow.
func (t *Trigger) Name() string { return t.Module + "/" + t.Target }

// Active tells whether it looks and starts runs.
func (t *Trigger) Active() bool { return !t.Paused && !t.Removed }

// busy tells whether it has arrivals to start, or to remove.
func (t *Trigger) busy() bool {
	return t.Active() && t.Waiting > 0 || t.Untidy && t.Waiting == 0 && t.Staging == ""
}

// Trigger reads one, nil when there is none.
func (v *View) Trigger(workspace, name string) *Trigger {
	return one[*Trigger](v, TableTriggers, "id", join(workspace, name))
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

// BusyTriggers walks those that have arrivals to start, or to remove.
func (v *View) BusyTriggers() iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "busy", "", "")
}

// Followers walks the active triggers of a workspace that wait for the end of runs.
func (v *View) Followers(workspace string) iter.Seq[*Trigger] {
	return walk[*Trigger](v, TableTriggers, "follows", join(workspace), "")
}

// AnyFollowers tells whether any workspace has such a trigger.
func (v *View) AnyFollowers() bool { return first[*Trigger](v, TableTriggers, "follows", "") != nil }

// Arrival is something that a trigger has found, until its run starts.
type Arrival struct {
	rowCommon
	Workspace string `codec:"w"`
	Trigger   string `codec:"t"`
	// Number is how many runs the trigger starts before it. So a look replaces the arrivals of one that did not count.
	Number   int64 `codec:"n"`
	Argument Value `codec:"a"`
	// ResultOf is the execution whose result is the argument, if that is too large to be copied for each trigger that follows it.
	ResultOf string `codec:"r,omitempty"`
	// What it is, in a few words.
	What string `codec:"h,omitempty"`
}

func (*Arrival) table() Table  { return TableArrivals }
func (a *Arrival) key() string { return join(a.Workspace, a.Trigger) + be8(a.Number) }

// Arrival returns the stored row with the key of a, nil if there is none.
func (v *View) Arrival(a *Arrival) *Arrival { return one[*Arrival](v, TableArrivals, "id", a.key()) }

// AllArrivals walks the arrivals of all triggers of a workspace.
func (v *View) AllArrivals(workspace string) iter.Seq[*Arrival] {
	return walk[*Arrival](v, TableArrivals, "id", join(workspace), "")
}

// Arrivals walks the arrivals of a trigger in their order.
func (v *View) Arrivals(t *Trigger) iter.Seq[*Arrival] {
	return walk[*Arrival](v, TableArrivals, "id", join(t.Workspace, t.Name()), "")
}
