package modules

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// pythonScanInterval is how soon a node notices that an interpreter has been installed.
const pythonScanInterval = 3 * time.Second

// firstScanTimeout limits the time for which an interpreter that hangs delays the start of a node.
const firstScanTimeout = 2 * time.Second

// scanOnce fills an inventory before the node first announces it, because a deploy would otherwise
// conclude that the node lacks the project's Python.
func scanOnce(inventory *interpreter.Inventory) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		inventory.Scan()
	}()
	select {
	case <-done:
	case <-time.After(firstScanTimeout):
	}
}

// watchPythons keeps the interpreters in the node's manifest current.
func (mods *Modules) watchPythons(ctx context.Context) {
	for inventory := mods.deployments.inventory; inventory != nil; {
		inventory.Scan()
		mods.declareMu.Lock()
		if !slices.Equal(mods.pythons(), mods.announcedPythons) {
			mods.publish()
		}
		mods.declareMu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-time.After(pythonScanInterval):
		}
	}
}

// pythons returns the versions that deployments can use on this node, one for each release.
func (mods *Modules) pythons() (versions []string) {
	if mods.deployments.inventory == nil {
		return nil
	}
	var releases []string
	for _, p := range mods.deployments.inventory.Found() {
		t := environment.TargetOf(p)
		if t.Platform == mods.Pool.Interpreter().Platform && !slices.Contains(releases, t.Release()) {
			releases, versions = append(releases, t.Release()), append(versions, t.Version())
		}
	}
	return versions
}

// interpreters returns the pool's interpreter, followed by those that a deployment may select.
func (l *loader) interpreters() []interpreter.Probe {
	if l.inventory == nil {
		return []interpreter.Probe{l.Pool.Interpreter()}
	}
	return l.inventory.Scan()
}

// baseInterpreter returns the interpreter on which an environment is based. It also returns its
// release, unless that is the pool's.
func (l *loader) baseInterpreter(spec json.RawMessage) (base interpreter.Probe, release string) {
	own := l.Pool.Interpreter()
	var s environment.Spec
	if json.Unmarshal(spec, &s) != nil || s.Python == "" {
		return own, ""
	}
	probes := l.interpreters()
	var available []environment.Target
	for _, p := range probes {
		available = append(available, environment.TargetOf(p))
	}
	base = probes[s.Select(available)]
	if environment.Release(base.Release()) != environment.Release(own.Release()) {
		release = environment.Release(base.Release())
	}
	return base, release
}

// pythonFor returns the interpreter with which a node builds an environment, given the versions in
// its manifest. ok is false if the environment has no packages for it.
func pythonFor(spec json.RawMessage, m manifest) (python environment.Target, ok bool) {
	available := environment.Targets(m.Pythons, m.Python, m.Platform)
	var s environment.Spec
	if spec == nil || json.Unmarshal(spec, &s) != nil { // a corrupt spec is refused when it is built
		return available[0], true
	}
	python = available[s.Select(available)]
	return python, s.HasPackagesFor(python)
}
