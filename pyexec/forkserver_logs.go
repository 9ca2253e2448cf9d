package pyexec

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"golang.org/x/sys/unix"
)

// logFiles holds the files that a fork server's import appends to. Handlers remember the state of
// their file, so the import is repeated once one has been rotated (sdk/coflux/_runtime/_log_files.py).
type logFiles struct {
	inodes    map[string]uint64 // by path, after the import; 0 if the file did not exist
	rotations int               // executors from before the last one are not used
	// used is set once the import has served a call. Until then it is not repeated, or two imports
	// that rotate the same file would keep each other from ever serving one.
	used bool
}

// reset takes the files from a fork server's ready message.
func (l *logFiles) reset(message string) {
	l.inodes, l.used = nil, false
	_ = json.Unmarshal([]byte(message), &l.inodes) // without a list, there is nothing to check
}

func (l *logFiles) wereRotated() bool {
	for path, inode := range l.inodes {
		var st unix.Stat_t
		if err := unix.Stat(path, &st); (err == nil || errors.Is(err, fs.ErrNotExist)) && st.Ino != inode {
			return true
		}
	}
	return false
}

// restartRotated restarts the fork servers that executions wait for, and whose log files have been
// rotated. p.mu must be held.
func (p *Pool) restartRotated() {
	for i := 0; i < len(p.recent); i++ { // a restart may change the list
		server := p.recent[i]
		if len(server.logs.inodes) == 0 || !server.logs.used ||
			!slices.ContainsFunc(p.waiting, func(x *execution) bool { return x.server == server }) || !server.logs.wereRotated() {
			continue
		}
		server.logs.inodes = nil
		server.logs.rotations++
		p.dropReusable(func(e *executor) bool { return e.server == server })
		p.restartServer(server)
	}
}
