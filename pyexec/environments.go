package pyexec

import (
	"fmt"
	"os"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// findPythons finds the interpreter of each module. Modules share one if they have the same
// environment and the same project settings.
func findPythons(cfg Config, scratchArea workdir.Area) (pythons []*python, byModule map[string]*python, err error) {
	byEnv := map[string]*python{}
	variants := map[string][]*python{} // by environment
	byModule = map[string]*python{}
	names := cfg.Modules
	if len(names) == 0 {
		names = []string{""}
	}
	for _, name := range names {
		env := cfg.Environments[name]
		if byEnv[env] == nil {
			c := cfg
			if env != "" {
				if len(cfg.Adapter) > 0 {
					return nil, nil, fmt.Errorf("module %s cannot have its own environment (%s) when an adapter is used", name, env)
				}
				if c.Python, err = interpreterOf(env); err != nil {
					return nil, nil, fmt.Errorf("cannot use the environment of module %s: %w", name, err)
				}
				c.Logger = cfg.Logger.With("environment", env)
			}
			py, err := findPython(c, scratchArea)
			if err == nil {
				err = py.setExecutor(cfg.Executor)
			}
			if err != nil {
				return nil, nil, err
			}
			byEnv[env] = py
		}
		py := byEnv[env].forProject(cfg.Logger, project.ModuleDirs(name, byEnv[env].path)...)
		if i := slices.IndexFunc(variants[env], py.sameProject); i >= 0 {
			py = variants[env][i]
		} else {
			variants[env], pythons = append(variants[env], py), append(pythons, py)
		}
		byModule[name] = py
	}
	return pythons, byModule, nil
}

// interpreterOf returns the interpreter of a virtual environment, or env itself if it is a file.
func interpreterOf(env string) (string, error) {
	st, err := os.Stat(env)
	if err != nil {
		return "", fmt.Errorf("%s does not exist: create it with python3 -m venv %s", env, env)
	}
	if !st.IsDir() {
		return env, nil
	}
	exe := interpreter.VenvPython(env)
	if _, err := os.Stat(exe); err != nil {
		return "", fmt.Errorf("directory %s is not a virtual environment because it has no bin/python: create one with python3 -m venv %s", env, env)
	}
	return exe, nil
}
