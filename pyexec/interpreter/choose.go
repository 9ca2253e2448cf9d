// Package interpreter finds the Python interpreter that runs modules, and installs the coflux
// package for it. It works on every operating system.
package interpreter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
)

// CommandFunc creates a command, like exec.CommandContext.
type CommandFunc func(ctx context.Context, program string, args ...string) *exec.Cmd

// search holds the parameters of a search for an interpreter.
type search struct {
	start CommandFunc
	path  []string
}

// candidate is a possible location of an interpreter, with the reason for trying it.
type candidate struct {
	reason string
	find   func() (string, error) // "" if there is none; an error if there should be one
}

// Help lists the locations that are searched for an interpreter, for command help.
const Help = "if not set: the active virtual environment, .venv, venv, the poetry or uv environment of the current directory, the environment that this program was installed into, python3, python; an environment that uv or pipx created only for this program is tried last"

// candidates returns the locations in search order: the environment that the user has activated,
// one in the current directory, the one reported by the project's management tool, and the system's
// interpreter.
func (s search) candidates() []candidate {
	all := []candidate{
		{"VIRTUAL_ENV is set", func() (string, error) {
			env := os.Getenv("VIRTUAL_ENV")
			if env == "" {
				return "", nil
			}
			return checkExecutable(VenvPython(env))
		}},
		{"the current directory has .venv", inDirectory(".venv")},
		{"the current directory has venv", inDirectory("venv")},
		{"poetry manages the current directory", func() (string, error) {
			if !exists("poetry.lock") && !fileContains("pyproject.toml", "[tool.poetry") {
				return "", nil
			}
			return s.queryTool("poetry", "env", "info", "--executable")
		}},
		{"uv manages the current directory", func() (string, error) {
			if !exists("uv.lock") && !fileContains("pyproject.toml", "[tool.uv") {
				return "", nil
			}
			// 'uv python find' ignores UV_PROJECT_ENVIRONMENT, and returns the system interpreter
			// if the environment does not exist yet.
			args := []string{"run", "--quiet"}
			if exists("uv.lock") {
				args = append(args, "--frozen") // do not modify the user's lock file
			}
			return s.queryTool("uv", append(args, "python", "-c", "import sys; print(sys.executable)")...)
		}},
		{"it belongs to the environment that this program is installed in", inProgramEnv(false)},
		{"it is python3 on PATH", onPath("python3")},
		{"it is python on PATH", onPath("python")},
		{"it belongs to the environment that uv or pipx created for this program", inProgramEnv(true)},
	}
	if runtime.GOOS == "windows" { // its installers do not modify PATH
		all = append(all, candidate{"it is the py launcher's default", onPath("py")})
	}
	return all
}

// VenvPython returns the interpreter of a virtual environment.
func VenvPython(env string) string {
	if runtime.GOOS == "windows" {
		return filepath.Join(env, "Scripts", "python.exe")
	}
	return filepath.Join(env, "bin", "python")
}

// inProgramEnv returns a function that finds the environment that this program was installed into.
// Environments that uv and pipx create for a single program contain nothing else, unless the user
// has added packages, so they are tried later.
func inProgramEnv(toolEnv bool) func() (string, error) {
	return func() (string, error) {
		program, err := os.Executable()
		if err != nil || isToolEnv(filepath.Dir(filepath.Dir(program))) != toolEnv {
			return "", nil
		}
		return interpreterNextTo(program)
	}
}

// isToolEnv reports whether an environment was created by 'uv tool install', 'uvx' or 'pipx' for a
// single package.
func isToolEnv(env string) bool {
	if exists(filepath.Join(env, "..", "..", "CACHEDIR.TAG")) && fileContains(filepath.Join(env, "pyvenv.cfg"), "\nuv = ") { // uvx leaves no receipt
		return len(globIn(env, "lib/python3*/site-packages/*.dist-info")) == 1
	}
	var uv struct {
		Tool struct{ Requirements []any }
	}
	if _, err := toml.DecodeFile(filepath.Join(env, "uv-receipt.toml"), &uv); err == nil {
		return len(uv.Tool.Requirements) < 2
	}
	var pipx struct {
		Injected map[string]any `json:"injected_packages"`
	}
	text, err := os.ReadFile(filepath.Join(env, "pipx_metadata.json"))
	return err == nil && json.Unmarshal(text, &pipx) == nil && len(pipx.Injected) == 0
}

