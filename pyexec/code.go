package pyexec

import (
	"maps"
	"slices"
	"strings"
)

// codeStore knows which code each module's executions use. Everything in it is guarded by the
// pool's mu.
//
// The SDK writes the code of a module into a directory, the snapshot, while a throw-away process
// imports it (sdk/coflux/_code/_snapshot.py). Only if the import succeeds does the snapshot serve.
// Executions import from it, so they see no broken, half-saved or deleted files, and keep their
// code to the end. A snapshot is removed when newer code has replaced it and its last execution has
// ended. It holds the imported modules, those beside them in their packages, and those that import
// statements in functions name.
type codeStore struct {
	dir        string
	generation int
	good       map[string]goodCode // configured module -> the code being served
	byModule   map[string]string   // module with targets -> configured module that provides its code
	uses       map[string]int      // snapshot -> number of executions using it
}

// goodCode is a module as of its last successful import.
type goodCode struct {
	snapshot string
	digest   string // identifies the code; empty never matches
	files    string // see Module.Files
	sources  []importedFile
	targets  []Target
}

func newCodeStore(dir string) codeStore {
	return codeStore{dir: dir, good: map[string]goodCode{}, byModule: map[string]string{}, uses: map[string]int{}}
}

// use adds a reference to the module's snapshot and returns the snapshot, or "" to use the live
// files.
func (c *codeStore) use(module string) string {
	s := c.good[c.byModule[module]].snapshot
	if s != "" {
		c.uses[s]++
	}
	return s
}

// release drops a reference added by use. It returns the snapshot if it can now be removed.
func (c *codeStore) release(snapshot string) string {
	if snapshot == "" {
		return ""
	}
	c.uses[snapshot]--
	return c.drop(snapshot)
}

// find returns a target as its module defines it, or an empty target if it is unknown.
func (c *codeStore) find(module, name string) *Target {
	for i, t := range c.good[c.byModule[module]].targets {
		if t.Module == module && t.Name == name {
			return &c.good[c.byModule[module]].targets[i]
		}
	}
	return &Target{}
}

// serves reports whether new executions of the module use the snapshot.
func (c *codeStore) serves(module, snapshot string) bool {
	return c.good[c.byModule[module]].snapshot == snapshot
}

// replace starts serving new code and returns the snapshots that can now be removed.
func (c *codeStore) replace(fresh map[string]goodCode) []string {
	if len(fresh) == 0 {
		return nil
	}
	c.generation++
	var old []string
	for name, code := range fresh {
		if was := c.good[name].snapshot; was != "" && was != code.snapshot {
			old = append(old, was)
		}
		c.good[name] = code
	}
	c.assign()
	var free []string
	for _, s := range old {
		if d := c.drop(s); d != "" {
			free = append(free, d)
		}
	}
	return free
}

// assign maps each module with targets to the configured module that provides it: the closest one
// that equals or contains it, or else the first, by name, that imports it.
func (c *codeStore) assign() {
	clear(c.byModule)
	for _, name := range slices.Sorted(maps.Keys(c.good)) {
		c.byModule[name] = name
		for _, t := range c.good[name].targets {
			was, known := c.byModule[t.Module]
			if !known || within(t.Module, name) && (!within(t.Module, was) || len(name) > len(was)) {
				c.byModule[t.Module] = name
			}
		}
	}
}

// within reports whether module is other or one of its submodules.
func within(module, other string) bool {
	return module == other || strings.HasPrefix(module, other+".")
}

func (c *codeStore) drop(snapshot string) string {
	if c.uses[snapshot] > 0 {
		return ""
	}
	for _, code := range c.good {
		if code.snapshot == snapshot {
			return ""
		}
	}
	delete(c.uses, snapshot)
	return snapshot
}
