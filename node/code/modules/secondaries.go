package modules

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// secondaryDir is the part of a node's data directory that has a directory for each secondary workspace, and
// sharedSDKDir for all of them.
const (
	secondaryDir = "workspaces"
	sharedSDKDir = "sdk"
)

const (
	// coldStartDelay is how long a node that has none of a workspace's files leaves its work to those that do.
	coldStartDelay = 3 * time.Second
	// restartDelay is the pause after a workspace has failed to start.
	restartDelay = 30 * time.Second
)

// Secondaries serves the workspaces of a node other than its first. Each has its own Modules, with a pool and
// an agent, for as long as it is in demand. It is nil on a node that serves one workspace, where Running,
// SetDraining and Wait do nothing.
type Secondaries struct {
	Primary  *Modules
	Patterns []string
	// RunAs is the user of all secondary workspaces, or "" for the node's.
	RunAs string
	// New creates the pool and the agent of a workspace, with their files in dir.
	New func(lifetime context.Context, settings Settings, workspace, dir string) (*Modules, error)

	wg sync.WaitGroup

	mu         sync.Mutex            // guards the fields below, and secondary.refs
	running    map[string]*secondary // by workspace ID, like the other maps
	manifests  map[string]manifest
	isDraining bool
}

// demandRecord is what Run remembers about a workspace that is not running.
type demandRecord struct {
	since       time.Time // the start of its current demand, or zero
	startedAt   time.Time
	envRevision int64 // as of startedAt
}

// secondarySlots returns the number of a node's slots that its secondary workspaces share.
func secondarySlots(nodeSlots int) int { return max(nodeSlots/2, 1) }

// Open prepares the directory of the secondary workspaces, and denies their user the files of the first.
func (s *Secondaries) Open() error {
	s.running = map[string]*secondary{}
	s.manifests = map[string]manifest{}
	if err := os.MkdirAll(s.dir(""), 0o700); err != nil || s.RunAs == "" {
		return err
	}
	user, err := confine.FindUser(s.RunAs)
	if err != nil {
		return err
	}
	if err := errors.Join(user.Reserve(s.dir("")), restrictDataDir(user, s.Primary.Dir)); err != nil {
		return err
	}
	first := s.Primary.Pool.User()
	scratch := filepath.Join(s.Primary.Dir, "scratch")
	if first.UID == user.UID {
		return nil
	}
	if err := first.Reserve(scratch); err != nil {
		return err
	}
	if user.CheckAccess(filepath.Join(scratch, "run")) == nil {
		const format = "user %s can enter %s, which has the files of workspace %s: remove it from the group of user %s"
		return fmt.Errorf(format, user.Name, scratch, s.Primary.Workspace, first.Name)
	}
	return nil
}

func (s *Secondaries) dir(workspace string) string {
	return filepath.Join(s.Primary.Dir, secondaryDir, workspace)
}

// serves reports whether w, which may be nil, is a secondary workspace of this node.
func (s *Secondaries) serves(w *state.Workspace) bool {
	if s == nil || w == nil || !w.Live() || w.Project != s.Primary.Project || w.Name == s.Primary.Workspace {
		return false
	}
	return query.MatchesAnyPattern(s.Patterns, w.Name) && w.ID != s.Primary.Agent.Workspace()
}

// Run starts the workspaces that are in demand, and removes the files of those that are no longer served.
// It returns when ctx is done.
func (s *Secondaries) Run(ctx context.Context) {
	select {
	case <-s.Primary.caughtUp:
	case <-ctx.Done():
	}
	records := map[string]*demandRecord{}
	for ctx.Err() == nil {
		view := s.Primary.Store.View().Watching()
		interval := time.Minute
		previous := records
		records = map[string]*demandRecord{}
		for w := range view.Workspaces(s.Primary.Project) {
			if !s.serves(w) {
				continue
			}
			records[w.ID] = previous[w.ID]
			if records[w.ID] == nil {
				records[w.ID] = &demandRecord{}
			}
			if s.startIfNeeded(view, w, records[w.ID]) {
				interval = time.Second
			}
		}
		if !s.removeUnserved() {
			interval = time.Second
		}
		waitCtx, cancel := context.WithTimeout(ctx, interval)
		_ = view.Changed().Wait(waitCtx)
		cancel()
		clock.Sleep(ctx, demandInterval)
	}
}

