package state

import (
	"iter"
	"strings"
)

// DeclaredLimit says that executions of a target need a name, of which only so many at once may run in a workspace.
type DeclaredLimit struct {
	// Name has the name of a parameter in braces where the value of an argument belongs: customer:{customer_id}.
	Name string `codec:"n"`
	// Most is how many; with a Rate, 0 is any number.
	Most int `codec:"m"`
	// Params are those in Name, in their order.
	Params []LimitParam `codec:"p,omitempty"`
	// Rate is how many may start in a time, nil for any number.
	Rate *Rate `codec:"r,omitempty"`
}

// Rate is how many executions may start in any period of so many milliseconds.
type Rate struct {
	Count  int   `codec:"c"`
	Period int64 `codec:"p"`
}

// LimitParam is a parameter of a target that is part of a name.
type LimitParam struct {
	// Index of its argument. Default is the JSON text of the value that it has if it is not given.
	Index   int    `codec:"i"`
	Default string `codec:"d,omitempty"`
}

// Limit is how many executions that need a name may run at once in a workspace, as a person has set it. It counts instead of
// what targets declare.
type Limit struct {
	rowCommon
	Workspace string `codec:"w"`
	// Name may have braces like that of a DeclaredLimit: then it is for all such names.
	Name string `codec:"n"`
	// Most is MostNotSet if only the rate was set.
	Most int `codec:"m"`
	// SetAt is log time, milliseconds, SetBy the name of the caller, "" if it had none.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
	// Rate is nil if only the number was set.
	Rate *Rate `codec:"r,omitempty"`
}

// MostNotSet is the Most of a Limit that says nothing of how many executions run at once.
const MostNotSet = -1

func (*Limit) table() Table  { return TableLimits }
func (l *Limit) key() string { return join(l.Workspace, l.Name) }

// Limit reads a limit that a person has set, nil when there is none.
func (v *View) Limit(workspace, name string) *Limit {
	return one[*Limit](v, TableLimits, "id", join(workspace, name))
}

// Limits walks those that were set in a workspace, by name.
func (v *View) Limits(workspace string) iter.Seq[*Limit] {
	return walk[*Limit](v, TableLimits, "id", join(workspace), "")
}

// Hold says which names an execution needs, and which resources of its node it has. It is made with the assignment, and deleted when
// nothing of the execution is alive, so that counting these rows counts what runs.
type Hold struct {
	rowCommon
	Workspace string `codec:"w"`
	Execution string `codec:"e"`
	Session   string `codec:"s"`
	// Names have a line end between two.
	Names string `codec:"n"`
	// Uses are the resources that it has, GPUs the numbers of those among them.
	Uses Amounts `codec:"u,omitempty"`
	GPUs []int   `codec:"g,omitempty"`
	// Expects is how many bytes of memory it is expected to use, if its target does not say what it needs.
	Expects int64 `codec:"x,omitempty"`
}

// Memory is how many bytes the execution needs or is expected to use.
func (h *Hold) Memory() int64 { return h.Uses[ResourceMemory]/One + h.Expects }

func (*Hold) table() Table  { return TableHolds }
func (h *Hold) key() string { return join(h.Workspace, h.Execution) }

func (h *Hold) shared(share func(*string)) {
	share(&h.Workspace)
	share(&h.Session)
	share(&h.Names)
}

// Limits are the names that the execution needs.
func (h *Hold) Limits() []string {
	if h.Names == "" {
		return nil
	}
	return strings.Split(h.Names, "\n")
}

// Hold reads what an execution holds, nil for nothing.
func (v *View) Hold(e *Execution) *Hold {
	return one[*Hold](v, TableHolds, "id", join(e.Workspace, e.ID().String()))
}

// Holds walks what executions hold, by workspace.
func (v *View) Holds() iter.Seq[*Hold] { return walk[*Hold](v, TableHolds, "id", "", "") }

// Starts says when executions that need a name have started, as far as the rate of the name looks back.
type Starts struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Counts has the oldest first.
	Counts []StartCount `codec:"c"`
	// Until is the log time from which none of them counts, milliseconds.
	Until int64 `codec:"u"`
}

// StartCount says that N executions have started, the last of them At.
type StartCount struct {
	At int64 `codec:"a"`
	N  int   `codec:"n"`
}

func (*Starts) table() Table  { return TableStarts }
func (s *Starts) key() string { return join(s.Workspace, s.Name) }

// Starts reads when executions that need a name have started, nil for never.
func (v *View) Starts(workspace, name string) *Starts {
	return one[*Starts](v, TableStarts, "id", join(workspace, name))
}

// OldStarts walks the rows of Starts, those first that can be forgotten first.
func (v *View) OldStarts() iter.Seq[*Starts] {
	return walk[*Starts](v, TableStarts, "until", "", "")
}
