package state

import (
	"encoding/json"
	"iter"
)

// Workflow is the registered definition of a workflow of a workspace, for clients that start it. It
// does not name the nodes that serve it.
type Workflow struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Name      string `codec:"n"`
	// Definition is the JSON object that the API exposes. The layers below it read only its
	// parameters and queuedRuns.
	Definition []byte `codec:"d"`
	// Options are the definition's options, as the scheduler reads them.
	Options Options `codec:"o,omitempty"`
	// RegisteredAt is the log time, in milliseconds, at which the definition last changed.
	RegisteredAt int64 `codec:"r"`
	// Alerting holds the settings that alerts evaluate, or nil for none.
	Alerting *AlertSettings `codec:"x,omitempty"`
	// CeleryQueue is the default queue of a Celery task, and "" for other workflows.
	CeleryQueue string `codec:"~c,omitempty"`
	// QueueLimits are the limits of a Celery application's queues. One of its workflows has them.
	QueueLimits []DeclaredLimit `codec:"~q,omitempty"`
	// HadEdition reports that its project has removed the setting edition. Its old runs keep the defaults
	// that the setting selected.
	HadEdition bool `codec:"he,omitempty" since:"0.8.0,ignorable"`
}

// Signature parses the workflow's parameters.
func (w *Workflow) Signature() Signature {
	var definition struct {
		Parameters []struct {
			Name, Variadic string
			Default        *string
			Optional       bool
		}
	}
	_ = json.Unmarshal(w.Definition, &definition) // the API has validated it
	var parameters []Parameter
	for _, p := range definition.Parameters {
		parameters = append(parameters, Parameter{Name: p.Name, Stars: p.Variadic, HasDefault: p.Default != nil || p.Optional})
	}
	return NewSignature(parameters)
}

// AlertSettings holds the alerting settings that a workflow's code declares. The field names are
// part of the wire format of scheduler requests and must not change.
type AlertSettings struct {
	// LateAfter is how soon after its scheduled start a run must have started, and Deadline how
	// soon it must have finished. Both are in milliseconds; 0 = no limit.
	LateAfter int64 `codec:",omitempty"`
	Deadline  int64 `codec:",omitempty"`
	// OnFailure is the workflow (module/target) that is run when a run has failed, "" for none.
	OnFailure string `codec:",omitempty"`
	// DeadlineAt is the time of day, such as 07:00, by which the work of each due time must have succeeded.
	DeadlineAt string `codec:",omitempty"`
}

// Options define how a workflow is run. The field names match those of the HTTP API, apart from
// case. They are part of the wire format of scheduler requests and must not change.
//
// The agent decodes the options of a call into the fields with a JSON name. It converts the others,
// which Python represents differently, in node/agent/options.go.
type Options struct {
	// WaitFor holds the indexes of the arguments whose handles must have a final outcome before the
	// workflow starts.
	WaitFor []int    `json:"wait_for" codec:",omitempty"`
	Cache   *Cache   `json:"-" codec:",omitempty"`
	Defer   *Params  `json:"-" codec:",omitempty"`
	Retries *Retries `json:"-" codec:",omitempty"`
	// Delay and Timeout are in milliseconds; 0 = none.
	Delay     int64 `json:"-" codec:",omitempty"`
	Timeout   int64 `json:"-" codec:",omitempty"`
	Requires  Tags  `json:"requires" codec:",omitempty"`
	Recurrent bool  `json:"recurrent" codec:",omitempty"`
	Memo      bool  `json:"-" codec:",omitempty"`
	Durable   bool  `json:"durable" codec:",omitempty"`
	// Lease is how long an execution may be out of contact, in milliseconds; 0 = the mesh's
	// setting.
	Lease int64 `json:"-" codec:",omitempty"`
	// Priority is the priority of its runs, from 0 to MaxPriority; nil = NormalPriority. Runs
	// called by other runs inherit their caller's priority.
	Priority *int `json:"-" codec:",omitempty"`
	CommonOptions
}

// Params selects arguments of a call: all of them, or those at Indexes, in that order.
type Params struct {
	All     bool  `codec:",omitempty"`
	Indexes []int `codec:",omitempty"`
}

func (*Workflow) table() Table  { return TableWorkflows }
func (w *Workflow) key() string { return join(w.Workspace, w.Module, w.Name) }

// Workflow returns a registered workflow, or nil if there is none.
func (v *View) Workflow(workspace, module, name string) *Workflow {
	return getRow[*Workflow](v, TableWorkflows, "id", join(workspace, module, name))
}

// Workflows walks the workflows registered in a workspace, by module and name.
func (v *View) Workflows(workspace string) iter.Seq[*Workflow] {
	return walk[*Workflow](v, TableWorkflows, "id", join(workspace), "")
}

// AllWorkflows walks the workflows registered in all workspaces, by workspace, module and name.
func (v *View) AllWorkflows() iter.Seq[*Workflow] {
	return walk[*Workflow](v, TableWorkflows, "id", "", "")
}

// ModuleWorkflows walks the registered workflows of one module by name.
func (v *View) ModuleWorkflows(workspace, module string) iter.Seq[*Workflow] {
	return walk[*Workflow](v, TableWorkflows, "id", join(workspace, module), "")
}
