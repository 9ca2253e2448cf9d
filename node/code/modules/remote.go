package modules

import (
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/hashicorp/go-hclog"
)

// maxReportedError limits each error in a worker's report, which is stored in its session.
const maxReportedError = 500

// Remote serves deployed and sent code on a worker, which has no copy of the state. Unlike a node, a
// worker does not wait for its turn to import new code, because its loss cannot cost the quorum.
type Remote struct {
	loader *loader
	work   sync.WaitGroup
	wake   chan struct{} // capacity 1
	needs  Needs         // guarded by the loader's mutex
}

// NewRemote returns a Remote for a pool with its files under dir. The pool must start after this
// call, and before Run. onChange is called whenever the result of Declaration may have changed.
// describe returns what is needed to import old code.
func NewRemote(lifetime context.Context, pool *pyexec.Pool, blobs Blobs, dir string, log hclog.Logger, onChange func(),
	describe func(ctx context.Context, code string) (apitype.DeploymentCode, error)) *Remote {
	pool.DeferPlainServers()
	r := &Remote{wake: make(chan struct{}, 1)}
	r.loader = &loader{Pool: pool, Blobs: blobs, Disk: disk.New("", dir, 0), Log: log, Lifetime: lifetime, scratch: filepath.Join(dir, "scratch"),
		work: &r.work, declare: onChange, codes: map[string]*deployedCode{}, loadErrors: map[string]*loadError{},
		old: map[string]*oldCode{}, wake: r.signal, describe: describe,
		startPool: func(context.Context) error { return nil },
		admit:     func(string) (func(bool), error) { return func(bool) { r.signal() }, nil }} // its variables may have changed meanwhile
	return r
}

func (r *Remote) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// SetNeeds sets the code to serve. It must also be called when variables or secrets change. retry
// repeats failed imports at once.
func (r *Remote) SetNeeds(needs Needs, retry bool) {
	r.loader.mu.Lock()
	r.needs = needs
	r.loader.mu.Unlock()
	if retry {
		r.loader.endBackoff()
	}
	r.signal()
}

// HasPackages reports whether code has packages for the worker's Python and platform, or needs none.
func (r *Remote) HasPackages(code apitype.DeploymentCode) bool {
	var spec environment.Spec
	python := environment.TargetOf(r.loader.Pool.Interpreter())
	return code.Environment == nil || json.Unmarshal(code.Environment, &spec) == nil && spec.HasPackagesFor(python)
}

// Retry repeats failed imports at once.
func (r *Remote) Retry() {
	if r.loader.endBackoff() {
		r.signal()
	}
}

// Run keeps the needed code imported until the lifetime ends.
func (r *Remote) Run() {
	defer r.work.Wait()
	for l, ctx := r.loader, r.loader.Lifetime; ctx.Err() == nil; {
		needs, _ := l.unloadUnused(func() Needs { return r.needs })
		delay := l.fetch(ctx, nil)
		for name := range needs.Current {
			if c := l.loaded(name); c != nil && l.reimport(ctx, name, c) {
				l.setEnvError(name, c, l.importError(name, l.discoveryOf(c)))
			}
		}
		select {
		case <-r.wake:
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
}

// Load imports code, if it is not loaded, and keeps it until release is called.
func (r *Remote) Load(ctx context.Context, code string) (release func(), err error) {
	return r.loader.loadAssigned(ctx, code)
}

// IsImporting reports whether needed code is neither served nor known to fail.
func (r *Remote) IsImporting() bool {
	l := r.loader
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(slices.AppendSeq(l.awaitedLocked(), maps.Keys(r.needs.Current)), func(name string) bool {
		return l.loadErrors[name] == nil && (l.codes[name] == nil || !l.codes[name].isReady())
	})
}

// Declaration returns the targets of the imported code and the offer to run sent code, and a report
// of what the worker cannot run.
func (r *Remote) Declaration() ([]state.DeclaredTarget, *state.CodeReport) {
	l, python := r.loader, r.loader.Pool.Interpreter()
	targets := append(l.targets(), state.SentCodeOffer(environment.Release(python.Release())))
	l.mu.Lock()
	defer l.mu.Unlock()
	report := &state.CodeReport{Python: python.Release(), Platform: python.Platform, Errors: l.errorsLocked()}
	for name, reason := range report.Errors {
		report.Errors[name] = truncate.Bytes(reason, maxReportedError, "...")
	}
	return targets, report
}
