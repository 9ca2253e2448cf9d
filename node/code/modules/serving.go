package modules

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/pyexec"
)

// Serving says how the modules of a pool are served.
type Serving struct {
	Pool     *pyexec.Pool
	Reload   bool                         // import them again whenever their files change
	Changed  func(pyexec.Discovery)       // is called with what they offer, each time that some were imported
	Hopeless func(pyexec.Discovery) error // says why none can be served, after the first import of all
	Halt     func(error)                  // is called with that reason if Start has returned by then
}

// Start imports the modules, and continues until run ends. It returns when some of them serve, or when that takes long, so a slow module holds up
// nothing else.
func (s Serving) Start(ctx, run context.Context, wg *sync.WaitGroup) error {
	first := make(chan error, 1)
	complete := false
	seen := func(d pyexec.Discovery) {
		s.Changed(d)
		var err error
		if !complete && len(d.Importing) == 0 {
			complete = true
			err = s.Hopeless(d)
		}
		select {
		case first <- err:
		default:
			if err != nil {
				s.Halt(err)
			}
		}
	}
	wg.Go(func() {
		if s.Reload {
			s.Pool.Watch(run, seen)
		} else {
			_ = s.Pool.DiscoverEach(run, seen) // fails only when run ends
		}
	})
	select {
	case err := <-first:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// importFailure says why no module could be imported; nil if some were, or may still be.
func importFailure(d pyexec.Discovery) error {
	if len(d.Importing) > 0 || len(d.Modules) == 0 {
		return nil
	}
	var all []error
	for _, m := range d.Modules {
		if m.Error == "" || len(m.Targets) > 0 {
			return nil
		}
		all = append(all, fmt.Errorf("module %s cannot be imported: %s", m.Name, m.Error))
	}
	return errors.Join(all...)
}

// NoTargets says why there is nothing to serve; nil if there is something.
func NoTargets(d pyexec.Discovery) error {
	if len(Declared(d)) > 0 {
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