// interpreterNextTo returns the interpreter of the virtual environment that pip, uv or pipx
// installed a program into, if any.
func interpreterNextTo(program string) (string, error) {
	bin := filepath.Dir(program)
	if !exists(filepath.Join(bin, "..", "pyvenv.cfg")) {
		return "", nil
	}
	return checkExecutable(VenvPython(filepath.Dir(bin)))
}

func inDirectory(env string) func() (string, error) {
	return func() (string, error) {
		if !exists(env) {
			return "", nil
		}
		return checkExecutable(VenvPython(env))
	}
}

// onPath returns a function that searches PATH for name. It skips a tool environment, which uvx
// puts at the front of PATH.
func onPath(name string) func() (string, error) {
	return func() (string, error) {
		for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
			if found, err := exec.LookPath(filepath.Join(dir, name)); err == nil && filepath.IsAbs(dir) && !isToolEnv(filepath.Join(dir, "..")) {
				return found, nil
			}
		}
		return "", nil // the other name may exist
	}
}

func checkExecutable(file string) (string, error) {
	if _, err := exec.LookPath(file); err != nil {
		return "", fmt.Errorf("cannot run %s: %w", file, errors.Unwrap(err))
	}
	return file, nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func fileContains(file, substr string) bool {
	b, err := os.ReadFile(file)
	return err == nil && bytes.Contains(b, []byte(substr))
}

// toolTimeout is long because uv first creates the environment if there is none.
const toolTimeout = 5 * time.Minute

// queryTool runs a tool that prints the path of an interpreter on its last line. A missing tool is
// not a user error, because the system's Python may suffice.
func (s search) queryTool(tool string, args ...string) (string, error) {
	exe, err := exec.LookPath(tool)
	if err != nil {
		return "", fmt.Errorf("%s is not installed", tool)
	}
	ctx, cancel := context.WithTimeout(context.Background(), toolTimeout)
	defer cancel()
	var stdout, errText bytes.Buffer
	cmd := s.start(ctx, exe, args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &stdout, &errText, time.Second
	if err := cmd.Run(); err != nil {
		if reason := lastLine(errText.String()); reason != "" {
			return "", fmt.Errorf("%s failed: %s", tool, reason)
		}
		return "", fmt.Errorf("%s %s: %w", tool, strings.Join(args, " "), err)
	}
	found := lastLine(stdout.String())
	if found == "" {
		return "", fmt.Errorf("%s has not created an environment yet", tool)
	}
	return checkExecutable(found)
}

// Choose finds the interpreter to use: the given one, or the first usable one in the locations that
// Help lists. It also returns the reason for the choice, including which candidates were skipped.
// start creates the commands that it runs, and path is the module search path.
func Choose(start CommandFunc, explicit string, path []string) (Probe, string, error) {
	s := search{start, path}
	if explicit != "" {
		p, err := s.probe(explicit)
		if err != nil {
			return p, "", fmt.Errorf("cannot use interpreter %s: %w; specify Python 3.10 or later with --python", explicit, err)
		}
		if p.tooOld() {
			return p, "", fmt.Errorf("interpreter %s is Python %s; Python 3.10 or later is required", explicit, p.Release())
		}
		return p, "it was specified explicitly", nil
	}
	var skipped []string
	for _, c := range s.candidates() {
		exe, err := c.find()
		if exe == "" && err == nil {
			continue
		}
		p, skipReason := Probe{}, ""
		if err == nil {
			p, err = s.probe(exe)
		}
		switch {
		case err != nil && exe != "":
			skipReason = fmt.Sprintf("%s: %v", exe, err)
		case err != nil:
			skipReason = err.Error()
		case p.tooOld():
			skipReason = fmt.Sprintf("%s is Python %s", exe, p.Release())
		default:
			reason := c.reason
			if len(skipped) > 0 {
				reason += "; skipped: " + strings.Join(skipped, "; ")
			}
			return p, reason, nil
		}
		skipped = append(skipped, fmt.Sprintf("%s, but %s", c.reason, skipReason))
	}
	if len(skipped) > 0 {
		return Probe{}, "", fmt.Errorf("no usable Python was found: %s; install Python 3.10 or later or specify one with --python", strings.Join(skipped, "; "))
	}
	return Probe{}, "", errors.New("no Python was found; install Python 3.10 or later or specify one with --python")
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
