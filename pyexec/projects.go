package pyexec

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// forProject returns a copy of py for the project that project.Find finds in dirs.
//
// Invalid settings fail the import of the project's modules, and nothing else.
func (py *python) forProject(log hclog.Logger, dirs ...string) *python {
	if py.thirdParty {
		return py
	}
	c := *py
	c.projectError = ""
	var err error
	if c.project, err = project.Find(dirs...); errors.Is(err, project.ErrUnreadable) {
		log.Warn(err.Error())
	} else if err != nil {
		c.projectError = err.Error()
	}
	// Empty values override those of a node that another node's task has started.
	c.env = append(slices.Clone(py.env),
		"COFLUX_SETUP="+c.project.Setup,
		"COFLUX_PROJECT_ERROR="+c.projectError,
		"COFLUX_WORKING_DIRECTORY="+c.project.WorkingDirectory,
		"COFLUX_PROJECT_DIR="+c.project.Dir,
		"COFLUX_PROJECT_SECRETS="+strings.Join(c.project.Secrets, ","),
		importCallsVariable(c.project),
	)
	return &c
}

func importCallsVariable(s project.Settings) string {
	if s.AllowImportCalls {
		return "COFLUX_IMPORT_CALLS=allow"
	}
	return "COFLUX_IMPORT_CALLS="
}

// sameProject reports whether two interpreters import modules with the same project settings.
func (py *python) sameProject(other *python) bool {
	return py.project.Equal(other.project) && py.projectError == other.projectError
}

// shareCode serves a configured module from the code of another one that has all its targets, so
// that they need only one fork server. It is for deployed code with a setup, which typically imports
// a whole application for each module.
func (c *codeStore) shareCode() {
	all := func(name string) []protocol.Target { return slices.Concat(c.good[name].targets, c.good[name].covered) }
	names := slices.Sorted(maps.Keys(c.good))
	slices.SortStableFunc(names, func(a, b string) int { return len(all(b)) - len(all(a)) })
	var served []map[[2]string]bool // the targets of each module that keeps its code
	for _, name := range names {
		code, targets := c.good[name], all(name)
		hasAll := func(set map[[2]string]bool) bool {
			return !slices.ContainsFunc(targets, func(t protocol.Target) bool { return !set[[2]string{t.Module, t.Name}] })
		}
		if slices.ContainsFunc(served, hasAll) {
			code.targets, code.covered = nil, targets
		} else {
			code.targets, code.covered = targets, nil
			set := map[[2]string]bool{}
			for _, t := range targets {
				set[[2]string{t.Module, t.Name}] = true
			}
			served = append(served, set)
		}
		c.good[name] = code
	}
}