// Wait blocks until all workspaces have stopped. The node's lifetime must have ended.
func (s *Secondaries) Wait() {
	if s != nil {
		s.SetDraining(true)
		s.wg.Wait()
	}
}

// startIfNeeded starts a workspace whose turn has come, and reports whether it is in demand.
func (s *Secondaries) startIfNeeded(v *state.View, w *state.Workspace, r *demandRecord) bool {
	revision := v.EnvRevision(w.ID)
	needsImport := revision != r.envRevision && hasOutdatedDefinitions(v, w.ID)
	if !hasWork(v, w) && !needsImport && !s.hasSessionOfEarlierBoot(v, w.ID) {
		r.since = time.Time{}
		return false
	}
	if r.since.IsZero() {
		r.since = time.Now()
	}
	if _, err := os.Stat(s.dir(w.ID)); err != nil && time.Since(r.since) < coldStartDelay {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.running[w.ID] != nil:
		r.envRevision = revision
	case time.Since(r.startedAt) < restartDelay || s.numStartingLocked() >= secondarySlots(s.Primary.Concurrency):
	case s.checkCanStartLocked() == nil:
		r.startedAt = time.Now()
		s.startLocked(w)
	}
	return true
}

// hasWork reports whether a workspace has queued executions, or a trigger that polls.
func hasWork(v *state.View, w *state.Workspace) bool {
	for t := range v.Triggers(w.ID) {
		if t.Active() && t.Source.Kind != state.SourceFinished {
			return true
		}
	}
	return w.State == state.WorkspaceActive && v.HasQueued(w.ID)
}

// hasOutdatedDefinitions reports whether the variables have changed since a deployment defined its workflows.
func hasOutdatedDefinitions(v *state.View, workspace string) bool {
	for d := range v.CurrentVersions(workspace) {
		if d.EnvRevision != v.EnvRevision(workspace) {
			return true
		}
	}
	return false
}

// hasSessionOfEarlierBoot reports whether executions from before a crash wait for their leases to expire. A
// new session ends those at once.
func (s *Secondaries) hasSessionOfEarlierBoot(v *state.View, workspace string) bool {
	own := s.Primary.Agent.Open
	for session := range v.SessionsByWorkspace(workspace) {
		if session.Node == own.Node && session.Boot != own.Boot && session.State != state.SessionLost {
			return true
		}
	}
	return false
}

// numStartingLocked counts the workspaces that install and import their code, which uses no slot.
func (s *Secondaries) numStartingLocked() (n int) {
	for _, sec := range s.running {
		if sec.isStarting() {
			n++
		}
	}
	return n
}

func (s *Secondaries) checkCanStartLocked() error {
	if s.isDraining {
		return &apitype.Error{
			Code:    core.CodeUnavailable,
			Message: "node " + s.Primary.Name + " is stopping",
			Hint:    "try again",
		}
	}
	return nil
}

func (s *Secondaries) startLocked(w *state.Workspace) *secondary {
	sec := &secondary{set: s, workspace: w, startedAt: time.Now(), ready: make(chan struct{})}
	s.running[w.ID] = sec
	s.wg.Go(func() {
		sec.run()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.running, w.ID)
	})
	return sec
}

// acquire starts a workspace, and keeps it running until release is called.
func (s *Secondaries) acquire(ctx context.Context, w *state.Workspace) (mods *Modules, release func(), err error) {
	for {
		s.mu.Lock()
		sec := s.running[w.ID]
		if sec == nil {
			if err := s.checkCanStartLocked(); err != nil {
				s.mu.Unlock()
				return nil, nil, err
			}
			sec = s.startLocked(w)
		}
		isStopping := sec.isStopping
		if !isStopping {
			sec.refs++
		}
		s.mu.Unlock()
		if !isStopping {
			return sec.await(ctx)
		}
		if !clock.Sleep(ctx, demandInterval) {
			return nil, nil, ctx.Err()
		}
	}
}

