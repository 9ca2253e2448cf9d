package modules

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// Modules serves a node's own modules and deployed code. Python and the agent start only when there is something to run.
type Modules struct {
	Settings
	Self    string // the id of the node
	Dir     string // its data directory
	Pool    *pyexec.Pool
	Agent   *agent.Agent
	Store   *state.Store
	Gossip  *gossip.Gossip
	Members *members.Table
	Blobs   Blobs
	Disk    *disk.Disk
	Log     hclog.Logger
	Halt    func(error)     // ends the node
	Life    context.Context // of the node

	deployments *deployments
	work        sync.WaitGroup

	starting sync.Mutex // of Pool and Agent; guards began
	began    struct{ pool, agent bool }

	offering sync.Mutex // guards what follows
	// own are the modules of this node itself, and registered the manifests of them.
	own        pyexec.Discovery
	registered []scheduler.ModuleManifest
	told       <-chan struct{} // closed when the leader knows what was declared last
	// tried are the states of files that submissions have waited for, and that could not be imported in time.
	tried map[string]string
}

// Blobs reads the blobs of the mesh.
type Blobs interface {
	Open(ctx context.Context, key string) (io.ReadCloser, int64, error)
}

// Open reads what an earlier start has noted about deployed code.
func (mods *Modules) Open() error {
	t, err := openTakeovers(filepath.Join(mods.Dir, "takeovers"), machineBoot())
	if err != nil {
		return err
	}
	mods.tried = map[string]string{}
	mods.deployments = &deployments{n: mods, dir: filepath.Join(mods.Dir, "scratch", "deployed"), takeovers: t, codes: map[string]*deployedCode{}, troubles: map[string]*trouble{}}
	return os.RemoveAll(mods.deployments.dir) // a power cut may have damaged it, and unpacking is quick
}

// Announce tells the other nodes which modules this one is about to import.
func (mods *Modules) Announce() {
	mods.offering.Lock()
	defer mods.offering.Unlock()
	mods.own.Importing, _ = mods.names()
	mods.publish()
}

// Follow serves the deployed code that the workspace needs, until ctx ends.
func (mods *Modules) Follow(ctx context.Context) { mods.deployments.follow(ctx) }

// Forgive is called when the node begins to stop as it should: the next start tries all code again.
func (mods *Modules) Forgive() { mods.deployments.takeovers.forgive() }

// stopTime is how long Python processes get to end.
const stopTime = 5 * time.Second

// Stop ends the agent and Python. Life has ended, so nothing begins afterwards.
func (mods *Modules) Stop(ctx context.Context) error {
	mods.starting.Lock()
	defer mods.starting.Unlock()
	mods.Agent.Stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTime)
	defer cancel()
	return mods.Pool.Stop(ctx)
}

// Wait returns when no code is being imported any more.
func (mods *Modules) Wait() { mods.work.Wait() }

// Start imports the node's own modules, if there are any, and connects to the leader. A node that has belonged to a mesh before stays up if no module
// can be imported, because its vote does not depend on the code of users.
func (mods *Modules) Start(ctx, run context.Context, member bool) error {
	if len(mods.Repos) == 0 {
		return nil
	}
	if err := mods.startPool(ctx); err != nil {
		return err
	}
	hopeless := importFailure
	if mods.Reload || member {
		hopeless = func(pyexec.Discovery) error { return nil }
	}
	s := Serving{Pool: mods.Pool, Reload: mods.Reload, Changed: mods.discovered, Hopeless: hopeless, Halt: mods.Halt}
	if err := s.Start(ctx, run, &mods.work); err != nil {
		return err
	}
	mods.startAgent()
	return nil
}

// startPool starts Python, once.
func (mods *Modules) startPool(ctx context.Context) error {
	mods.starting.Lock()
	defer mods.starting.Unlock()
	if mods.began.pool || mods.Life.Err() != nil {
		return mods.Life.Err()
	}
	err := mods.Pool.Start(ctx)
	mods.began.pool = err == nil
	return err
}

// startAgent connects to the leader, once.
func (mods *Modules) startAgent() {
	mods.starting.Lock()
	defer mods.starting.Unlock()
	if !mods.began.agent && mods.Life.Err() == nil {
		mods.began.agent = true
		mods.Agent.Start()
	}
}

// discovered is called with what the modules offer now.
func (mods *Modules) discovered(d pyexec.Discovery) {
	Log(mods.Log, d)
	mods.offering.Lock()
	mods.own = d
	if mods.Register {
		Registering(mods.Log, d, &mods.registered)
	}
	mods.offering.Unlock()
	mods.declare()
}

// declare declares the targets of the node's own modules and of deployed code.
func (mods *Modules) declare() {
	mods.offering.Lock()
	defer mods.offering.Unlock()
	deployed := mods.deployments.targets()
	mods.told = mods.Agent.Declare(append(Declared(mods.own), deployed...), mods.registered)
	mods.publish()
	if len(deployed) > 0 {
		mods.startAgent()
	}
}

// publish announces the manifest of the node. offering is held.
func (mods *Modules) publish() {
	m := newManifest(mods.Settings, mods.own)
	mods.deployments.tell(&m)
	if python := mods.Pool.Interpreter(); python.Executable != "" {
		m.Python, m.Platform = python.Release(), python.Platform
	}
	content, err := m.encode()
	if err == nil {
		err = mods.Gossip.SetManifest(content)
	}
	if err != nil {
		mods.Log.Error("other nodes do not learn of the modules", "error", err)
	}
}

// ServedWorkspace is the id of the workspace that this node serves, "" while there is none.
func (mods *Modules) ServedWorkspace(v *state.View) string {
	if w := mods.Agent.Workspace(); w != "" {
		return w
	}
	if w := v.WorkspaceByName(mods.Project, mods.Workspace); w != nil {
		return w.ID
	}
	return ""
}
