package apitype

// GitCommit is the commit that was checked out when code was deployed.
type GitCommit struct {
	Commit string `json:"commit"`          // the full hash
	Dirty  bool   `json:"dirty,omitempty"` // the project had uncommitted changes
	Time   int64  `json:"time,omitempty"`  // when it was committed, in ms
}

// The values of [CodeVersion.Status].
const (
	CodeStored      = "stored"
	CodeRemoved     = "removed"
	CodeNotDeployed = "not_deployed"
	CodeSent        = "sent"
	CodeNotRun      = "not_run"
)

// CodeVersion describes the code that an execution ran.
type CodeVersion struct {
	// Status is stored, removed (the version is no longer stored), not_deployed (a node's local
	// files), sent (from a notebook or script), or not_run (it is queued, or has another's result).
	Status     string     `json:"status"`
	Deployment string     `json:"deployment,omitempty"` // set if it is stored or removed
	Version    int        `json:"version,omitempty"`    // the newest version with this code, if it is stored
	Git        *GitCommit `json:"git,omitempty"`
}

// SourceQuery holds the parameters of the route that returns a step's source.
type SourceQuery struct {
	Attempt int64  `json:"attempt,omitempty" range:"1,1000000000"` // defaults to the latest attempt
	File    string `json:"file,omitempty"`                         // path of a .py file; defaults to the step's module
	ReadQuery
}

// StepSource is a Python file at the version that an attempt ran. Only module, target and code are set
// unless that version is stored.
type StepSource struct {
	Module   string      `json:"module"`
	Target   string      `json:"target"`
	Code     CodeVersion `json:"code"`
	Files    []string    `json:"files,omitempty"`    // the .py files of the version, sorted
	File     string      `json:"file,omitempty"`     // omitted if the module is not one of the .py files
	Text     string      `json:"text,omitempty"`     // the content of the file
	TooLarge bool        `json:"tooLarge,omitempty"` // the text is omitted, because it exceeds 512 KiB
	Line     int         `json:"line,omitempty"`     // the first line that defines a function with the target's name
}

// CodeChangesQuery holds the parameters of the route that compares the code of two runs.
type CodeChangesQuery struct {
	BeforeRunID string `json:"beforeRunId"` // the run to compare with
	ReadQuery
}

// CodeChanges compares the code of two runs.
type CodeChanges struct {
	// Changes starts with the code of the workflows, followed by other deployments that their
	// tasks used, up to 10 entries.
	Changes []CodeChange `json:"changes"`
	// MoreChanges is the number of further deployments, which were not compared.
	MoreChanges int `json:"moreChanges,omitempty"`
}

// CodeChange compares two versions. If a run used several versions of a deployment, the one that
// ran last counts. The differences are set only if both versions are stored.
type CodeChange struct {
	Before CodeVersion `json:"before"`
	After  CodeVersion `json:"after"`
	// Same reports that both ran the same deployed code, even if it is no longer stored.
	Same        bool       `json:"same,omitempty"`
	Mixed       bool       `json:"mixed,omitempty"`       // one of the runs also used another version
	Files       []FileDiff `json:"files,omitempty"`       // the first 200 .py files that differ, sorted
	MoreFiles   int        `json:"moreFiles,omitempty"`   // the number of further .py files that differ
	OtherFiles  int        `json:"otherFiles,omitempty"`  // the number of other files and links that differ
	Environment bool       `json:"environment,omitempty"` // the packages or the Python version differ
}

// FileDiff is a Python file that differs between two versions.
type FileDiff struct {
	Path     string `json:"path"`
	Change   string `json:"change"`             // added, removed or modified
	Diff     string `json:"diff,omitempty"`     // the hunks of a unified diff
	TooLarge bool   `json:"tooLarge,omitempty"` // the diff is omitted: the file exceeds 512 KiB, or all diffs 1 MiB
}
