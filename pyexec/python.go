package pyexec

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// python describes how executors are started.
type python struct {
	argv       []string // followed by execute or discover
	env        []string
	dir        string // working directory; empty for the node's
	fork       bool
	thirdParty bool // a third-party adapter, which uses stdin and stdout; our SDK uses descriptors 3 and 4
	path       []string
	probe      interpreter.Probe // empty for an adapter
	commands   string            // the directory of the project's console scripts, or ""

	// project holds the settings of the modules' project. Projects with different settings never
	// share a *python, and so never share a process.
	project      project.Settings
	projectError string // why the settings are invalid
}

// launcher starts the SDK with a search path that does not depend on the current directory, and
// without runpy, which would cost every process some milliseconds.
const launcher = `import sys
if sys.path[:1] == [""]: del sys.path[0]
from coflux.__main__ import main
sys.exit(main(sys.argv[1:]))`

// activationEnv returns the variables that make subprocesses find the programs of a virtual or
// conda environment first, as if it were activated. The directory of any other interpreter is added
// only if PATH lacks it, because its position there is the user's choice.
func activationEnv(p interpreter.Probe, path string) []string {
	if path == "" {
		path = "/usr/local/bin:/usr/bin:/bin" // the default search path
	}
	bin, dirs := filepath.Dir(p.Executable), filepath.SplitList(path)
	isEnv := p.Venv != "" || p.Conda
	if isEnv && dirs[0] == bin || !isEnv && slices.Contains(dirs, bin) {
		path = strings.Join(dirs, ":")
	} else {
		path = bin + ":" + path
	}
	env := []string{"PATH=" + path}
	if p.Venv != "" {
		env = append(env, "VIRTUAL_ENV="+p.Venv)
	}
	return env
}

// findPython determines what to run: the given adapter, or else an interpreter with the embedded
// package. An installed coflux package may be from another release or project, so it is used only
// as an adapter.
func findPython(cfg Config, scratchArea workdir.Area) (*python, error) {
	path, err := SearchPath(cfg.Path)
	if err != nil {
		return nil, err
	}
	if len(cfg.Adapter) > 0 {
		exe, err := exec.LookPath(cfg.Adapter[0])
		if err != nil {
			return nil, fmt.Errorf("cannot run adapter %s: %w", cfg.Adapter[0], err)
		}
		if exe, err = filepath.Abs(exe); err != nil {
			return nil, fmt.Errorf("cannot run adapter %s: %w", cfg.Adapter[0], err)
		}
		cfg.Logger.Info("using the specified adapter", "command", strings.Join(cfg.Adapter, " "))
		argv := append([]string{exe}, cfg.Adapter[1:]...)
		return &python{argv: argv, env: append(environment(cfg.BootID, path, ""), cfg.User.Environment()...), thirdParty: true, path: path}, nil
	}
	probe, explanation, err := interpreter.Choose(cfg.User.Command, cfg.Python, path)
	if err != nil {
		return nil, err
	}
	sdkDir, err := installSDK(cfg, scratchArea, probe)
	if err != nil {
		return nil, err
	}
	packageInfo := "embedded"
	if probe.Coflux != "" && probe.ProtocolVersion == "" {
		packageInfo += "; " + probe.Coflux + " is installed, but is not this program's package"
	}
	reason, _, _ := strings.Cut(explanation, "; skipped")
	py := &python{argv: []string{probe.Executable, "-c", launcher}, path: path, probe: probe}
	activation := activationEnv(probe, os.Getenv("PATH"))
	if py.commands, err = writeCommands(cfg.Scratch, probe.Executable, append([]string{sdkDir}, path...)); err != nil {
		return nil, err
	}
	if py.commands != "" {
		activation[0] = "PATH=" + py.commands + ":" + strings.TrimPrefix(activation[0], "PATH=")
	}
	py.env = append(environment(cfg.BootID, path, sdkDir), activation...)
	py.env = append(append(py.env, "COFLUX_PROTOCOL_FD=3,4", "COFLUX_NODE="+cfg.Node, "COFLUX_PYTHON_REASON="+reason), cfg.User.Environment()...)
	cfg.Logger.Info("using python", "path", probe.Executable, "version", probe.Release(), "because", explanation, "package", packageInfo)
	return py, nil
}

// writeCommands returns a directory with the console scripts of the project on a search path, or "" if
// it has none.
func writeCommands(scratch, python string, path []string) (string, error) {
	sum := sha256.Sum256(fmt.Append(nil, python, path))
	dir := filepath.Join(scratch, fmt.Sprintf("commands-%x", sum[:8]))
	if hasAny, err := interpreter.WriteCommands(dir, python, path); !hasAny {
		return "", err
	}
	return dir, nil
}

// SearchPath makes the directories of a module search path absolute. All of them must exist.
func SearchPath(path []string) ([]string, error) {
	if len(path) == 0 {
		path = []string{"."}
	}
	var out []string
	for _, p := range path {
		a, err := filepath.Abs(p)
		if err != nil {
			return nil, fmt.Errorf("cannot use module search path %s: %w", p, err)
		}
		if _, err := os.Stat(a); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("module search directory %s does not exist: check --path", p)
		}
		out = append(out, a)
	}
	return out, nil
}

// environment returns the base environment of Python processes. The search path starts with the
// embedded package, so that nothing of the same name shadows it.
func environment(boot string, path []string, sdkDir string) []string {
	var dirs []string
	if sdkDir != "" {
		dirs = append(dirs, sdkDir)
	}
	dirs = append(dirs, path...)
	if inherited := os.Getenv("PYTHONPATH"); inherited != "" {
		dirs = append(dirs, inherited)
	}
	env := []string{"PYTHONPATH=" + strings.Join(dirs, string(os.PathListSeparator))}
	if boot != "" {
		env = append(env, supervisor.BootEnv+"="+boot)
	}
	return env
}

func (py *python) command(args ...string) []string { return append(slices.Clone(py.argv), args...) }

// setExecutor selects how executors are created.
func (py *python) setExecutor(mode string) error {
	if err := CheckExecutor(mode); err != nil {
		return err
	}
	switch {
	case mode == "spawn":
	case mode != "" && mode != "fork":
		return fmt.Errorf("invalid --executor %s: use fork or spawn", mode)
	case !py.thirdParty:
		py.fork = canFork
	case mode == "fork":
		return errors.New("--executor fork cannot be used with an adapter: use spawn")
	}
	return nil
}
