package environment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// compileScript compiles the packages, which every worker would otherwise do on import. It skips
// their tests, which are over half of NumPy and pandas, and ignores files that are not valid Python.
// The bytecode is checked against its source, which a task may change.
const compileScript = interpreter.ScriptPreamble + `
import importlib.util, os, py_compile, time, warnings
warnings.simplefilter("ignore")
sys.pycache_prefix = None
root, marker, budget = sys.argv[1:]
for parent, directories, names in os.walk(root):
    directories[:] = [name for name in directories if name != "tests"]
    for path in (os.path.join(parent, name) for name in names if name.endswith(".py")):
        if not os.path.exists(importlib.util.cache_from_source(path)):
            compiled = py_compile.compile(path, quiet=2, invalidation_mode=py_compile.PycInvalidationMode.TIMESTAMP)
            if compiled and time.process_time() > float(budget):
                sys.exit()
open(marker, "w").close()`

// compiledMarker is in a virtual environment whose packages are all compiled.
const compiledMarker = "coflux-compiled"

// compileBudget is the CPU time that one worker spends on compiling, after which the next one continues.
// PyTorch can take a minute, so short jobs would otherwise never get to their work. Tests change it.
var compileBudget = 10 * time.Second

// cachedTree describes the virtual environment in env to a cache.
func (s Spec) cachedTree(ctx context.Context, t Target, base interpreter.Probe, runAs User, env string) dircache.Tree {
	var wheels []string
	for _, index := range t.Wheels {
		wheels = append(wheels, s.Blobs[index])
	}
	slices.Sort(wheels)
	program, _ := filepath.EvalSymlinks(base.Executable) // it has been probed
	venv := filepath.Join(env, venvDir)
	return dircache.Tree{
		Kind: "packages", Dir: venv, AsOwner: runAs.Do,
		Inputs: append([]string{program, base.Release(), base.Platform}, wheels...),
		Finish: func() error {
			argv := []string{base.Executable, "-S", "-c", compileScript, filepath.Join(venv, "lib"), filepath.Join(venv, compiledMarker), fmt.Sprint(compileBudget.Seconds())}
			if out, err := runAs.Run(ctx, "", []string{"PYTHONPATH="}, argv...); err != nil {
				return fmt.Errorf("compile the packages: %w: %s", err, strings.TrimSpace(string(out)))
			}
			return nil
		},
		Check: func() error { // it may lead through a link that only the first worker's machine had
			_, err := os.Stat(interpreter.VenvPython(venv))
			return err
		},
	}
}

// restore creates the environment env from a cache, or leaves nothing.
func restore(ctx context.Context, cache *dircache.Cache, tree dircache.Tree, runAs User, env string) (bool, error) {
	if cache == nil {
		return false, nil
	}
	if err := errors.Join(os.Mkdir(env, 0o700), runAs.MakeDir(tree.Dir)); err != nil {
		return false, err
	}
	if !cache.Restore(ctx, tree) {
		return false, runAs.Remove(env)
	}
	if _, err := os.Stat(filepath.Join(tree.Dir, compiledMarker)); err != nil {
		tree.Replace = true
		cache.Save(ctx, tree)
	}
	return true, os.WriteFile(filepath.Join(env, completeMarker), nil, 0o644)
}
