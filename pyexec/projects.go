package pyexec

import (
	"errors"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// forProject returns a copy of py for the project that project.Find finds in dirs.
//
// Invalid settings fail the import of the project's modules, and nothing else.
func (py *python) forProject(log hclog.Logger, dirs ...string) *python {
	if py.thirdParty {
		return py
	}
	c := *py
	var err error
	if c.project, err = project.Find(dirs...); errors.Is(err, project.ErrUnreadable) {
		log.Warn(err.Error())
	} else if err != nil {
		c.projectError = err.Error()
	}
	// Empty values override those of a node that another node's task has started.
	c.env = append(slices.Clone(py.env), "COFLUX_SETUP="+c.project.Setup, "COFLUX_PROJECT_ERROR="+c.projectError,
		"COFLUX_PROJECT_DIR="+c.project.Dir, "COFLUX_PROJECT_SECRETS="+strings.Join(c.project.Secrets, ","))
	return &c
}

// sameProject reports whether two interpreters import modules with the same project settings.
func (py *python) sameProject(other *python) bool {
	return py.project.Equal(other.project) && py.projectError == other.projectError
}
