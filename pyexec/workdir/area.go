package workdir

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// Area is the directory where a pool's processes keep their files. If they run as another user,
// that user owns what they create there. They can enter the directory but not list it, and names
// are unguessable, so they can reach only files whose paths they were given. The node's own
// directories remain inaccessible.
type Area struct {
	User *confine.User
	Dir  string
}

// AreaName is the name of the area in the scratch directory, if the processes run as another user.
const AreaName = "run"

// OpenArea creates the area in the scratch directory.
func OpenArea(u *confine.User, scratch string) (Area, error) {
	if u == nil {
		return Area{Dir: scratch}, nil
	}
	a := Area{User: u, Dir: filepath.Join(scratch, AreaName)}
	err := os.MkdirAll(a.Dir, 0o700)
	if err == nil {
		err = os.Chmod(scratch, 0o711)
	}
	if err == nil {
		err = a.AllowCreate(a.Dir)
	}
	if err != nil {
		return a, fmt.Errorf("cannot prepare the scratch directory for user %s: %w", u.Name, err)
	}
	return a, u.CheckAccess(a.Dir)
}

// AllowCreate lets the user create files in a directory owned by this program.
func (a Area) AllowCreate(dir string) error {
	if a.User == nil {
		return nil
	}
	return os.Chmod(dir, os.ModeSticky|0o733)
}

// Mkdir creates a directory owned by the processes' user.
func (a Area) Mkdir(dir string) error {
	if a.User == nil {
		return os.MkdirAll(dir, 0o700)
	}
	parent := filepath.Dir(dir)
	err := os.MkdirAll(parent, 0o700)
	if err == nil {
		err = a.AllowCreate(parent)
	}
	if err != nil {
		return err
	}
	return a.User.Do(func() error { return os.Mkdir(dir, 0o700) })
}

// UnguessableName returns an unguessable variant of name. It is short, because socket paths are
// limited in length.
func (a Area) UnguessableName(name string) string {
	if a.User == nil {
		return name
	}
	return name + "-" + RandomName()
}

// RandomName returns an unguessable name.
func RandomName() string { return strings.ToLower(rand.Text()[:12]) }
