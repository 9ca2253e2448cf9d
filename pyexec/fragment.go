package pyexec

import (
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// hold keeps the process's files until the returned function is called, even after it has exited.
// That function removes the files of the given values.
func (e *executor) hold(result *protocol.Value, others ...protocol.Value) (release func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fileHolds++
	return sync.OnceFunc(func() {
		if result != nil {
			e.removeValueFiles(*result)
		}
		for _, v := range others {
			e.removeValueFiles(v)
		}
		e.mu.Lock()
		e.fileHolds--
		cleanup := e.cleanup
		last := e.fileHolds == 0
		e.mu.Unlock()
		e.removeExpiredShared()
		if last && cleanup != nil {
			cleanup()
		}
	})
}

// removeValueFiles removes the files of a value after it has been read.
func (e *executor) removeValueFiles(v protocol.Value) {
	paths := []string{v.Path}
	for _, raw := range v.References {
		if f, ok := protocol.ParseFragment(raw); ok {
			paths = append(paths, f.Path)
		}
	}
	for _, path := range paths {
		if e.owns(path) {
			_ = e.pool.dirs.area.User.Do(func() error { return os.Remove(path) }) // otherwise removed with its directory
		}
	}
}

// owns reports whether a file was created to carry a value: it is in the values directory, or has
// the location and name that the published package uses. Other files may belong to the user.
func (e *executor) owns(path string) bool {
	dir, name := filepath.Split(path)
	dir = filepath.Clean(dir)
	hasAdapter := len(e.pool.cfg.Adapter) > 0
	return dir == e.valuesDir || (hasAdapter && dir == e.temp.Path && strings.HasPrefix(name, "coflux_"))
}
