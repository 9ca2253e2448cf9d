package leader

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// DefaultWorkspace is the workspace of requests and nodes that do not specify one.
const DefaultWorkspace = "default"

// secretsFor returns the secrets that an execution's target and its project request, as declared by
// its session or by its sent code.
func (c Config) secretsFor(view *state.View, e *state.Execution) (secrets []wire.Secret) {
	session := view.Session(e.Session)
	if declared, sent := state.SentDeclaration(e.Code); sent {
		if code := state.DeployedCode(e.Code); code != "" && session != nil {
			declared.Secrets += " " + projectSecrets(session, code, "")
		}
		return c.resolveSecrets(view, e.Workspace, declared.Secrets)
	}
	if session == nil {
		return nil
	}
	caller := inlineCaller(view, e)
	for _, t := range session.Targets {
		if t.Secrets == "" && t.ProjectSecrets == "" {
			continue
		}
		if t.Class(e.Workspace) == e.Class().Untagged() {
			secrets = append(secrets, c.resolveSecrets(view, e.Workspace, t.Secrets+" "+t.ProjectSecrets)...)
		} else if caller != nil && t.Code == e.Code && t.Module == caller.Module && t.Name == caller.Target {
			secrets = append(secrets, c.resolveSecrets(view, e.Workspace, t.Secrets)...)
		}
	}
	return secrets
}

// inlineCaller returns the execution in whose process the first attempt of e's step has run, or nil. A rerun of
// such a step needs that caller's secrets, because it cannot declare any.
func inlineCaller(view *state.View, e *state.Execution) *state.Execution {
	if e.Attempt == 1 {
		return nil
	}
	first := view.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: 1})
	if first == nil || first.InlineIn == 0 {
		return nil
	}
	return query.ParentOf(view, e.ID().StepID())
}

// projectSecrets returns the names of the secrets that a project lists. A project is deployed code
// or, if code is "", that of a local module.
func projectSecrets(s *state.Session, code, module string) string {
	for _, t := range s.Targets {
		if t.Code == code && (code != "" || t.Module == module) {
			return t.ProjectSecrets
		}
	}
	return ""
}

// resolveSecrets returns the secrets with the given space-separated names.
func (c Config) resolveSecrets(view *state.View, workspace, names string) (secrets []wire.Secret) {
	for name := range strings.FieldsSeq(names) {
		secrets = append(secrets, c.ResolveSecret(view, workspace, name))
	}
	return secrets
}

// ResolveSecret returns the value of a secret, or the reason why it has none.
func (c Config) ResolveSecret(view *state.View, workspace, name string) wire.Secret {
	scope, command := "workspace "+workspace, "coflux secrets set "+name
	if w := view.Workspace(workspace); w != nil {
		scope = "workspace " + w.Name
		if w.Name != DefaultWorkspace {
			command += " --workspace " + w.Name
		}
	}
	row := view.InheritedSecret(workspace, name)
	if row == nil && c.TestClock != nil { // a test's workspace is out of reach of the CLI
		return wire.Secret{Name: name, Missing: fmt.Sprintf("the test has no secret %s: set it with coflux_mesh.set_secret(%[1]q, VALUE)", name)}
	}
	if row == nil {
		return wire.Secret{Name: name, Missing: fmt.Sprintf("%s has no secret %s: set it with '%s'", scope, name, command)}
	}
	value, err := c.Vault.Open(row.Workspace, name, row.Sealed)
	if err != nil {
		return wire.Secret{Name: name, Missing: fmt.Sprintf("secret %s in %s cannot be read because %v: set it again with '%s'", name, scope, err, command)}
	}
	return wire.Secret{Name: name, Value: value}
}
