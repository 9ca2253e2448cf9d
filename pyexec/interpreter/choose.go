// Package interpreter finds the Python that runs modules, and installs the package coflux for it. It works on every system.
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

// Start makes a command, as exec.CommandContext does.
type Start func(ctx context.Context, program string, args ...string) *exec.Cmd

// search is one search for an interpreter.
type search struct {
	start Start
	path  []string
}

// candidate is a place where an interpreter may be, and why it is looked for there.
type candidate struct {
	why  string
	find func() (string, error) // "" = there is none, an error = there should be one
}

// Help names the places where an interpreter is looked for, for the help of commands.
const Help = "if not given: the active virtual environment, .venv, venv, what poetry or uv say for the current directory, the environment that this program was installed into, python3, python; an environment that uv or pipx has made for this program alone comes last"

// candidates are the places in the order in which they are tried: what the user has activated, what lies in the current
// directory, what the tools say that manage the project there, what the system has.
func (s search) candidates() []candidate {
	all := []candidate{
		{"VIRTUAL_ENV is set", func() (string, error) {
			env := os.Getenv("VIRTUAL_ENV")
			if env == "" {
				return "", nil
			}
			return mustExist(Of(env))
		}},
		{"the current directory has .venv", inDirectory(".venv")},
		{"the current directory has venv", inDirectory("venv")},
		{"poetry manages the current directory", func() (string, error) {
			if !exists("poetry.lock") && !mentions("pyproject.toml", "[tool.poetry") {
				return "", nil
			}
			return s.ask("poetry", "env", "info", "--executable")
		}},
		{"uv manages the current directory", func() (string, error) {
			if !exists("uv.lock") && !mentions("pyproject.toml", "[tool.uv") {
				return "", nil
			}
			// 'uv python find' does not know of UV_PROJECT_ENVIRONMENT, and gives the system's where the environment is not made yet.
			args := []string{"run", "--quiet"}
			if exists("uv.lock") {
				args = append(args, "--frozen") // the lock is not ours to change
			}
			return s.ask("uv", append(args, "python", "-c", "import sys; print(sys.executable)")...)
		}},
		{"it belongs to the environment that this program is installed in", ofProgram(false)},
		{"it is python3 on PATH", onPath("python3")},
		{"it is python on PATH", onPath("python")},
		{"it belongs to the environment that uv or pipx has made for this program", ofProgram(true)},
	}
	if runtime.GOOS == "windows" { // where installers leave PATH alone
		all = append(all, candidate{"the launcher py starts it", onPath("py")})
	}
	return all
}

// Of is the interpreter of a virtual environment.
func Of(env string) string {
	if runtime.GOOS == "windows" {
		return filepath.Join(env, "Scripts", "python.exe")
	}
	return filepath.Join(env, "bin", "python")
}

// ofProgram finds the environment that this program was installed into. Those that uv and pipx make for a single program have nothing else, unless the user
// has added packages, and come later.
func ofProgram(alone bool) func() (string, error) {
	return func() (string, error) {
		program, err := os.Executable()
		if err != nil || isAlone(filepath.Dir(filepath.Dir(program))) != alone {
			return "", nil
		}
		return beside(program)
	}
}

// isAlone tells whether an environment is that of 'uv tool install', 'uvx' or 'pipx' for a single package.
func isAlone(env string) bool {
	if exists(filepath.Join(env, "..", "..", "CACHEDIR.TAG")) && mentions(filepath.Join(env, "pyvenv.cfg"), "\nuv = ") { // uvx leaves no receipt
		return len(matches(env, "lib/python3*/site-packages/*.dist-info")) == 1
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

// beside is the interpreter of the virtual environment that a program was installed into by pip, uv or pipx, if any.
func beside(program string) (string, error) {
	bin := filepath.Dir(program)
	if !exists(filepath.Join(bin, "..", "pyvenv.cfg")) {
		return "", nil
	}
	return mustExist(Of(filepath.Dir(bin)))
}

func inDirectory(env string) func() (string, error) {
	return func() (string, error) {
		if !exists(env) {
			return "", nil
		}
		return mustExist(Of(env))
	}
}

// onPath passes over the environment of a tool, which uvx puts at the front of PATH.
func onPath(name string) func() (string, error) {
	return func() (string, error) {
		for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
			if found, err := exec.LookPath(filepath.Join(dir, name)); err == nil && filepath.IsAbs(dir) && !isAlone(filepath.Join(dir, "..")) {
				return found, nil
			}
		}
		return "", nil // the other name may be there
	}
}

func mustExist(file string) (string, error) {
	if _, err := exec.LookPath(file); err != nil {
		return "", fmt.Errorf("%s cannot be run: %w", file, errors.Unwrap(err))
	}
	return file, nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func mentions(file, word string) bool {
	b, err := os.ReadFile(file)
	return err == nil && bytes.Contains(b, []byte(word))
}

// toolTimeout is long: uv makes the environment first where there is none.
const toolTimeout = 5 * time.Minute

// ask has a tool name an interpreter on the last line of what it prints. A project without the tool is no error of the
// user's: the system's Python may do.
func (s search) ask(tool string, args ...string) (string, error) {
	exe, err := exec.LookPath(tool)
	if err != nil {
		return "", fmt.Errorf("%s is not installed", tool)
	}
	ctx, cancel := context.WithTimeout(context.Background(), toolTimeout)
	defer cancel()
	var said, errText bytes.Buffer
	cmd := s.start(ctx, exe, args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &said, &errText, time.Second
	if err := cmd.Run(); err != nil {
		if why := lastLine(errText.String()); why != "" {
			return "", fmt.Errorf("%s says: %s", tool, why)
		}
		return "", fmt.Errorf("%s %s: %w", tool, strings.Join(args, " "), err)
	}
	found := lastLine(said.String())
	if found == "" {
		return "", fmt.Errorf("%s has made no environment yet", tool)
	}
	return mustExist(found)
}

// Choose finds the interpreter to use: the one that is given, or the first good one of the places that Help names. It also says why it is
// this one, and what was passed over. start makes the commands that are run for that, path is where modules are looked for.
func Choose(start Start, given string, path []string) (Probe, string, error) {
	s := search{start, path}
	if given != "" {
		p, err := s.probe(given)
		if err != nil {
			return p, "", fmt.Errorf("the interpreter %s cannot be used: %w; give a Python 3.10 or later with --python", given, err)
		}
		if p.tooOld() {
			return p, "", fmt.Errorf("the interpreter %s is Python %s; Python 3.10 or later is needed", given, p.Release())
		}
		return p, "it was asked for", nil
	}
	var passed []string
	for _, c := range s.candidates() {
		exe, err := c.find()
		if exe == "" && err == nil {
			continue
		}
		p, why := Probe{}, ""
		if err == nil {
			p, err = s.probe(exe)
		}
		switch {
		case err != nil && exe != "":
			why = fmt.Sprintf("%s: %v", exe, err)
		case err != nil:
			why = err.Error()
		case p.tooOld():
			why = fmt.Sprintf("%s is Python %s", exe, p.Release())
		default:
			because := c.why
			if len(passed) > 0 {
				because += "; passed over: " + strings.Join(passed, "; ")
			}
			return p, because, nil
		}
		passed = append(passed, fmt.Sprintf("%s, but %s", c.why, why))
	}
	if len(passed) > 0 {
		return Probe{}, "", fmt.Errorf("no usable Python was found: %s; install Python 3.10 or later or name one with --python", strings.Join(passed, "; "))
	}
	return Probe{}, "", errors.New("no Python was found; install Python 3.10 or later or name one with --python")
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
