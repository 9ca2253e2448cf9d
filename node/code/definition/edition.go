package definition

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// editionRetries has the edition's backoff, as in pyexec/sdk/coflux/_edition.py.
var editionRetries = state.Retries{BackoffMin: 5_000, BackoffMax: 600_000, Exponential: true}

// codeHash matches what Cache(code=True) appends to a version.
var codeHash = regexp.MustCompile(`\+[0-9a-f]{16}$`)

// CheckEdition returns an error unless an edition is known or empty.
func CheckEdition(edition string) error {
	if edition == "" || edition == project.Edition {
		return nil
	}
	return fmt.Errorf("the edition %.40q is unknown: this node knows only %q", edition, project.Edition)
}

// CheckSentEdition refuses a client's copy of a module that it has imported without the edition that
// the module is registered with. Sent code has no registered options, so it would run with the old
// defaults.
func CheckSentEdition(v *state.View, workspace, module, edition string) error {
	if edition != "" {
		return nil
	}
	for w := range v.ModuleWorkflows(workspace, module) {
		if registered := gjson.GetBytes(w.Definition, "edition").Str; registered != "" {
			return &apitype.Error{Code: core.CodeBadRequest, Message: fmt.Sprintf("the mesh serves %s with edition = %q, but this program has imported its own copy without it", module, registered),
				Hint: "import it from a directory with the project's pyproject.toml, or start the served workflow with Client.submit() or a stub"}
		}
	}
	return nil
}

// ApplyEdition completes the options with which a client overrides those of a workflow, if the
// workflow is registered with an edition. The client may not know the edition, so it names what its
// user has left open in defaults: "backoff" for the retries, and "code" for the cache.
//
// Calls from runs do not need this, because they use the version of their caller.
func ApplyEdition(v *state.View, workspace, module, target string, o *state.Options, defaults []string) {
	if len(defaults) == 0 {
		return
	}
	d, _ := Lookup(v, workspace, module, target)
	if d.Edition == "" {
		return
	}
	if r := o.Retries; r != nil && slices.Contains(defaults, "backoff") {
		completed := editionRetries
		completed.Limit, o.Retries = r.Limit, &completed
	}
	if c := o.Cache; c != nil && c.Namespace == "" && slices.Contains(defaults, "code") && !codeHash.MatchString(c.Version) {
		if registered := v.Workflow(workspace, module, target).Options.Cache; registered != nil {
			c.Version += codeHash.FindString(registered.Version) // it has none if the workflow opts out
		} else {
			c.Version += "+" + currentCode(v, workspace, module, target)
		}
	}
}

// currentCode identifies all the code that a workflow may use. Only the manifest of a cached
// workflow has the hash of just its own code.
func currentCode(v *state.View, workspace, module, target string) string {
	code := v.CodeForModule(workspace, module)
	for s := range v.SessionsByWorkspace(workspace) {
		if s.State != state.SessionLost {
			code = cmp.Or(code, s.FilesDigest(state.Class{Workspace: workspace, Module: module, Target: target, Type: state.TypeWorkflow}))
		}
	}
	return code
}
