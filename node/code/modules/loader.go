package modules

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/hashicorp/go-hclog"
)

// Bounds of the backoff before a node retries a failed import of deployed code.
const (
	minRetryDelay = 5 * time.Second
	maxRetryDelay = 10 * time.Minute
)

// loader keeps a set of deployed code imported, on a node or a worker.
type loader struct {
	Pool      *pyexec.Pool
	Blobs     Blobs
	Disk      *disk.Disk
	Log       hclog.Logger
	Lifetime  context.Context
	scratch   string                 // the pool's scratch directory
	inventory *interpreter.Inventory // nil on a worker, which has only its own interpreter
	work      *sync.WaitGroup
	startPool func(context.Context) error
	declare   func() // called when the targets or errors have changed
	wake      func() // requests a call of unloadUnused and fetch
	// describe returns what is needed to import a stored version.
	describe func(ctx context.Context, name string) (apitype.DeploymentCode, error)
	// admit is called before an import, and may refuse it. It calls end afterward.
	admit func(name string) (end func(imported bool), err error)

	envMu sync.Mutex // serializes environment builds, since several code versions may share an environment

	mu           sync.Mutex // guards the fields below
	codes        map[string]*deployedCode
	loadErrors   map[string]*loadError // code that could not be imported
	needs        Needs                 // as of the last unloadUnused
	old          map[string]*oldCode
	oldTargets   []state.DeclaredTarget // the part of the last declaration that is for old code
	currentBytes int                    // the size of the rest
	spare        []json.RawMessage      // the environments of unloaded old code, newest first
}

// Needs is the deployed code that an agent must serve, by ID. It is replaced, never modified.
type Needs struct {
	// Current stays imported, and Old is imported on demand.
	Current  map[string]apitype.DeploymentCode
	Old      map[string]state.CodeDemand
	isStored func(name string) bool // nil on a worker
	// currentOnDemand is the part of Old that is current. All its targets stay declared, and its
	// environments stay on disk.
	currentOnDemand map[string]apitype.DeploymentCode
}

func (n Needs) has(name string) bool {
	_, isCurrent := n.Current[name]
	_, isOld := n.Old[name]
	return isCurrent || isOld
}

// codeDir returns the directory that has one subdirectory for each version of the code.
func (l *loader) codeDir() string { return filepath.Join(l.scratch, "deployed") }

// loadError records why a node cannot serve some code.
type loadError struct {
	reason  string
	retryAt time.Time
	backoff time.Duration
}

// fetch imports missing code concurrently and returns the delay until the next call. postpone
// is as deployments.deferImport, and may be nil.
func (l *loader) fetch(ctx context.Context, postpone func(name string, delay *time.Duration, changed *bool) bool) time.Duration {
	delay, changed := time.Minute, false
	defer func() {
		if changed {
			l.declare()
		}
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.old) > 0 || len(l.codes) > len(l.needs.Current) {
		delay = minRetryDelay // nothing signals that code has become idle
	}
	for _, name := range append(slices.Collect(maps.Keys(l.needs.Current)), l.awaitedLocked()...) {
		_, isCurrent := l.needs.Current[name]
		c, loadErr := l.codes[name], l.loadErrors[name]
		switch {
		case c != nil && c.isReady():
		case c != nil:
			delay = min(delay, minRetryDelay)
		case loadErr != nil && time.Now().Before(loadErr.retryAt):
			delay = min(delay, time.Until(loadErr.retryAt))
		case !isCurrent && !l.mayImportOldLocked(name):
		case postpone != nil && postpone(name, &delay, &changed):
		default:
			delay = min(delay, minRetryDelay)
			if !isCurrent {
				l.oldLocked(name).importingAt = time.Now()
			}
			l.work.Go(func() { l.tryImport(ctx, name) })
		}
	}
	for name := range l.loadErrors {
		if !l.needs.has(name) {
			delete(l.loadErrors, name)
			changed = true
		}
	}
	return delay
}

func (l *loader) tryImport(ctx context.Context, name string) {
	if release, err := l.acquireStored(ctx, name); err == nil {
		release()
	}
	l.mu.Lock()
	if old := l.old[name]; old != nil {
		old.importingAt = time.Time{}
	}
	l.mu.Unlock()
	l.wake()
}

// acquireStored is like acquire for a stored version, and publishes a failure.
func (l *loader) acquireStored(ctx context.Context, name string) (release func(), err error) {
	l.mu.Lock()
	code, isCurrent := l.needs.Current[name]
	l.mu.Unlock()
	if !isCurrent {
		code, err = l.describe(ctx, name)
	}
	if err == nil {
		_, release, err = l.acquire(ctx, code)
	}
	if ctx.Err() == nil {
		l.recordImport(name, err)
	}
	return release, err
}

