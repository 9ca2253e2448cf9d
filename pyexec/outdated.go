package pyexec

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
)

// importedFile records a source file as of its import.
type importedFile struct {
	module       string
	file         string
	snapshotName string // its name in the snapshot
	modTime      int64
}

// readSources lists the files in the snapshot.
func (f *discoveredModule) readSources() (imported []importedFile) {
	var index struct {
		Modules map[string][]json.RawMessage `json:"modules"` // see _code/_snapshot.py
	}
	raw, err := os.ReadFile(filepath.Join(f.snapshot, "index.json"))
	if f.snapshot == "" || err != nil || json.Unmarshal(raw, &index) != nil {
		return nil
	}
	for module, entry := range index.Modules {
		s := importedFile{module: module}
		if len(entry) < 4 || json.Unmarshal(entry[0], &s.file) != nil || json.Unmarshal(entry[3], &s.modTime) != nil {
			return nil
		}
		s.snapshotName = string(entry[2]) + ".py"
		imported = append(imported, s)
	}
	return imported
}

// Outdated returns a source file of a module that differs from the served code, or "" if there is
// none. configured is the entry of Config.Modules that has the older copy: the one that provides the
// module, or one that provides a module that it imports, and so runs its tasks. Only the pool's own
// modules can be outdated, not deployed code. It is called for every submission, so it reads a file
// only if its modification time has changed.
func (cat *Catalog) Outdated(module string) (file, configured string) {
	cat.mu.Lock()
	own := cat.codebases.own.code.byModule[module]
	code := cat.codebases.own.code.good[own]
	others := map[string]goodCode{}
	for _, s := range code.sources {
		if name, ok := cat.codebases.own.code.byModule[s.module]; ok && name != own {
			others[name] = cat.codebases.own.code.good[name]
		}
	}
	cat.mu.Unlock()
	modTimes := make(map[string]int64, len(code.sources))
	for _, s := range code.sources {
		modTimes[s.file] = -1
		if st, err := os.Stat(s.file); err == nil {
			modTimes[s.file] = st.ModTime().UnixNano()
		}
	}
	if file := code.changedFile(modTimes); file != "" {
		return file, own
	}
	for name, other := range others {
		if file := other.changedFile(modTimes); file != "" {
			return file, name
		}
	}
	return "", ""
}

// changedFile returns one of the files in modTimes that differs from its copy in the snapshot, or "".
func (c goodCode) changedFile(modTimes map[string]int64) string {
	for _, s := range c.sources {
		if modTime, ok := modTimes[s.file]; !ok || modTime == s.modTime {
			continue
		}
		imported, err := os.ReadFile(filepath.Join(c.snapshot, s.snapshotName))
		if err != nil { // just replaced by newer code
			return ""
		}
		if current, err := os.ReadFile(s.file); err != nil || !bytes.Equal(current, imported) {
			return s.file
		}
	}
	return ""
}

// Serves reports whether any code of the module has been imported.
func (cat *Catalog) Serves(module string) bool {
	cat.mu.Lock()
	defer cat.mu.Unlock()
	_, served := cat.codebases.own.code.good[cat.codebases.own.code.byModule[module]]
	return served
}

// Generation returns the Discovery.Generation of the code that is being served.
func (cat *Catalog) Generation() int {
	cat.mu.Lock()
	defer cat.mu.Unlock()
	return cat.codebases.own.code.generation
}