// tryCode is TryCode for a secondary workspace. It also imports the current versions, with which a deploy
// compares the code.
func (s *Secondaries) tryCode(
	ctx context.Context, w *state.Workspace, code apitype.DeploymentCode,
) (modules []core.ModuleManifest, size int64, release func(), err error) {
	mods, releaseWorkspace, err := s.acquire(ctx, w)
	if err != nil {
		return nil, 0, nil, err
	}
	releases := []func(){releaseWorkspace}
	releaseAll := func() {
		for _, release := range slices.Backward(releases) {
			release()
		}
	}
	modules, size, release, err = mods.tryCode(ctx, code)
	if err != nil {
		releaseAll()
		return nil, 0, nil, err
	}
	releases = append(releases, release)
	importCtx, cancel := context.WithTimeout(ctx, slowImport) // the deploy may replace code that hangs
	defer cancel()
	for d, version := range mods.Store.View().CurrentVersions(w.ID) {
		if _, release, err := mods.deployments.acquire(importCtx, codeOf(d, version)); err == nil {
			releases = append(releases, release)
		}
	}
	return modules, size, releaseAll, nil
}

// removeUnserved removes the files and manifests of the workspaces that are no longer served. It returns
// false if one of them is still running.
func (s *Secondaries) removeUnserved() (isDone bool) {
	isDone = true
	entries, _ := os.ReadDir(s.dir("")) // the next pass tries again
	for _, entry := range entries {
		id := entry.Name()
		if id == sharedSDKDir || s.serves(s.Primary.Store.View().Workspace(id)) {
			continue
		}
		s.mu.Lock()
		isRunning := s.running[id] != nil
		s.mu.Unlock()
		if isRunning {
			isDone = false
			continue
		}
		s.publish(id, manifest{})
		if err := removeWorkspaceDir(s.dir(id)); err != nil {
			s.Primary.Log.Warn("cannot remove the files of a workspace that is no longer served", "error", err)
		}
	}
	return isDone
}

// RemoveSecondaryFiles removes what remains from a time when the node had secondary workspaces.
func (mods *Modules) RemoveSecondaryFiles() {
	dir := filepath.Join(mods.Dir, secondaryDir)
	if _, err := os.Stat(dir); err != nil {
		return
	}
	if err := removeWorkspaceDir(dir); err != nil {
		mods.Log.Warn("cannot remove the files of the workspaces that are no longer served", "error", err)
	}
}

// removeWorkspaceDir removes a directory of the node in which the user of the tasks owns directories at
// any depth.
func removeWorkspaceDir(dir string) error {
	_ = filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		info, err := os.Lstat(path)
		if err != nil || !info.IsDir() || int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() {
			return nil
		}
		_ = confine.RemoveTree(path) // the final removal reports any error
		return filepath.SkipDir
	})
	return confine.RemoveTree(dir)
}

// publish announces the state of a workspace's code.
func (s *Secondaries) publish(workspace string, m manifest) {
	s.mu.Lock()
	if len(m.Errors)+len(m.Suspects)+len(m.CodePythons) == 0 {
		delete(s.manifests, workspace)
	} else {
		s.manifests[workspace] = manifest{Errors: m.Errors, Suspects: m.Suspects, CodePythons: m.CodePythons}
	}
	s.mu.Unlock()
	s.Primary.Republish()
}

func (s *Secondaries) addToManifest(m *manifest) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m.Patterns = s.Patterns
	m.Secondary = maps.Clone(s.manifests)
}

// Running returns the Modules of the workspaces that are running.
func (s *Secondaries) Running() (all []*Modules) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sec := range s.running {
		if sec.mods != nil && !sec.isDetached {
			all = append(all, sec.mods)
		}
	}
	return all
}

// SetDraining keeps further workspaces from starting, or allows that again.
func (s *Secondaries) SetDraining(isDraining bool) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isDraining = isDraining
}

// forWorkspace returns the Modules of a running secondary workspace, or else mods.
func (mods *Modules) forWorkspace(workspace string) *Modules {
	for _, other := range mods.Secondaries.Running() {
		if other.Agent.Open.WorkspaceID == workspace {
			return other
		}
	}
	return mods
}

// createRetryInterval is how often Create repeats a request that no leader has decided.
const createRetryInterval = 200 * time.Millisecond

// Create creates the secondary workspaces that have a name instead of a pattern, unless they were
// archived.
func (s *Secondaries) Create(ctx context.Context) {
	for _, name := range s.Patterns {
		request := &workspaces.CreateWorkspace{Project: s.Primary.Project, Name: name, Ensure: true, Seed: true}
		for !strings.HasSuffix(name, query.AllWorkspaces) {
			if _, err := s.Primary.Leader.Decide(ctx, request); err == nil || !clock.Sleep(ctx, createRetryInterval) {
				break
			}
		}
	}
}
