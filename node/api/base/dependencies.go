package base

import (
	"context"
	"io"
	"iter"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Blobs is the blob store of the mesh. Its methods return the errors of package blob (ErrNotFound,
// ErrHashMismatch, ...), possibly wrapped.
type Blobs interface {
	Open(ctx context.Context, key string) (content io.ReadCloser, size int64, err error)
	Has(ctx context.Context, key string) (bool, error)
	PutKey(ctx context.Context, key string, content io.Reader) error
	Put(ctx context.Context, content io.Reader) (key string, size int64, err error)
	// Hold protects blobs from garbage collection for an hour.
	Hold(ctx context.Context, keys []string) error
}

// CheckFunc replays a run without changing anything. Only the leader can do that, so other nodes
// return the same error as for Config.RegisterStreamReader.
type CheckFunc func(context.Context, scheduler.RunCheck) (*apitype.RunCheck, error)

// Modules provides access to the code that the nodes serve.
type Modules interface {
	// TryCode imports code on this node before it is deployed to a workspace, and returns the
	// module manifests and the bundle size. The code stays imported until release is called. If
	// other nodes run the workspace's code, the error names one of them.
	TryCode(ctx context.Context, workspace *state.Workspace, code apitype.DeploymentCode) (modules []core.ModuleManifest, size int64, release func(), err error)
	// ImportWarnings returns the warnings from this node's import of the given code.
	ImportWarnings(workspace, code string) []string
	// FunctionTypes returns the annotations of a function in the current code, or nil if this node has
	// not imported it.
	FunctionTypes(v *state.View, workspace, module, target string) *apitype.FunctionTypes
	// CompareKeys compares imported code for a deployment with the current code. changes describes, by
	// function, the once= options whose recorded keys would no longer apply. warnings describes the new
	// once= options and the moved parameters.
	CompareKeys(v *state.View, workspace, deployment, code string) (changes map[string]string, warnings []string)
	// PlanCode compares the code that a client has imported with the current code, which TryCode must hold.
	// imported and changeKeys are as in apitype.PlanDeployRequest.
	PlanCode(
		v *state.View, workspace, deployment string, imported []byte, changeKeys []string,
	) ([]core.ModuleManifest, apitype.CodePlan, error)
	// CompareCode returns the functions that are declared differently in the code to. TryCode must
	// hold both.
	CompareCode(workspace, from, to string) []state.FunctionChange
	// CodeDigests imports code, and hashes its functions. The result has the code ID even with an error.
	CodeDigests(ctx context.Context, workspace string, code apitype.DeploymentCode) (state.CodeDigests, error)
	// CodeHosts returns the live nodes that serve a workspace's deployments, each with the error,
	// if any, that prevents it from serving the given code.
	CodeHosts(workspace *state.Workspace, code string) []apitype.DeploymentHost
	// Missing returns what the nodes report about a workflow that is not registered.
	Missing(v *state.View, workflow state.Class) apitype.MissingWorkflow
	// AwaitEnv waits briefly until a node has imported the code of a workspace with its current
	// variables and secrets, and describes the imports that have failed or not finished.
	AwaitEnv(ctx context.Context, workspace string) (warnings []string)
	// ReloadIfChanged reimports a module on this node if its files have changed; a submission waits
	// for this. It reports whether newer code is now served and, if not, the reason why the older
	// code is still served.
	ReloadIfChanged(ctx context.Context, v *state.View, workspace, module string) (reloaded bool, reason string)
	// AwaitReload is like ReloadIfChanged for a run that resumes. importing reports that the import has
	// not finished in time.
	AwaitReload(ctx context.Context, v *state.View, workspace, module string) (reason string, importing bool)
}

// Entries provides access to the log lines or metric points in the journals of all nodes.
type Entries interface {
	Query(ctx context.Context, q journal.Query) (journal.Page, error)
	// Candidates returns those of q.Runs that may have a matching entry, and the number of nodes that
	// did not respond.
	Candidates(ctx context.Context, q journal.Query) (runs []string, unresponsive int, err error)
	// Signal returns a channel that fires when a run may have new entries, and a function that
	// unsubscribes.
	Signal(run string) (<-chan struct{}, func())
	// Append stores entries from a worker. A repeated batch is stored only once. Append may block
	// to apply backpressure.
	Append(batch string, entries []journal.Entry) error
}

// Metrics provides access to the points that executions record, and the definitions of how they are
// plotted.
type Metrics interface {
	Entries
	// Definitions returns the metric definitions of a run that are immediately available.
	Definitions(ctx context.Context, run string) []journal.Entry
	// RunReader returns a function like Query, which is faster for several queries of one run's
	// current entries. It takes no cursors.
	RunReader(ctx context.Context, run string) journal.QueryFunc
}

// Nodes provides access to the nodes of the mesh.
type Nodes interface {
	// List returns this node's view of all nodes.
	List(ctx context.Context) apitype.Nodes
	// FaultTolerance returns how many more node failures the mesh can tolerate. It
	// returns within about a second, with or without a leader.
	FaultTolerance(ctx context.Context) apitype.Standing
	// Ready reports whether a leader is known and the replica has caught up, and if not, why.
	Ready(ctx context.Context) (ready bool, reason string)
	// Forward forwards a request to another node, or to the leader if node is "". An error means
	// that the node was not reached and nothing was written.
	Forward(w http.ResponseWriter, r *http.Request, node string) error
	// AuditLog reads the audit logs of all nodes, and also returns the names of the nodes that did
	// not respond.
	AuditLog(ctx context.Context, q audit.Query) (entries []audit.Entry, missing []string)
	// AuditCount counts the matching entries of all nodes. ok is false if one of them cannot.
	AuditCount(ctx context.Context, q audit.Query) (total int, ok bool)
	// Diagnostics and Support query all nodes, and need no quorum.
	Diagnostics(ctx context.Context) []apitype.NodeDiagnostics
	Support(ctx context.Context) []apitype.NodeSupport
}

// Retention measures and frees the disk space of finished runs. See package retention.
type Retention interface {
	Usage(ctx context.Context, workspaces map[string]string) (*apitype.DiskUsage, error)
	Preview(ctx context.Context, changes map[string]int64) (*apitype.RetentionPreview, error)
	Delete(ctx context.Context, req *apitype.DeleteRunsRequest) (*apitype.DeletedRuns, error)
	ReleaseUploads(ctx context.Context) error
}

// Archive provides access to the runs that have been moved out of the state tables.
type Archive interface {
	runindex.Archive
	// Find returns a run of a pack, and Search the IDs of those that contain all terms.
	Find(ctx context.Context, pack *state.Pack, id string) (archive.Run, error)
	Search(ctx context.Context, v *state.View, pack *state.Pack, terms []string) (map[string]bool, error)
	// WithRelated returns v extended with the archived rows that a run's document needs: the run
	// itself, or other runs that it refers to.
	WithRelated(ctx context.Context, v *state.View, run string) (*state.View, error)
	// WithRun returns a view that contains the rows of a run, even an archived one. It adds nothing
	// that the run refers to, and repeated calls for the same run are cheap.
	WithRun(ctx context.Context, v *state.View, run string) (*state.View, error)
	// List returns archived runs, newest first.
	List(ctx context.Context, v *state.View, q archive.Query) ([]archive.Run, error)
	// Each iterates over all archived runs that match a query, roughly newest first. An error ends
	// the iteration.
	Each(ctx context.Context, v *state.View, q archive.Query) iter.Seq2[*archive.Run, error]
	// Items returns the items of a stream starting at item, as many as one read yields. It returns
	// an empty list if there are none yet.
	Items(ctx context.Context, v *state.View, id state.StreamID, item int64) ([]state.Value, error)
}

// Secrets encrypts strings for storage in the state.
type Secrets interface {
	// Seal encrypts a secret of a workspace, and Open decrypts it.
	Seal(workspace, name, value string) []byte
	Open(workspace, name string, sealed []byte) (string, error)
	// CanOpen reports whether this mesh can decrypt a sealed value.
	CanOpen(sealed []byte) bool
}

// Poller is the part of the leader that schedules trigger polls on agents.
type Poller interface {
	// PollStatuses returns the status of the latest polls by trigger name.
	PollStatuses(workspace string) map[string]wire.PollStatus
	PollSoon(workspace, name string)
	// TestPoll returns what a poll of the trigger would find now.
	TestPoll(ctx context.Context, t *state.Trigger) (wire.PollStatus, error)
}
