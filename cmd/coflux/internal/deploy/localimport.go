//go:build linux || darwin

package deploy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
)

// importLocally implements deploy.ImportFunc. It imports a copy of the bundle, so that it misses the
// same files as a node.
func importLocally(ctx context.Context, code deploy.LocalImport) (json.RawMessage, error) {
	root, err := os.MkdirTemp("", "coflux-plan-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(root) }()
	dir := filepath.Join(root, "code")
	scratch := filepath.Join(root, "scratch")
	if err := cmp.Or(os.Mkdir(scratch, 0o700), bundle.Unpack(bytes.NewReader(code.Bundle), dir)); err != nil {
		return nil, fmt.Errorf("copy the project: %w", err)
	}
	pool, err := pyexec.New(pyexec.Config{
		Python: code.Python, Scratch: scratch, BootID: "plan/" + rand.Text(), Executor: "spawn",
		Check: modules.CheckTarget, Logger: hclog.NewNullLogger(),
		SDKCache: dircache.OpenForUser(hclog.NewNullLogger()),
	})
	if err != nil {
		return nil, err
	}
	env := &plannedEnv{variables: code.Variables}
	pool.SetEnvSource(env)
	if err := pool.Start(ctx); err != nil {
		return nil, err
	}
	defer func() { _ = pool.Stop(context.WithoutCancel(ctx)) }()
	discovery, err := pool.Catalog.Load(
		ctx,
		pyexec.Code{Name: "plan", Dir: dir, Path: bundle.SearchPath(dir), Modules: code.Modules},
	)
	if failure, ok := errors.AsType[*pyexec.ImportError](err); ok {
		return nil, importRefusal(failure, dir, pool.Interpreter().Executable, env.hasPlaceholders.Load())
	} else if err != nil {
		return nil, err
	}
	return modules.EncodeImport(discovery)
}

// importRefusal returns the error with which a node would refuse code that it has unpacked in dir.
func importRefusal(failure *pyexec.ImportError, dir, python string, hasPlaceholders bool) error {
	relative := strings.NewReplacer(dir+"/", "").Replace
	details, _ := json.Marshal(map[string]string{ // never fails for strings
		"traceback": relative(failure.Traceback),
		"modules":   strings.Join(failure.Failed, " "),
	})
	refusal := &client.Error{Code: client.CodeImportFailed, Message: relative(failure.Error()), Details: details}
	if strings.Contains(failure.Reason, "No module named") {
		refusal.Hint = "a dry run imports the code with " + python + ". Install the project's packages there, as with 'uv sync'"
	} else if hasPlaceholders {
		refusal.Hint = "a dry run has only placeholders for secrets. If the import needs a valid one, set any such value in this shell"
	}
	return refusal
}

// plannedEnv is a pyexec.EnvSource. No client can read a secret, so each gets the value in this
// process's environment, or a placeholder.
type plannedEnv struct {
	variables       map[string]string
	hasPlaceholders atomic.Bool
}

func (e *plannedEnv) ImportEnv(_ context.Context, _ string, secrets []string) (pyexec.ImportEnv, error) {
	env := pyexec.ImportEnv{Vars: e.variables, Secrets: map[string]string{}}
	for _, name := range secrets {
		if env.Secrets[name] = os.Getenv(name); env.Secrets[name] == "" {
			env.Secrets[name] = "placeholder-for-" + name
			e.hasPlaceholders.Store(true)
		}
	}
	return env, nil
}

func (*plannedEnv) Redact(text string, secrets []string) string {
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "***")
	}
	return text
}
