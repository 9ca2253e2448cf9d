package pyexec

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// importFiles holds the files that a fork server's import has used. The import is repeated once one that
// it has read has changed. So it is once one that it appends to has been rotated, because handlers remember
// the state of their file (sdk/coflux/_runtime/_filesystem/_log_files.py).
type importFiles struct {
	fileVersions
	restarts int // executors from before the last one are not used
	// used is set once the import has served a call. Until then it is not repeated again, or two imports
	// that rotate the same file would keep each other from ever serving one.
	used bool
}

// fileVersions is part of a fork server's ready message. Its keys are paths.
type fileVersions struct {
	Logs map[string]uint64 `json:"logs"` // the inode after the import; 0 if the file did not exist
	// Read has the size and the modification time in nanoseconds that the import has seen.
	Read map[string][2]int64 `json:"read"`
}

// reset takes the files from a fork server's ready message.
func (f *importFiles) reset(message string) {
	f.fileVersions = fileVersions{}
	f.used = false
	_ = json.Unmarshal([]byte(message), &f.fileVersions) // without a list, there is nothing to check
}

func (f *importFiles) isEmpty() bool { return len(f.Logs)+len(f.Read) == 0 }

func (f *importFiles) areOutdated() bool {
	if f.used {
		return f.wereRotated() || f.wereChanged()
	}
	return f.restarts == 0 && f.wereChanged()
}

func (f *importFiles) wereRotated() bool {
	for path, inode := range f.Logs {
		var st unix.Stat_t
		if err := unix.Stat(path, &st); (err == nil || errors.Is(err, fs.ErrNotExist)) && st.Ino != inode {
			return true
		}
	}
	return false
}

func (f *importFiles) wereChanged() bool {
	for path, version := range f.Read {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return true
		}
		if err == nil && version != [2]int64{info.Size(), info.ModTime().UnixNano()} {
			return true
		}
	}
	return false
}

// restartOutdated restarts the fork servers that executions wait for, and whose files are outdated.
// mu must be held.
func (sr *serverRenewal) restartOutdated() {
	for i := 0; i < len(sr.servers.recent); i++ { // a restart may change the list
		server := sr.servers.recent[i]
		isAwaited := func(x *execution) bool { return x.server == server }
		if server.files.isEmpty() || !slices.ContainsFunc(sr.table.waiting, isAwaited) || !server.files.areOutdated() {
			continue
		}
		server.files.fileVersions = fileVersions{}
		server.files.restarts++
		sr.reuse.dropReusable(func(e *executor) bool { return e.server == server })
		sr.servers.restartServer(server)
	}
}
