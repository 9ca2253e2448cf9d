package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/wire"
)

// envPollInterval is how often a worker checks whether its modules must be imported again. Its
// executions do not wait for that: they get their variables and secrets from the leader.
const envPollInterval = 5 * time.Second

// remoteEnv is a worker's copy of the variables and secrets with which it imports its modules.
type remoteEnv struct {
	link          *link
	workspaceName string
	readVersion   func(ctx context.Context, code string) (apitype.WorkerVersion, error)

	mu        sync.Mutex // guards the fields below
	workspace string     // "" until it exists
	vars      map[string]string
	listed    map[string]string                // for each secret of the workspace, where and when it was set
	secrets   map[string][]wire.Secret         // by the names that a project lists
	failed    bool                             // the secrets could not be read
	changed   bool                             // since follow last checked
	code      map[string]apitype.WorkerVersion // has the variables of current code
}

// refresh reads the variables and the list of secrets. After an error, the previous ones remain.
func (r *remoteEnv) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, envPollInterval)
	defer cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.link.node()
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return err
	}
	for id, w := range workspaces.Value {
		if w.Name == r.workspaceName && w.State != "archived" {
			r.workspace = id
		}
	}
	if r.workspace == "" {
		return nil
	}
	env, err := c.Env(ctx, r.workspace)
	if err != nil {
		return err
	}
	secrets, err := c.Secrets(ctx, r.workspace)
	if err != nil {
		return err
	}
	vars, listed := map[string]string{}, map[string]string{}
	for name, v := range env.Value {
		vars[name] = v.Value
	}
	for name, s := range secrets.Value {
		listed[name] = fmt.Sprint(s.WorkspaceID, s.SetAt)
	}
	if !maps.Equal(listed, r.listed) {
		r.changed, r.secrets = true, nil
	}
	r.changed = r.changed || !maps.Equal(vars, r.vars) || r.failed
	r.vars, r.listed, r.failed = vars, listed, false
	return nil
}

// setCode sets the versions of deployed code, with their variables.
func (r *remoteEnv) setCode(code map[string]apitype.WorkerVersion) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.code = code
}

// read is the worker's modules.EnvSource.
func (r *remoteEnv) read(ctx context.Context, code string, names []string) (map[string]string, []wire.Secret, error) {
	r.mu.Lock()
	version, isCurrent := r.code[code]
	r.mu.Unlock()
	if code != "" && !isCurrent {
		var err error
		if version, err = r.readVersion(ctx, code); err != nil {
			return nil, nil, fmt.Errorf("cannot read the variables: %w", err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	vars := r.vars
	if code != "" {
		vars = version.Variables
	}
	key := strings.Join(names, " ")
	if secrets, cached := r.secrets[key]; cached || len(names) == 0 {
		return vars, secrets, nil
	}
	var secrets []wire.Secret
	if r.listed == nil {
		for _, name := range names {
			secrets = append(secrets, wire.Secret{Name: name, Missing: "secret " + name + " cannot be read: check that the node is reachable and up to date, and that workspace " + r.workspaceName + " exists"})
		}
		return vars, secrets, nil
	}
	values, err := r.link.node().WorkerSecrets(ctx, r.workspace, slices.Clone(names))
	if r.failed = err != nil; r.failed {
		return nil, nil, fmt.Errorf("cannot read the project's secrets: %w", err)
	}
	for _, s := range values {
		secrets = append(secrets, wire.Secret(s))
	}
	if r.secrets == nil {
		r.secrets = map[string][]wire.Secret{}
	}
	r.secrets[key] = secrets
	return vars, secrets, nil
}

// follow calls onChange after each change, until ctx is done.
func (r *remoteEnv) follow(ctx context.Context, onChange func(context.Context)) {
	ticker := time.NewTicker(envPollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			_ = r.refresh(ctx) // the next tick tries again
			r.mu.Lock()
			changed := r.changed
			r.changed = false
			r.mu.Unlock()
			if changed {
				onChange(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}
