package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// Wheel is an installable package file.
type Wheel struct {
	Name    string       // file name
	Key     string       // SHA-256, also used as its blob key
	Sources []string     // URLs, local ones first
	Tool    bool         // set for uv and our own wheel, which are not the project's packages
	content []byte       // set if it was built for the deployment
	creds   *credentials // for Sources
}

// Goal describes what a resolution is for.
type Goal struct {
	Targets  []environment.Target
	Python   Python
	Venv     Venv             // its versions are preferred
	Deployed environment.Spec // that of the current version; it may be empty
}

// Resolve chooses the wheels for all targets. If a package has no wheel, the error names it.
func (s *Source) Resolve(ctx context.Context, goal Goal) (*environment.Spec, []Wheel, error) {
	targets := goal.Targets
	if !slices.ContainsFunc(targets, s.allowsPython) {
		var releases []string
		for _, t := range targets {
			releases = append(releases, t.Version())
		}
		return nil, nil, fmt.Errorf("the project requires Python %s, but the nodes run Python %s", s.allowedPython(), strings.Join(slices.Compact(releases), " and "))
	}
	t := uvTool{dir: s.dir}
	version, err := t.run(ctx, "", "--version")
	if err != nil {
		return nil, nil, err
	}
	versionFields := strings.Fields(string(version))
	if len(versionFields) < 2 {
		return nil, nil, fmt.Errorf("cannot determine the uv version from its output: %s", version)
	}
	workDir, err := os.MkdirTemp("", "coflux-packages-*")
	if err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(workDir)
	s.CheckLock(ctx)
	settings, err := s.withoutPipSettings(workDir)
	if err != nil {
		return nil, nil, err
	}
	builder := newSourceBuilder(t, realPath(workDir))
	preferred := goal.Venv.preferences(goal.Deployed)
	requests := make([]request, len(targets))
	for i, target := range targets {
		if !s.allowsPython(target) {
			continue
		}
		r, err := s.request(ctx, t, builder, target)
		if err != nil {
			return nil, nil, fmt.Errorf("read %s: %w", s.From, err)
		}
		r.prefer(preferred, s.lock)
		r.isLocalFreeThreaded = strings.HasSuffix(goal.Venv.python, "t") || strings.HasSuffix(goal.Python.Release, "t")
		if s.lock != nil {
			r.settings = settings
		} else if goal.Venv.python == target.Release() {
			r.mayBeBuilt = maps.Clone(goal.Venv.mayBeBuilt)
			maps.DeleteFunc(r.mayBeBuilt, func(name, version string) bool { return preferred[name] != version })
		}
		requests[i] = r
		builder.creds = s.credentials(t, r.indexes) // they are the same for all targets
	}
	selected := make([][]Wheel, len(targets)) // uv comes first; empty for a target that requires-python excludes
	group, ctx := errgroup.WithContext(ctx)
	for i, target := range targets {
		group.Go(func() error {
			if !s.allowsPython(target) {
				return nil
			}
			installer, err := t.selectInstaller(
				ctx,
				target,
				request{text: "uv==" + versionFields[1], settings: settings, workDir: builder.dir},
			)
			if err != nil {
				return fmt.Errorf("uv cannot be installed for %s: %w", target, err)
			}
			wheels, err := t.selectForBuild(ctx, target, requests[i])
			if err != nil {
				return fmt.Errorf(
					"%s cannot be installed for %s: %w%s\n%s",
					s.From,
					target,
					err,
					s.exclusionHint(targets),
					remedyHint(err),
				)
			}
			selected[i] = append([]Wheel{installer}, wheels...)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, nil, err
	}
	spec, all := s.spec(targets, selected)
	for i := range all {
		all[i].creds = builder.creds
	}
	// Lock does not cover a directory that only the resolution has revealed, so an edit there would
	// go unnoticed if the Spec were reused.
	if slices.ContainsFunc(builder.dirs, func(dir string) bool { return !slices.Contains(s.inputs, dir) }) {
		spec.Lock = hashOf([]byte(s.Lock + "incomplete"))
	}
	return spec, all, nil
}

func (s *Source) allowsPython(t environment.Target) bool { return allows(s.allowedPython(), t.Python) }

// selectInstaller returns the wheel of uv. A cooldown does not apply to it, because the user already
// runs that release. Newer releases of uv can exempt a package, and older ones only move the date.
func (t uvTool) selectInstaller(ctx context.Context, target environment.Target, r request) (Wheel, error) {
	var first error
	for _, r.args = range [][]string{nil, {"--exclude-newer-package", "uv=false"}, {"--exclude-newer", "2999-01-01"}} {
		wheels, err := t.selectWheels(ctx, target, r)
		if err == nil && len(wheels) > 0 {
			wheels[0].Tool = true
			return wheels[0], nil
		}
		first = cmp.Or(first, err, errors.New("uv's settings exclude its own package"))
	}
	return Wheel{}, first
}

// exclusionHint returns a hint on how to exclude the nodes that block a deployment.
func (s *Source) exclusionHint(targets []environment.Target) string {
	if slices.ContainsFunc(targets, func(t environment.Target) bool {
		return environment.Release(t.Python) != environment.Release(targets[0].Python)
	}) {
		return "; nodes whose Python version is excluded by requires-python in pyproject.toml need no packages"
	}
	return ""
}

// spec builds a Spec that lists each wheel once.
func (s *Source) spec(targets []environment.Target, selected [][]Wheel) (spec *environment.Spec, all []Wheel) {
	spec = &environment.Spec{From: s.From, Lock: s.Lock}
	for i, target := range targets {
		if len(selected[i]) == 0 {
			if python := environment.Release(target.Python); !slices.Contains(spec.Excluded, python) {
				spec.Excluded = append(spec.Excluded, python)
			}
			continue
		}
		var indexes []int
		for _, w := range selected[i] {
			index := slices.Index(spec.Blobs, w.Key)
			if index < 0 {
				index = len(all)
				all, spec.Blobs, spec.Names = append(all, w), append(spec.Blobs, w.Key), append(spec.Names, w.Name)
			}
			indexes = append(indexes, index)
		}
		target.Tool, target.Wheels = indexes[0], indexes[1:]
		spec.Targets = append(spec.Targets, target)
	}
	return spec, all
}