// recordImport records the outcome of an import.
func (l *loader) recordImport(name string, err error) {
	l.mu.Lock()
	previous := l.loadErrors[name]
	failedBefore := previous != nil && previous.backoff > 0 // otherwise the node has not tried to import it
	delete(l.loadErrors, name)
	if err != nil {
		loadErr := &loadError{reason: cannotServePrefix + err.Error(), backoff: minRetryDelay}
		if failedBefore {
			loadErr.backoff = min(2*previous.backoff, maxRetryDelay)
		}
		loadErr.retryAt = time.Now().Add(loadErr.backoff)
		l.loadErrors[name] = loadErr
		if old := l.old[name]; old != nil {
			old.targets = nil
		}
	}
	l.mu.Unlock()
	if err != nil && !failedBefore {
		l.Log.Error("cannot serve deployed code here; will retry", "code", name, "reason", err)
	}
	if err != nil || previous != nil {
		l.declare()
	}
}

// unloadUnused sets the needs and removes the code that is no longer needed. It calls findNeeds with
// mu held, and returns its result and whether it has removed any code.
func (l *loader) unloadUnused(findNeeds func() Needs) (needs Needs, dropped bool) {
	l.mu.Lock()
	needs = findNeeds()
	l.needs = needs
	before := maps.Clone(l.old)
	keep := l.updateOldLocked(time.Now(), l.Pool.Catalog.LastUsed)
	for name, c := range l.codes {
		if _, isCurrent := needs.Current[name]; isCurrent || keep[name] || c.refs > 0 || !c.isReady() || !l.Pool.Catalog.Unload(name) {
			continue
		}
		if before[name] != nil && c.environment != nil {
			others := slices.DeleteFunc(l.spare, func(spec json.RawMessage) bool { return bytes.Equal(spec, c.environment) })
			l.spare = slices.Insert(others[:min(len(others), spareEnvironments-1)], 0, c.environment)
		}
		delete(l.codes, name)
		dropped = true
		if err := os.RemoveAll(filepath.Join(l.codeDir(), name)); err != nil {
			l.Log.Warn("cannot remove unused deployed code", "code", name, "error", err)
		}
	}
	changed := !reflect.DeepEqual(l.oldTargets, l.oldTargetsLocked())
	for name := range needs.Current {
		changed = changed || before[name] != nil // after a rollback
	}
	l.mu.Unlock()
	if dropped || changed {
		l.declare()
	}
	if dropped {
		l.sweep()
	}
	return needs, dropped
}

// targets returns the targets to declare.
func (l *loader) targets() (targets []state.DeclaredTarget) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(l.codes)) {
		if c := l.codes[name]; c.isReady() && l.old[name] == nil {
			targets = append(targets, c.targets(name)...)
		}
	}
	l.currentBytes = state.DeclaredBytes(targets)
	l.oldTargets = l.oldTargetsLocked()
	return append(targets, l.oldTargets...)
}

// targets returns all targets of imported code. The result is not nil.
func (c *deployedCode) targets(name string) []state.DeclaredTarget {
	targets := []state.DeclaredTarget{}
	if len(c.discovery.Modules) == 0 {
		targets = append(targets, state.PackagesOffer(name))
	}
	packages := packagesDigest(c.environment)
	for _, t := range DeclaredTargets(c.discovery) {
		t.Code, t.Files = name, "" // the code determines the files
		if t.CodeHash != "" {
			t.CodeHash += packages
		}
		targets = append(targets, t)
	}
	for i := range targets {
		targets[i].Python = c.python
	}
	return targets
}

// errorsLocked returns why code is not served, or does not work, by its name. The caller must hold mu.
func (l *loader) errorsLocked() map[string]string {
	reasons := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(l.loadErrors)) {
		if _, isCurrent := l.needs.Current[name]; isCurrent || len(reasons) < maxOldErrors {
			reasons[name] = l.loadErrors[name].reason
		} else {
			reasons[name] = cannotServePrefix + "see its log"
		}
	}
	for name, c := range l.codes {
		if c.isReady() && c.envErr != nil {
			reasons[name] = apitype.EnvImportFailed + c.envErr.Error()
		}
	}
	return reasons
}

// endBackoff makes the next fetch retry code that could not be imported, and reports whether there is any.
func (l *loader) endBackoff() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, loadErr := range l.loadErrors {
		loadErr.retryAt = time.Time{}
	}
	return len(l.loadErrors) > 0
}
