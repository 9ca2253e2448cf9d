package pyexec

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// Discovery is what the modules offer. A module with an Error serves its Targets of the last good code, if any.
type Discovery struct {
	Generation int // counts the code states that were put into service
	Modules    []Module
	Importing  []string // modules whose import has not ended; they are among Modules only if they were imported before
}

// Module is one name of Config.Modules.
type Module struct {
	Name      string   `json:"name"`
	Targets   []Target `json:"targets"`
	Error     string   `json:"error,omitempty"`     // why it cannot be imported, one sentence
	Traceback string   `json:"traceback,omitempty"` // Python's text
	Refused   []string `json:"refused,omitempty"`   // targets that cannot be served and why, a sentence each
	// Files is a digest of the sources of the module and of what it imports from the search path, with their places there: it is the same on each
	// machine that has the same ones.
	Files string   `json:"files,omitempty"`
	Plain []string `json:"plain,omitempty"` // MODULE/FUNCTION of functions that are neither tasks nor workflows
	Fresh bool     `json:"-"`               // its import has ended since the Discovery before, and says something new
}

// Target is a task or workflow that a module defines, with its options.
type Target struct {
	Module      string              `json:"module"`
	Name        string              `json:"name"`
	Type        string              `json:"type"` // task | workflow
	Parameters  []Parameter         `json:"parameters"`
	WaitFor     []int               `json:"wait_for,omitempty"`
	Cache       *Cache              `json:"cache,omitempty"`
	Retries     *Retries            `json:"retries,omitempty"`
	Defer       *Defer              `json:"defer,omitempty"`
	Delay       Millis              `json:"delay,omitempty"`
	Memo        json.RawMessage     `json:"memo,omitempty"`
	Requires    map[string][]string `json:"requires,omitempty"`
	Limits      *confine.Limits     `json:"limits,omitempty"` // nil = none of its own
	Recurrent   bool                `json:"recurrent,omitempty"`
	Timeout     Millis              `json:"timeout,omitempty"`
	Durable     bool                `json:"durable,omitempty"` // ours, as Lease: Coflux 0.11 does not have them
	Lease       Millis              `json:"lease,omitempty"`
	Priority    *int                `json:"priority,omitempty"`
	Reuse       int                 `json:"reuse_process,omitempty"` // how many of its calls may follow each other in one process
	Secrets     []string            `json:"secrets,omitempty"`       // names of the environment variables that its executions get
	Concurrency []SharedLimit       `json:"concurrency,omitempty"`
	Needs       map[string]float64  `json:"needs,omitempty"` // resources of its node that each execution has for itself
	IsStub      bool                `json:"is_stub,omitempty"`
	Instruction string              `json:"instruction,omitempty"`
	Share       []string            `json:"share,omitempty"`    // the groups that may start it at the desk
	Schedule    json.RawMessage     `json:"schedule,omitempty"` // as node/api reads it
	Watch       json.RawMessage     `json:"watch,omitempty"`    // the same
	Trigger     json.RawMessage     `json:"trigger,omitempty"`  // the same
}

// SharedLimit is how many calls that need a name may run at once, or start in a time. {x} in it stands for the value of the parameter x.
type SharedLimit struct {
	Name string `json:"name"`
	// Limit is 0 with a Rate.
	Limit int `json:"limit"`
	Rate  *struct {
		Count  int    `json:"count"`
		Period Millis `json:"period"`
	} `json:"rate,omitempty"`
	// Params are the parameters in the name, in their order: the index, and the JSON text of the default value.
	Params []struct {
		Index   int    `json:"index"`
		Default string `json:"default"`
	} `json:"params"`
}

// Parameter describes one parameter; Default is a string holding JSON.
type Parameter struct {
	Name       string  `json:"name"`
	Annotation *string `json:"annotation"`
	Default    *string `json:"default"`
	Optional   bool    `json:"optional,omitempty"` // it has a default that JSON cannot express
	// Schema is a JSON Schema of what arguments from outside Python may be; without it, anything.
	Schema json.RawMessage `json:"schema,omitempty"`
}

// Cache is the wire form of caching options; Params is true or a list of indexes.
type Cache struct {
	Params    json.RawMessage `json:"params"`
	MaxAgeMS  *Millis         `json:"max_age_ms,omitempty"`
	Namespace string          `json:"namespace,omitempty"`
	Version   string          `json:"version,omitempty"`
}

// Defer is the wire form of debouncing; Params is true or a list of indexes.
type Defer struct {
	Params json.RawMessage `json:"params"`
}

// Retries is the wire form of retry options; Limit nil = unlimited.
type Retries struct {
	Limit        *int   `json:"limit,omitempty"`
	BackoffMinMS Millis `json:"backoff_min_ms,omitempty"`
	BackoffMaxMS Millis `json:"backoff_max_ms,omitempty"`
}
