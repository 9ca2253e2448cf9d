package modules

import (
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// Modules serves a node's own modules and deployed code. Python and the agent start only when there
// is something to run.
type Modules struct {
	Settings
	Self    string // the node's ID
	Dir     string // the node's data directory
	Pool    *pyexec.Pool
	Agent   *agent.Agent
	Store   *state.Store
	Gossip  *gossip.Gossip
	Members *members.Table
	Blobs   Blobs
	Disk    *disk.Disk
	Leader  Leader
	// ResolveSecret decrypts a secret of a workspace.
	ResolveSecret func(v *state.View, workspace, name string) wire.Secret
	Log           hclog.Logger
	Halt          func(error)     // stops the node
	Lifetime      context.Context // the node's lifetime
	// Secondaries is nil unless the node serves further workspaces.
	Secondaries *Secondaries

	primary     *Modules // nil unless it serves a secondary workspace
	deployments *deploymentSet
	work        sync.WaitGroup
	hasDeclared atomic.Bool // it has declared deployed or sent code

	startMu    sync.Mutex // serializes the start of Pool and Agent; guards the two fields below
	started    struct{ pool, agent bool }
	poolUsedAt time.Time

	caughtUp       chan struct{} // closed once the state has been current
	envFingerprint string        // only followEnv uses it

	envMu       sync.Mutex    // guards the two fields below
	nextEnvPass chan struct{} // closed at the end of followEnv's next pass
	wakeEnv     func()        // starts that pass; may be nil

	declareMu sync.Mutex // guards the fields below
	// localModules holds the node's own modules, and registered holds their manifests.
	localModules     protocol.Discovery
	registered       []core.ModuleManifest
	acked            <-chan struct{}        // closed when the leader has the latest declaration
	sentOffer        []state.DeclaredTarget // empty until a client has sent code
	announcedPythons []string               // as in the latest manifest
	// failedFingerprints holds the fingerprints of files that submissions waited for and that could
	// not be imported in time.
	failedFingerprints map[string]string
}

// Leader sends requests to the leader. peers.Router implements it.
type Leader interface {
	ReadIndex(ctx context.Context) (uint64, error)
	Decide(ctx context.Context, req core.Request) (core.Reply, error)
}

// Blobs reads the blobs of the mesh.
type Blobs interface {
	Open(ctx context.Context, key string) (io.ReadCloser, int64, error)
}

// Open loads the deployed-code records left by an earlier start.
func (mods *Modules) Open() error {
	guard, err := openImportGuard(filepath.Join(mods.Dir, "takeovers"), machineBootID())
	if err != nil {
		return err
	}
	mods.caughtUp, mods.nextEnvPass = make(chan struct{}), make(chan struct{})
	if mods.Pool != nil {
		mods.Pool.SetEnvSource(EnvSource(mods.readEnv))
	}
	mods.failedFingerprints = map[string]string{}
	d := &deploymentSet{mods: mods, guard: guard}
	d.loader = &loader{Pool: mods.Pool, Blobs: mods.Blobs, Disk: mods.Disk, Log: mods.Log, Lifetime: mods.Lifetime, scratch: filepath.Join(mods.Dir, "scratch"),
		work: &mods.work, startPool: mods.startPool, declare: mods.declare, admit: d.guardImport, wake: d.requestPass, describe: mods.describeCode,
		old: map[string]*oldCode{}, codes: map[string]*deployedCode{}, loadErrors: map[string]*loadError{}}
	if mods.primary != nil {
		d.inventory = mods.primary.deployments.inventory
	} else if mods.Pool != nil && mods.Pool.Interpreter().Executable != "" && os.Getenv(DevVariable) != DevSingleRun {
		d.inventory = interpreter.NewInventory(mods.Pool.Interpreter(), mods.Pool.User().Command)
		scanOnce(d.inventory)
	}
	mods.deployments = d
	return os.RemoveAll(d.codeDir()) // a power failure may have corrupted it, and unpacking is fast
}

// Announce publishes the modules that this node is about to import.
func (mods *Modules) Announce() {
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	mods.localModules.Importing, _ = mods.names()
	mods.publish()
}

// Follow serves the deployed and sent code that the workspace needs, until ctx is done.
func (mods *Modules) Follow(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { mods.offerSentCode(ctx) })
	wg.Go(func() { mods.followEnv(ctx) })
	mods.deployments.reconcileLoop(ctx)
	wg.Wait()
}

// MarkCleanShutdown is called when the node begins a graceful shutdown, so that the next start
// tries all code again.
func (mods *Modules) MarkCleanShutdown() { mods.deployments.guard.markCleanShutdown() }

// stopTimeout is how long Python processes have to exit.
const stopTimeout = 5 * time.Second

