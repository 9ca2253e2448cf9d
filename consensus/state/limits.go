package state

import (
	"iter"
	"strings"
)

// DeclaredLimit is a named concurrency limit that a target declares. It bounds how many executions
// that need the name may run at once in a workspace. Its JSON is stored: see SentCodeID.
type DeclaredLimit struct {
	// Name may contain a parameter name in braces, which is replaced by the argument's value:
	// customer:{customer_id}.
	Name string `codec:"n" json:"name"`
	// Max is the maximum concurrency. With a Rate, 0 means unlimited.
	Max int `codec:"m" json:"max"`
	// Params are the parameters in Name, in order.
	Params []LimitParam `codec:"p,omitempty" json:"params,omitempty"`
	// Rate is the rate limit on starts, or nil for none.
	Rate *Rate `codec:"r,omitempty" json:"rate,omitempty"`
}

// Rate is a rate limit: at most Count executions may start in any Period milliseconds.
type Rate struct {
	Count  int   `codec:"c" json:"count"`
	Period int64 `codec:"p" json:"period"`
}

// LimitParam is a parameter of a target that is part of a limit's name.
type LimitParam struct {
	// Index is the position of its argument. Default is the JSON value used if the argument is
	// omitted.
	Index   int    `codec:"i" json:"index"`
	Default string `codec:"d,omitempty" json:"default,omitempty"`
}

// Limit is a concurrency limit that a user has set for a name in a workspace. It overrides the
// limits that targets declare.
type Limit struct {
	rowCommon
	Workspace string `codec:"w"`
	// Name may contain braces like the name of a DeclaredLimit, in which case it applies to all
	// matching names.
	Name string `codec:"n"`
	// Max is the maximum concurrency, or MaxNotSet if only the rate was set.
	Max int `codec:"m"`
	// SetAt is the log time in milliseconds. SetBy is the name of the caller, or "" if it had none.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
	// Rate is nil if only the concurrency was set.
	Rate *Rate `codec:"r,omitempty"`
}

// MaxNotSet is the Max of a Limit that does not limit concurrency.
const MaxNotSet = -1

func (*Limit) table() Table  { return TableLimits }
func (l *Limit) key() string { return join(l.Workspace, l.Name) }

// Limit returns the named limit that a user has set, or nil if there is none.
func (v *View) Limit(workspace, name string) *Limit {
	return getRow[*Limit](v, TableLimits, "id", join(workspace, name))
}

// Limits walks the limits that were set in a workspace, by name.
func (v *View) Limits(workspace string) iter.Seq[*Limit] {
	return walk[*Limit](v, TableLimits, "id", join(workspace), "")
}

// Hold records the named limits that an execution needs and the node resources that it holds. It is
// created on assignment and deleted once no process of the execution is alive, so the number of
// these rows is the number of running executions.
type Hold struct {
	rowCommon
	Workspace string `codec:"w"`
	Execution string `codec:"e"`
	Session   string `codec:"s"`
	// Names are separated by newlines.
	Names string `codec:"n"`
	// Resources are the resources that the execution holds, and GPUs the numbers of the GPUs among
	// them.
	Resources Amounts `codec:"u,omitempty"`
	GPUs      []int   `codec:"g,omitempty"`
	// ExpectedMemory is its expected memory use in bytes, if its target declares no requirement.
	// While the execution waits, it is the measured use, and at least 1.
	ExpectedMemory int64 `codec:"x,omitempty"`
	// Lent reports that tasks may use its permits, because the execution has Facts.Returned.
	Lent bool `codec:"l,omitempty"`
}

// Memory returns how many bytes the execution needs or is expected to use.
func (h *Hold) Memory() int64 { return h.Resources[ResourceMemory]/AmountUnit + h.ExpectedMemory }

func (*Hold) table() Table  { return TableHolds }
func (h *Hold) key() string { return join(h.Workspace, h.Execution) }

func (h *Hold) intern(internString func(*string)) {
	internString(&h.Workspace)
	internString(&h.Session)
	internString(&h.Names)
}

// Limits returns the names of the limits that the execution needs.
func (h *Hold) Limits() []string {
	if h.Names == "" {
		return nil
	}
	return strings.Split(h.Names, "\n")
}

// Hold returns the hold of an execution, or nil if it holds nothing.
func (v *View) Hold(e *Execution) *Hold {
	return getRow[*Hold](v, TableHolds, "id", join(e.Workspace, e.ID().String()))
}

// Holds walks all holds by workspace.
func (v *View) Holds() iter.Seq[*Hold] { return walk[*Hold](v, TableHolds, "id", "", "") }

// RecentStarts records when executions that need a named limit started, within the window of its
// rate.
type RecentStarts struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Counts is sorted oldest first.
	Counts []StartCount `codec:"c"`
	// Until is the log time, in milliseconds, at which all counts and the pause have expired.
	Until int64 `codec:"u"`
	// PausedUntil is the log time before which nothing may start, or 0.
	PausedUntil int64 `codec:"~~p,omitempty"`
}

// StartCount records that N executions have started, the last of them at time At.
type StartCount struct {
	At int64 `codec:"a"`
	N  int   `codec:"n"`
}

func (*RecentStarts) table() Table  { return TableRecentStarts }
func (s *RecentStarts) key() string { return join(s.Workspace, s.Name) }

// Starts returns the recorded starts for a named limit, or nil if there are none.
func (v *View) Starts(workspace, name string) *RecentStarts {
	return getRow[*RecentStarts](v, TableRecentStarts, "id", join(workspace, name))
}

// StartsByExpiry walks the RecentStarts rows in order of expiry.
func (v *View) StartsByExpiry() iter.Seq[*RecentStarts] {
	return walk[*RecentStarts](v, TableRecentStarts, "until", "", "")
}
