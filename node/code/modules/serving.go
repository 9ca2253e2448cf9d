package modules

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Serving configures how a pool's modules are served.
type Serving struct {
	Pool        *pyexec.Pool
	Reload      bool                           // reimport the modules whenever their files change
	OnDiscovery func(protocol.Discovery)       // called with the discovered targets after each import
	CheckFatal  func(protocol.Discovery) error // returns an error if no module can be served after the first full import
	Halt        func(error)                    // called with that error if Start has already returned
}

// Start imports the modules, and continues in the background until runCtx is done. It returns once
// some of them are served, or after a timeout, so that a slow module blocks nothing else.
func (s Serving) Start(ctx, runCtx context.Context, wg *sync.WaitGroup) error {
	first := make(chan error, 1)
	var reported, complete bool
	onDiscovery := func(d protocol.Discovery) {
		s.OnDiscovery(d)
		var err error
		if !complete && len(d.Importing) == 0 {
			complete = true
			err = s.CheckFatal(d)
		}
		if !reported {
			reported = true
			first <- err
		} else if err != nil {
			s.Halt(err)
		}
	}
	wg.Go(func() {
		if s.Reload {
			s.Pool.Watcher.Watch(runCtx, onDiscovery)
		} else {
			_ = s.Pool.Catalog.DiscoverEach(runCtx, onDiscovery) // fails only when runCtx is done
		}
	})
	select {
	case err := <-first:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ApplyEnv imports the modules again if their variables or secrets have changed.
func (s Serving) ApplyEnv(ctx context.Context) {
	// Both calls fail only when ctx is done.
	if stale := s.Pool.Catalog.StaleModules(ctx, ""); len(stale) > 0 && s.Reload {
		_ = s.Pool.Watcher.Refresh(ctx)
	} else if len(stale) > 0 {
		_ = s.Pool.Catalog.Reimport(ctx, "", stale, s.OnDiscovery)
	}
}

// importFailure returns an error if no module could be imported. It returns nil if some were
// imported, or if imports are still in progress.
func importFailure(d protocol.Discovery) error {
	if len(d.Importing) > 0 || len(d.Modules) == 0 {
		return nil
	}
	var errs []error
	for _, m := range d.Modules {
		if m.Error == "" || len(m.Targets) > 0 {
			return nil
		}
		errs = append(errs, fmt.Errorf("module %s cannot be imported: %s", m.Name, m.Error))
	}
	return errors.Join(errs...)
}

// CheckHasTargets returns an error that explains why there are no targets to serve, or nil if there
// are some.
func CheckHasTargets(d protocol.Discovery) error {
	if len(DeclaredTargets(d)) > 0 {
		return nil
	}
	var names []string
	for _, m := range d.Modules {
		if m.Error != "" {
			return fmt.Errorf("module %s cannot be imported: %s", m.Name, m.Error)
		}
		names = append(names, m.Name)
	}
	return fmt.Errorf("no targets in %s: mark functions with @workflow() or @task()", strings.Join(names, ", "))
}
