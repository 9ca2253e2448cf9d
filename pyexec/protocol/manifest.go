package protocol

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// Discovery describes the targets that the modules define. A module with an Error serves the
// Targets of its last good code, if any.
type Discovery struct {
	Generation int // incremented for each code version that is served
	Modules    []Module
	Importing  []string // still being imported; also in Modules if previously imported
}

// Warnings returns the distinct warnings of all modules.
func (d Discovery) Warnings() (all []string) {
	for _, m := range d.Modules {
		for _, warning := range m.Warnings {
			if !slices.Contains(all, warning) {
				all = append(all, warning)
			}
		}
	}
	return all
}

// Failed returns the names of the modules that have an error.
func (d Discovery) Failed() (names []string) {
	for _, m := range d.Modules {
		if m.Error != "" {
			names = append(names, m.Name)
		}
	}
	return names
}

// Module describes one entry of pyexec.Config.Modules.
type Module struct {
	Name      string   `json:"name"`
	Targets   []Target `json:"targets"`
	Stubs     []Stub   `json:"stubs,omitempty"`
	Error     string   `json:"error,omitempty"`     // one-line import error message
	Traceback string   `json:"traceback,omitempty"` // as formatted by Python
	Refused   []string `json:"refused,omitempty"`   // one error message for each target that cannot be served
	Warnings  []string `json:"warnings,omitempty"`  // values that the import has read, and that are wrong for runs
	// Files is a digest of the sources of the module and of its imports from the search path,
	// including their locations there. It is equal on all machines that have the same sources.
	Files       string   `json:"files,omitempty"`
	Undecorated []string `json:"plain,omitempty"` // MODULE/FUNCTION of functions that are neither tasks nor workflows
	Fresh       bool     `json:"-"`               // imported since the previous Discovery, with a new result
	// StartedAt is when the last finished import began. It has seen every earlier change of a file.
	StartedAt time.Time `json:"-"`
}

// Target is a task or workflow that a module defines, with its options.
type Target struct {
	Module     string              `json:"module"`
	Name       string              `json:"name"`
	Type       string              `json:"type"` // task | workflow
	Parameters []Parameter         `json:"parameters"`
	Signature  string              `json:"signature,omitempty"` // a state.Signature
	WaitFor    []int               `json:"wait_for,omitempty"`
	Cache      *Cache              `json:"cache,omitempty"`
	Retries    *Retries            `json:"retries,omitempty"`
	Defer      *Defer              `json:"defer,omitempty"`
	Delay      Millis              `json:"delay,omitempty"`
	Memo       json.RawMessage     `json:"memo,omitempty"`
	Requires   map[string][]string `json:"requires,omitempty"`
	Limits     *confine.Limits     `json:"limits,omitempty"` // nil if the target sets none
	Recurrent  bool                `json:"recurrent,omitempty"`
	Timeout    Millis              `json:"timeout,omitempty"`
	Durable    bool                `json:"durable,omitempty"` // our extension, like Lease; not in Coflux 0.11
	Lease      Millis              `json:"lease,omitempty"`
	Priority   *int                `json:"priority,omitempty"`
	apitype.CommonOptions
	Reuse        int                `json:"reuse_process,omitempty"` // max consecutive calls in one process
	ProcessGroup string             `json:"process_group,omitempty"` // targets with the same group reuse each other's processes
	SharedCalls  int                `json:"share_process,omitempty"` // max concurrent calls in one process
	Secrets      []string           `json:"secrets,omitempty"`       // names of the environment variables that its executions get
	Concurrency  []SharedLimit      `json:"concurrency,omitempty"`
	Needs        map[string]float64 `json:"needs,omitempty"`    // resource requests: node resources reserved for each execution
	Warnings     []string           `json:"warnings,omitempty"` // those of Module.Warnings that affect this target
	Once         string             `json:"once,omitempty"`     // the template of its once= key
	IsStub       bool               `json:"is_stub,omitempty"`
	Instruction  string             `json:"instruction,omitempty"`
	Share        []string           `json:"share,omitempty"`    // the groups that may start it from the desk
	Schedule     json.RawMessage    `json:"schedule,omitempty"` // parsed by node/api
	Schedules    []json.RawMessage  `json:"schedules,omitempty"`
	Watch        json.RawMessage    `json:"watch,omitempty"`   // parsed by node/api
	Trigger      json.RawMessage    `json:"trigger,omitempty"` // parsed by node/api

	// ResultSchema is a JSON Schema for a result that a user provides. Without it, any value is allowed.
	ResultSchema json.RawMessage `json:"result_schema,omitempty"`

	TaskSignature json.RawMessage `json:"task_signature,omitempty"` // parsed by the scheduler
	CeleryQueue   string          `json:"celery_queue,omitempty"`
	CeleryQueues  map[string]*int `json:"celery_queues,omitempty"` // concurrency limits
	AcksLate      bool            `json:"acks_late,omitempty"`

	// CodeHash covers the function and all that it refers to. Only Catalog.HashTargets sets it.
	CodeHash string `json:"code_hash,omitempty"`
	// SourceHash covers the source of the function and of all that it refers to, or is "" if it is unknown.
	SourceHash string `json:"source_hash,omitempty"`
	// CacheSource covers the source and the options that a cache key depends on, or is "" if they are unknown.
	// Unlike Cache.Version, it is the same for all versions of Python.
	CacheSource string `json:"cache_source,omitempty"`

	ProjectSecrets []string `json:"-"` // the secrets that its project lists
	KeepQueuedRuns bool     `json:"-"` // its project has queued-runs = "keep"
	HasEdition     bool     `json:"-"` // its project sets edition, which selects the defaults of old code
}

// Stub is a declaration of a function that is defined elsewhere.
type Stub struct {
	Module    string `json:"module"`
	Name      string `json:"name"`
	Type      string `json:"type"`
	Signature string `json:"signature"` // a state.Signature
}

// SharedLimit is a named concurrency or rate limit. {x} in the name is a placeholder for the value
// of the parameter x.
type SharedLimit struct {
	Name string `json:"name"`
	// Limit is 0 if Rate is set.
	Limit int `json:"limit"`
	Rate  *struct {
		Count  int    `json:"count"`
		Period Millis `json:"period"`
	} `json:"rate,omitempty"`
	// Params are the parameters in the name, in order, each with its index and the JSON text of its
	// default value.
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
	Variadic   string  `json:"variadic,omitempty"` // "*" for *args, "**" for **kwargs
	// Schema is a JSON Schema for arguments from outside Python. If it is absent, any value is
	// allowed.
	Schema json.RawMessage `json:"schema,omitempty"`
	// SecretPaths locates the parts of an argument that have a secret type, by their keys and indexes.
	// "*" stands for all of them, and an empty path for the whole argument.
	SecretPaths [][]string `json:"secretPaths,omitempty"`
	// FormDefault is the JSON that a form shows for a default that JSON cannot express, such as a date.
	FormDefault string `json:"formDefault,omitempty"`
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

// Retries is the wire form of retry options. A nil Limit means unlimited.
type Retries struct {
	Limit        *int   `json:"limit,omitempty"`
	BackoffMinMS Millis `json:"backoff_min_ms,omitempty"`
	BackoffMaxMS Millis `json:"backoff_max_ms,omitempty"`
	Exponential  bool   `json:"exponential,omitempty"`
}
