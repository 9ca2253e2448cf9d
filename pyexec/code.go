package pyexec

import (
	"maps"
	"slices"
	"strings"
)

// codeStore knows which code each module's executions use. Everything in it is guarded by the pool's mu.
//
// The SDK writes the code of a module into a directory, the snapshot, while a throw-away process imports it (sdk/coflux/_code/_snapshot.py). Only if the
// import succeeds does the snapshot serve. Executions import from it, so they see no broken, half-saved or deleted files, and keep their code to the
// end. A snapshot is removed when newer code has replaced it and its last execution has ended. It holds the imported modules, those beside them in
// their packages, and those that import statements in functions name.
type codeStore struct {
	dir        string
	generation int
	good       map[string]goodCode // configured module -> what serves
	byModule   map[string]string   // any module with targets -> the configured module whose code it is taken from
	uses       map[string]int      // snapshot -> executions that use it
}

// goodCode is a module as it was when it could last be imported.
type goodCode struct {
	snapshot string
	digest   string // equal = the same code; empty = unlike any other
	files    string // see Module.Files
	sources  []importedFile
	targets  []Target
}

func newCodeStore(dir string) codeStore {
	return codeStore{dir: dir, good: map[string]goodCode{}, byModule: map[string]string{}, uses: map[string]int{}}
}

// use counts an execution of the module and returns its snapshot; empty = the files as they are.
func (c *codeStore) use(module string) string {
	s := c.good[c.byModule[module]].snapshot
	if s != "" {
		c.uses[s]++
	}
	return s
}

// release notes the end of such an execution, and returns the snapshot if it can be removed now.
func (c *codeStore) release(snapshot string) string {
	if snapshot == "" {
		return ""
	}
	c.uses[snapshot]--
	return c.drop(snapshot)
}

// find gives a target as its module defines it, an empty one if that is not known.
func (c *codeStore) find(module, name string) *Target {
	for i, t := range c.good[c.byModule[module]].targets {
		if t.Module == module && t.Name == name {
			return &c.good[c.byModule[module]].targets[i]
		}
	}
	return &Target{}
}

// serves says whether a snapshot is the one that new executions of the module use.
func (c *codeStore) serves(module, snapshot string) bool {
	return c.good[c.byModule[module]].snapshot == snapshot
}

// replace puts new code into service and returns the snapshots that can be removed now.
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

// assign decides which configured module each module with targets is taken from: the one that it is or lies in, the closest
// first; otherwise the first, by name, that imports it.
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

// within says whether a module is another one or lies in it.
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
