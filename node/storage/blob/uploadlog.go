package blob

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

// uploadLog is the file that lists the keys of claimed uploads, one per line. If it is missing, any
// blob may have been uploaded, so it is removed when it cannot be written.
type uploadLog struct {
	mu       sync.Mutex // guards the fields below, and is held during a write
	path     string     // "" if uploads are not recorded
	complete bool       // the file can be appended to
}

// RecordUploads renews the claims of the uploads that the previous process recorded, and records
// those of this process.
func (l *Local) RecordUploads() {
	t := l.claims
	t.log.path = filepath.Join(l.dir, "uploads")
	if content, err := os.ReadFile(t.log.path); err == nil {
		t.add(claimant{}, strings.Fields(string(content))...)
		// Appending needs no free space yet, unlike replacing the file.
		t.unsaved, t.log.complete = nil, len(content) == 0 || content[len(content)-1] == '\n'
	} else {
		for range l.Keys() {
			t.add(claimant{}, anyKey)
			break
		}
	}
	t.saveUploads()
}

// saveUploads brings the log up to date.
func (t *claims) saveUploads() {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	t.mu.Lock()
	keys, replace := t.unsaved, t.log.path != "" && (t.obsolete || !t.log.complete)
	if replace {
		keys, t.released = nil, 0
		for c, claimed := range t.byWriter {
			if c.claim == nil {
				keys = slices.AppendSeq(keys, maps.Keys(claimed))
			}
		}
	}
	t.unsaved, t.obsolete = nil, false
	t.mu.Unlock()
	if t.log.path == "" || !replace && len(keys) == 0 {
		return
	}
	lines := []byte(strings.Join(append(keys, ""), "\n"))
	var err error
	if replace {
		err = atomicfile.Write(t.log.path, lines, atomicfile.Options{Sync: atomicfile.SyncAll})
	} else {
		err = appendSynced(t.log.path, lines)
	}
	if t.log.complete = err == nil; err != nil {
		_ = os.Remove(t.log.path) // if this fails too, the disk accepts no uploads either
	}
}

func appendSynced(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}
