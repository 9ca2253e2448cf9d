package pyexec

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
)

// importedFile is a file as it was when it was imported.
type importedFile struct {
	file    string
	copy    string // its name in the snapshot
	changed int64
}

// readSources lists the files in the snapshot.
func (f *found) readSources() (all []importedFile) {
	var index struct {
		Modules map[string][]json.RawMessage `json:"modules"` // see _code/_snapshot.py
	}
	raw, err := os.ReadFile(filepath.Join(f.snapshot, "index.json"))
	if f.snapshot == "" || err != nil || json.Unmarshal(raw, &index) != nil {
		return nil
	}
	for _, entry := range index.Modules {
		var s importedFile
		if len(entry) < 4 || json.Unmarshal(entry[0], &s.file) != nil || json.Unmarshal(entry[3], &s.changed) != nil {
			return nil
		}
		s.copy = string(entry[2]) + ".py"
		all = append(all, s)
	}
	return all
}

// Outdated names a source file that is not any more as it was when the code of a module was imported which serves, "" if there is none. Only the pool's
// own modules can be outdated, not deployed code. Each submission asks, so it only looks at the times of the files, as long as these are the same.
func (p *Pool) Outdated(module string) string {
	p.mu.Lock()
	code := p.code.good[p.code.byModule[module]]
	p.mu.Unlock()
	for _, s := range code.sources {
		if st, err := os.Stat(s.file); err == nil && st.ModTime().UnixNano() == s.changed {
			continue
		}
		was, err := os.ReadFile(filepath.Join(code.snapshot, s.copy))
		if err != nil { // newer code has replaced it just now
			return ""
		}
		if now, err := os.ReadFile(s.file); err != nil || !bytes.Equal(now, was) {
			return s.file
		}
	}
	return ""
}

// Serves tells whether any code of the module has been imported.
func (p *Pool) Serves(module string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, served := p.code.good[p.code.byModule[module]]
	return served
}

// Refresh has Watch import what lies on the disk now, without the usual pause, and returns when that was imported, or could not be. Watch must be running.
func (p *Pool) Refresh(ctx context.Context) error {
	p.hurry.Store(true)
	done := make(chan struct{})
	select {
	case p.refreshes <- done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
