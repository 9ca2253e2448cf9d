package pyexec

import (
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// codeStore tracks which code each module's executions use. All its fields are guarded by the
// pool's mu.
//
// The SDK writes a module's code to a directory, the snapshot, while a throwaway process imports it
// (sdk/coflux/_code/_snapshot.py). The snapshot is served only if the import succeeds. Executions
// import from it, so they never see broken, half-saved or deleted files, and keep the same code
// until they finish. A snapshot is removed when newer code has replaced it and its last execution
// has ended. It contains the imported modules, their sibling modules in the same packages, and the
// modules named by import statements inside functions.
type codeStore struct {
	dir        string
	generation int
	shared     bool                // see shareCode
	good       map[string]goodCode // configured module -> the code being served
	byModule   map[string]string   // module with targets -> configured module that provides its code
	refCounts  map[string]int      // snapshot -> number of executions using it

	samples map[*protocol.Target]*isolationSample // new code clears it
}

// goodCode is a module as of its last successful import.
type goodCode struct {
	snapshot string
	digest   string // identifies the code; empty never matches
	files    string // see Module.Files
	sources  []importedFile
	targets  []protocol.Target
	covered  []protocol.Target // instead of targets, if another module's code serves all of them
}

func newCodeStore(dir string) codeStore {
	return codeStore{dir: dir, good: map[string]goodCode{}, byModule: map[string]string{}, refCounts: map[string]int{}, samples: map[*protocol.Target]*isolationSample{}}
}

// acquire adds a reference to the module's snapshot and returns the snapshot, or "" to use the live
// files.
func (c *codeStore) acquire(module string) string {
	s := c.good[c.byModule[module]].snapshot
	if s != "" {
		c.refCounts[s]++
	}
	return s
}

// release drops a reference added by acquire. It returns the snapshot if it can now be removed.
func (c *codeStore) release(snapshot string) string {
	if snapshot == "" {
		return ""
	}
	c.refCounts[snapshot]--
	return c.drop(snapshot)
}

// find returns a target as its module defines it, or an empty target if it is unknown.
func (c *codeStore) find(module, name string) *protocol.Target {
	for i, t := range c.good[c.byModule[module]].targets {
		if t.Module == module && t.Name == name {
			return &c.good[c.byModule[module]].targets[i]
		}
	}
	return &protocol.Target{}
}

// serves reports whether new executions of the module use the snapshot.
func (c *codeStore) serves(module, snapshot string) bool {
	return c.good[c.byModule[module]].snapshot == snapshot
}

// replace starts serving new code and returns the snapshots that can now be removed.
func (c *codeStore) replace(updated map[string]goodCode) []string {
	if len(updated) == 0 {
		return nil
	}
	c.generation++
	clear(c.samples)
	var old []string
	for name, code := range updated {
		if prev := c.good[name].snapshot; prev != "" && prev != code.snapshot {
			old = append(old, prev)
		}
		c.good[name] = code
	}
	if c.shared {
		c.shareCode()
	}
	c.assign()
	var removable []string
	for _, s := range old {
		if snapshot := c.drop(s); snapshot != "" {
			removable = append(removable, snapshot)
		}
	}
	return removable
}

// assign maps each module with targets to the configured module that provides it: the closest one
// that equals or contains it, or else the first, by name, that imports it.
func (c *codeStore) assign() {
	clear(c.byModule)
	for _, name := range slices.Sorted(maps.Keys(c.good)) {
		if c.good[name].covered == nil {
			c.byModule[name] = name
		}
		for _, t := range c.good[name].targets {
			prev, known := c.byModule[t.Module]
			if !known || within(t.Module, name) && (!within(t.Module, prev) || len(name) > len(prev)) {
				c.byModule[t.Module] = name
			}
		}
	}
}

// within reports whether module is parent or one of its submodules.
func within(module, parent string) bool {
	return module == parent || strings.HasPrefix(module, parent+".")
}

func (c *codeStore) drop(snapshot string) string {
	if c.refCounts[snapshot] > 0 {
		return ""
	}
	for _, code := range c.good {
		if code.snapshot == snapshot {
			return ""
		}
	}
	delete(c.refCounts, snapshot)
	return snapshot
}
