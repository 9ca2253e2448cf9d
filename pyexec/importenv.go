package pyexec

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// ImportEnv holds the environment variables with which a project's modules are imported.
type ImportEnv struct {
	Vars    map[string]string // of the workspace
	Secrets map[string]string // those that the project lists; they override Vars
}

// EnvSource provides the environment of imports.
type EnvSource interface {
	// ImportEnv returns the variables and the named secrets for deployed code, or for the pool's own
	// modules if code is "".
	ImportEnv(ctx context.Context, code string, secrets []string) (ImportEnv, error)
	// Redact replaces secrets in text.
	Redact(text string, secrets []string) string
}

// SetEnvSource must be called before Start. Without a source, modules are imported with the
// environment of this process alone.
func (p *Pool) SetEnvSource(source EnvSource) { p.envSource = source }

// merged returns all variables by name.
func (env ImportEnv) merged() map[string]string {
	all := map[string]string{}
	maps.Copy(all, env.Vars)
	maps.Copy(all, env.Secrets)
	return all
}

// list returns the variables as sorted NAME=VALUE strings.
func (env ImportEnv) list() (list []string) {
	if len(env.Vars)+len(env.Secrets) == 0 {
		return nil
	}
	for name, value := range env.merged() {
		list = append(list, name+"="+value)
	}
	slices.Sort(list)
	return list
}

// key returns a string that differs whenever the variables do. It is "" if there are none.
func (env ImportEnv) key() string { return strings.Join(env.list(), "\x00") }

// takeImportEnv sets the environment of an execution's import, to which it moves the secrets that
// the project lists. The pool's mu must be held.
func (x *execution) takeImportEnv(c *codebase) error {
	module := cmp.Or(c.code.byModule[x.job.Module], x.job.Module)
	py := c.pythonOf(module)
	secrets := py.project.Secrets
	switch {
	case py.thirdParty && len(x.job.Vars) > 0:
		x.warnings = append(x.warnings, "this node uses an adapter, so the execution does not get the variables of 'coflux env'")
		return nil
	case x.pool.envSource == nil, x.job.Sent != nil && x.job.Code == "": // such sent code belongs to no project
		secrets = nil
	}
	x.env = ImportEnv{Vars: withDefaults(x.job.Vars, c.envs[module].declared)}
	x.keepRunDefaults(py)
	if len(secrets) > 0 {
		x.env.Secrets, x.job.Secrets = map[string]string{}, maps.Clone(x.job.Secrets)
	}
	for _, name := range secrets {
		value, ok := x.job.Secrets[name]
		if !ok {
			return fmt.Errorf("the project lists the secret %s, but the leader has not sent it: try again", name)
		}
		x.env.Secrets[name] = value
	}
	maps.DeleteFunc(x.job.Secrets, func(name, _ string) bool { return slices.Contains(secrets, name) })
	x.envKey = x.env.key()
	return nil
}

// moduleEnv is the environment of a module's latest import, or the reason why there is none.
type moduleEnv struct {
	ImportEnv
	declared map[string]string // as from declaredEnv; Vars includes them
	err      string
}

// withDefaults returns vars with the defaults that it does not override.
func withDefaults(vars, defaults map[string]string) map[string]string {
	if len(defaults) == 0 {
		return vars
	}
	merged := maps.Clone(defaults)
	maps.Copy(merged, vars)
	return merged
}

// declaredEnv returns the variables in the pyproject.toml of one of the pool's own modules, except those
// that this process has. Deployed code gets its variables from the workspace instead.
func (im *importer) declaredEnv(c *codebase, module string) (map[string]string, error) {
	if c.name != "" {
		return nil, nil
	}
	env, err := project.FindEnv(project.ModuleDirs(module, c.pythonOf(module).path), []string{im.cfg.Workspace})
	maps.DeleteFunc(env, func(name, _ string) bool {
		_, isSet := os.LookupEnv(name)
		return isSet
	})
	return env, err
}

// currentEnv returns the environment with which a configured module would be imported now.
func (im *importer) currentEnv(ctx context.Context, c *codebase, module string) moduleEnv {
	py := c.pythonOf(module)
	if im.envSource == nil || py.thirdParty {
		return moduleEnv{}
	}
	env, err := im.envSource.ImportEnv(ctx, c.name, py.project.Secrets)
	if err != nil {
		return moduleEnv{err: err.Error()}
	}
	declared, err := im.declaredEnv(c, module)
	if err != nil {
		return moduleEnv{err: err.Error()}
	}
	env.Vars = withDefaults(env.Vars, declared)
	return moduleEnv{ImportEnv: env, declared: declared}
}

// useEnv records the environment of a module's import and of its fork server.
func (im *importer) useEnv(c *codebase, module string, env moduleEnv) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if c.envs == nil {
		c.envs = map[string]moduleEnv{}
	}
	c.envs[module] = env
}

// protectSecrets redacts the secrets of a project in the result of an import. It rejects targets
// that contain one, because manifests are stored and shown as plain text.
func (im *importer) protectSecrets(f *discoveredModule, env ImportEnv) {
	if len(env.Secrets) == 0 {
		return
	}
	f.validateTargets(func(t protocol.Target) error {
		encoded, err := json.Marshal(t)
		for _, name := range slices.Sorted(maps.Keys(env.Secrets)) {
			secret := ImportEnv{Secrets: map[string]string{name: env.Secrets[name]}}
			if err == nil && im.redact(secret, string(encoded)) != string(encoded) {
				err = fmt.Errorf("an option or the default of a parameter contains the secret %s, which everyone who can list workflows would see: use the secret inside the function", name)
			}
		}
		return err
	})
	f.reason, f.trace = im.redact(env, f.reason), im.redact(env, f.trace)
	for i, text := range f.manifest.Refused {
		f.manifest.Refused[i] = im.redact(env, text)
	}
}
