package pyexec

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// shareValue replaces the files that a value refers to with links that the process can read, if it
// runs as another user.
func (e *executor) shareValue(v protocol.Value) (protocol.Value, error) {
	if e.pool.dirs.area.User == nil {
		return v, nil
	}
	var err error
	if v.Path != "" {
		if v.Path, err = e.shareFile(v.Path); err != nil {
			return v, err
		}
	}
	references := make([]json.RawMessage, 0, len(v.References))
	for _, raw := range v.References {
		if f, ok := protocol.ParseFragment(raw); ok {
			if f.Path, err = e.shareFile(f.Path); err == nil {
				raw, err = f.Reference()
			}
			if err != nil {
				return v, err
			}
		}
		references = append(references, raw)
	}
	v.References = references
	return v, nil
}

func (e *executor) shareFile(path string) (string, error) {
	link := filepath.Join(e.pool.dirs.area.Dir, "lent-"+workdir.RandomName())
	// The file's directory remains inaccessible, so only the new name leads to it.
	err := os.Chmod(path, 0o444)
	if err == nil {
		err = os.Link(path, link)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // another file system, or one without links
		err = copyTo(path, link)
	}
	if err != nil {
		return "", fmt.Errorf("cannot pass a value to a process running as user %s: %w", e.pool.dirs.area.User.Name, err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		return link, os.Remove(link)
	}
	e.shared = append(e.shared, link)
	return link, nil
}

// removeShared removes the files that were shared with an execution that has ended. They remain
// while its files are held, because those may be symbolic links to them.
func (e *executor) removeShared() {
	e.mu.Lock()
	e.expiredShared = append(e.expiredShared, e.shared...)
	e.shared = nil
	e.mu.Unlock()
	e.removeExpiredShared()
}

func (e *executor) removeExpiredShared() {
	var paths []string
	e.mu.Lock()
	if e.fileHolds == 0 {
		paths, e.expiredShared = e.expiredShared, nil
	}
	e.mu.Unlock()
	for _, path := range paths {
		os.Remove(path)
	}
}

func copyTo(path, target string) error {
	src, err := os.Open(path)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(target, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o400)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, src)
	return errors.Join(err, dst.Chmod(0o444), dst.Close())
}
