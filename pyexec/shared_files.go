package pyexec

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// area is the directory where a pool's processes keep their files. If they run as another user,
// that user owns what they create there. They can enter the directory but not list it, and names
// are unguessable, so they can reach only files whose paths they were given. The node's own
// directories remain inaccessible.
type area struct {
	user *confine.User
	dir  string
}

// areaName is the name of the area in the scratch directory, if the processes run as another user.
const areaName = "run"

// openArea creates the area in the scratch directory.
func openArea(u *confine.User, scratch string) (area, error) {
	if u == nil {
		return area{dir: scratch}, nil
	}
	a := area{user: u, dir: filepath.Join(scratch, areaName)}
	err := os.MkdirAll(a.dir, 0o700)
	if err == nil {
		err = os.Chmod(scratch, 0o711)
	}
	if err == nil {
		err = a.allowCreate(a.dir)
	}
	if err != nil {
		return a, fmt.Errorf("cannot prepare the scratch directory for user %s: %w", u.Name, err)
	}
	return a, u.CheckAccess(a.dir)
}

// allowCreate lets the user create files in a directory owned by this program.
func (a area) allowCreate(dir string) error {
	if a.user == nil {
		return nil
	}
	return os.Chmod(dir, os.ModeSticky|0o733)
}

// mkdir creates a directory owned by the processes' user.
func (a area) mkdir(dir string) error {
	if a.user == nil {
		return os.MkdirAll(dir, 0o700)
	}
	parent := filepath.Dir(dir)
	err := os.MkdirAll(parent, 0o700)
	if err == nil {
		err = a.allowCreate(parent)
	}
	if err != nil {
		return err
	}
	return a.user.Do(func() error { return os.Mkdir(dir, 0o700) })
}

// unguessableName returns an unguessable variant of name. It is short, because socket paths are
// limited in length.
func (a area) unguessableName(name string) string {
	if a.user == nil {
		return name
	}
	return name + "-" + randomName()
}

// shareValue replaces the files that a value refers to with links that the process can read, if it
// runs as another user.
func (e *executor) shareValue(v Value) (Value, error) {
	if e.pool.area.user == nil {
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
		if f, ok := ParseFragment(raw); ok {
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
	link := filepath.Join(e.pool.area.dir, "lent-"+randomName())
	// The file's directory remains inaccessible, so only the new name leads to it.
	err := os.Chmod(path, 0o444)
	if err == nil {
		err = os.Link(path, link)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // another file system, or one without links
		err = copyTo(path, link)
	}
	if err != nil {
		return "", fmt.Errorf("cannot pass a value to a process running as user %s: %w", e.pool.area.user.Name, err)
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

// randomName returns an unguessable name.
func randomName() string { return strings.ToLower(rand.Text()[:12]) }
