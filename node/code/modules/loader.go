package modules

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/pyexec"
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
	scratch   string // the pool's scratch directory
	work      *sync.WaitGroup
	startPool func(context.Context) error
	declare   func() // called when the targets or errors have changed
	// admit is called before an import, and may refuse it. It calls end afterward.
	admit func(name string) (end func(imported bool), err error)

	envMu sync.Mutex // serializes environment builds, since several code versions may share an environment

	mu         sync.Mutex // guards the fields below
	codes      map[string]*deployedCode
	loadErrors map[string]*loadError // code that could not be imported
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
func (l *loader) fetch(ctx context.Context, needed map[string]apitype.DeploymentCode, postpone func(name string, delay *time.Duration, changed *bool) bool) time.Duration {
	delay, changed := time.Minute, false
	defer func() {
		if changed {
			l.declare()
		}
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, code := range needed {
		c, loadErr := l.codes[name], l.loadErrors[name]
		switch {
		case c != nil && c.isReady():
		case c != nil:
			delay = min(delay, minRetryDelay)
		case loadErr != nil && time.Now().Before(loadErr.retryAt):
			delay = min(delay, time.Until(loadErr.retryAt))
		case postpone != nil && postpone(name, &delay, &changed):
		default:
			delay = min(delay, minRetryDelay)
			l.work.Go(func() { l.tryImport(ctx, name, code) })
		}
	}
	for name := range l.loadErrors {
		if _, stillNeeded := needed[name]; !stillNeeded {
			delete(l.loadErrors, name)
		}
	}
	return delay
}

func (l *loader) tryImport(ctx context.Context, name string, code apitype.DeploymentCode) {
	_, release, err := l.acquire(ctx, code)
	if err == nil {
		release()
	}
	if ctx.Err() != nil {
		return
	}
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
	}
	l.mu.Unlock()
	if err != nil && !failedBefore {
		l.Log.Error("cannot serve deployed code here; will retry", "code", name, "reason", err)
	}
	if err != nil || previous != nil {
		l.declare()
	}
}

// unloadUnused removes code that is no longer needed. It calls findNeeded with mu held, and returns its
// result.
func (l *loader) unloadUnused(findNeeded func() map[string]apitype.DeploymentCode) map[string]apitype.DeploymentCode {
	dropped := false
	l.mu.Lock()
	needed := findNeeded()
	for name, c := range l.codes {
		if _, stillNeeded := needed[name]; stillNeeded || c.refs > 0 || !c.isReady() || !l.Pool.Unload(name) {
			continue
		}
		delete(l.codes, name)
		dropped = true
		if err := os.RemoveAll(filepath.Join(l.codeDir(), name)); err != nil {
			l.Log.Warn("cannot remove unused deployed code", "code", name, "error", err)
		}
	}
	l.mu.Unlock()
	if dropped {
		l.declare()
		l.sweep()
	}
	return needed
}

// targets returns the targets of all imported code.
func (l *loader) targets() (targets []state.DeclaredTarget) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, c := range l.codes {
		if !c.isReady() {
			continue
		}
		if len(c.discovery.Modules) == 0 {
			targets = append(targets, state.PackagesOffer(name))
		}
		for _, t := range DeclaredTargets(c.discovery) {
			t.Code, t.Files = name, "" // the code determines the files
			targets = append(targets, t)
		}
	}
	slices.SortStableFunc(targets, func(a, b state.DeclaredTarget) int { return strings.Compare(a.Code, b.Code) })
	return targets
}

// errorsLocked returns why code is not served, or does not work, by its name. The caller must hold mu.
func (l *loader) errorsLocked() map[string]string {
	reasons := map[string]string{}
	for name, loadErr := range l.loadErrors {
		reasons[name] = loadErr.reason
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
