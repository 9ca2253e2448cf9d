package definition

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// defaultRetries has the default backoff, as in pyexec/sdk/coflux/_options.py.
var defaultRetries = state.Retries{BackoffMin: 5_000, BackoffMax: 600_000, Exponential: true}

// codeHash matches what Cache(code=True) appends to a version.
var codeHash = regexp.MustCompile(`\+[0-9a-f]{16}$`)

// CompleteOptions completes the options with which a client overrides those of a workflow. The client
// names what its user has left open in defaults: "backoff" for the retries, and "code" for the cache.
//
// Calls from runs do not need this, because they use the version of their caller.
func CompleteOptions(v *state.View, workspace, module, target string, o *state.Options, defaults []string) {
	if len(defaults) == 0 || v.Workflow(workspace, module, target) == nil {
		return
	}
	if r := o.Retries; r != nil && slices.Contains(defaults, "backoff") {
		completed := defaultRetries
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