// Stop stops the agent and Python. Lifetime is already done, so nothing starts afterwards.
func (mods *Modules) Stop(ctx context.Context) error {
	mods.startMu.Lock() // waits for a start in progress
	isStarted := mods.started.agent
	mods.startMu.Unlock()
	if isStarted {
		mods.Agent.Stop()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	return mods.Pool.Stop(ctx)
}

// Wait blocks until no code is being imported.
func (mods *Modules) Wait() { mods.work.Wait() }

// Start imports the node's own modules, if any. Follow then connects to the leader. A node that has
// been a member of a mesh stays up even if no module can be imported, because its role as a voter
// must not depend on user code.
func (mods *Modules) Start(ctx, runCtx context.Context, wasMember bool) error {
	mods.work.Go(func() { mods.catchUp(runCtx) })
	mods.work.Go(func() { mods.watchPythons(runCtx) })
	if len(mods.Repos) == 0 {
		return nil
	}
	if err := mods.startPool(ctx); err != nil {
		return err
	}
	s := mods.serving()
	s.CheckFatal = func(d protocol.Discovery) error {
		if err := importFailure(d); err != nil && !mods.Reload && !wasMember && !mods.mayNeedEnv(runCtx) {
			return err
		}
		return nil
	}
	return s.Start(ctx, runCtx, &mods.work)
}

func (mods *Modules) serving() Serving {
	return Serving{Pool: mods.Pool, Reload: mods.Reload, OnDiscovery: mods.onDiscovery, Halt: mods.Halt}
}

// startPool starts Python, once.
func (mods *Modules) startPool(ctx context.Context) error {
	mods.startMu.Lock()
	defer mods.startMu.Unlock()
	mods.poolUsedAt = time.Now()
	if mods.started.pool || mods.Lifetime.Err() != nil {
		return mods.Lifetime.Err()
	}
	err := mods.Pool.Start(ctx)
	mods.started.pool = err == nil
	return err
}

// startAgent connects to the leader, once.
func (mods *Modules) startAgent() {
	mods.startMu.Lock()
	defer mods.startMu.Unlock()
	if !mods.started.agent && mods.Lifetime.Err() == nil {
		mods.started.agent = true
		mods.Agent.Start()
	}
}

// onDiscovery is called with the targets that the modules currently define.
func (mods *Modules) onDiscovery(d protocol.Discovery) {
	LogDiscovery(mods.Log, d)
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	mods.localModules = d
	if mods.Register {
		UpdateManifests(mods.Log, d, &mods.registered)
	}
	mods.declareLocked()
}

// declare declares the targets of the node's own modules and of deployed code, and whether it runs
// sent code.
func (mods *Modules) declare() {
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	mods.declareLocked()
}

func (mods *Modules) declareLocked() {
	deployed := append(mods.deployments.targets(), mods.sentOffer...)
	mods.acked = mods.Agent.Declare(append(DeclaredTargets(mods.localModules), deployed...), mods.registered)
	mods.publish()
	if len(deployed) > 0 {
		mods.hasDeclared.Store(true)
		mods.startAgent()
	}
}

// Republish announces the node's manifest again.
func (mods *Modules) Republish() {
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	mods.publish()
}

// publish announces the node's manifest. The caller must hold declareMu.
func (mods *Modules) publish() {
	m := newManifest(mods.Settings, mods.localModules)
	mods.deployments.addToManifest(&m)
	refused := mods.Agent.RefusedCode()
	maps.Copy(m.Errors, refused)
	delete(m.Errors, "")
	for i := 0; i < len(m.Modules) && refused[""] != ""; i++ {
		m.Modules[i].Error, m.Modules[i].Targets = refused[""], nil
	}
	if python := mods.Pool.Interpreter(); python.Executable != "" {
		m.Python, m.Platform = python.Release(), python.Platform
	}
	m.Pythons = mods.pythons()
	mods.announcedPythons = m.Pythons
	if mods.primary != nil {
		mods.primary.Secondaries.publish(mods.Agent.Open.WorkspaceID, m)
		return
	}
	mods.Secondaries.addToManifest(&m)
	content, err := m.encode()
	if err == nil {
		err = mods.Gossip.SetManifest(content)
	}
	if err != nil {
		mods.Log.Error("cannot announce the modules to other nodes", "error", err)
	}
}

// ServedWorkspace returns the ID of the workspace that this node serves, or "" if there is none
// yet.
func (mods *Modules) ServedWorkspace(v *state.View) string {
	if w := mods.Agent.Workspace(); w != "" {
		return w
	}
	if w := v.WorkspaceByName(mods.Project, mods.Workspace); w != nil {
		return w.ID
	}
	return ""
}
