package resolve

import (
	"context"
	"fmt"
	"os"
	"regexp"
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

// Resolve chooses the wheels for all kinds of nodes. If a package has no wheel, the error names it.
func (s *Source) Resolve(ctx context.Context, targets []environment.Target) (*environment.Spec, []Wheel, error) {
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
	packages, err := s.request(ctx, t, realPath(workDir))
	if err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", s.From, err)
	}
	creds := s.credentials(t, packages.indexes)
	packages.builder = &sourceBuilder{tool: t, dir: workDir, creds: creds, built: map[string]Wheel{}}
	selected := make([][]Wheel, len(targets)) // uv comes first; empty for a target that requires-python excludes
	group, ctx := errgroup.WithContext(ctx)
	for i, target := range targets {
		group.Go(func() error {
			installer, err := t.selectWheels(ctx, target, request{text: "uv==" + versionFields[1] + pythonMarker(s.requiresPython)})
			if err != nil {
				return fmt.Errorf("uv cannot be installed for %s: %w", target, err)
			}
			if len(installer) == 0 {
				return nil
			}
			installer[0].Tool = true
			wheels, err := t.selectWheels(ctx, target, packages)
			if err != nil {
				return fmt.Errorf("%s cannot be installed for %s: %w%s\n%s", s.From, target, err, s.exclusionHint(targets), remedyHint)
			}
			selected[i] = append(installer[:1], wheels...)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, nil, err
	}
	spec, all := s.spec(targets, selected)
	for i := range all {
		all[i].creds = creds
	}
	// Lock does not cover a directory that only the resolution has revealed, so an edit there would
	// go unnoticed if the Spec were reused.
	if slices.ContainsFunc(packages.builder.dirs, func(dir string) bool { return !slices.Contains(s.inputs, dir) }) {
		spec.Lock = hashOf([]byte(s.Lock + "incomplete"))
	}
	if len(spec.Targets) == 0 {
		return nil, nil, fmt.Errorf("the project requires Python %s, but the nodes run Python %s", s.requiresPython, strings.Join(spec.Excluded, " and "))
	}
	return spec, all, nil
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

var versionClausePattern = regexp.MustCompile(`([~=!<>]+)\s*([\w.*]+)`)

// pythonMarker converts requires-python to an environment marker. Where the marker is false, uv
// selects no packages.
func pythonMarker(requiresPython string) string {
	var conditions []string
	for _, clause := range versionClausePattern.FindAllStringSubmatch(requiresPython, -1) {
		conditions = append(conditions, fmt.Sprintf("python_full_version %s '%s'", clause[1], clause[2]))
	}
	if len(conditions) == 0 {
		return ""
	}
	return "; " + strings.Join(conditions, " and ")
}
