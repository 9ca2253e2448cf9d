package confine

import (
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// User is the Unix user that runs Python, if that is not the user of this program. A nil *User
// means the user of this program.
type User struct {
	Name   string `json:"name"`
	Home   string `json:"home"`
	UID    int    `json:"uid"`
	GID    int    `json:"gid"`
	Groups []int  `json:"groups"`
}

// requiredCapabilities are the capabilities that this program needs to start and kill processes as
// another user.
var requiredCapabilities = []struct {
	name string
	bit  int
}{{"CAP_SETUID", unix.CAP_SETUID}, {"CAP_SETGID", unix.CAP_SETGID}, {"CAP_KILL", unix.CAP_KILL}}

// FindUser looks up a user. It returns an error if Python cannot run as that user.
func FindUser(name string) (*User, error) {
	found, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("there is no user %q on this machine: make one with 'useradd --system --create-home %s'", name, name)
	}
	u := &User{Name: found.Username, Home: found.HomeDir}
	groups, err := found.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("the groups of the user %s cannot be read: %w", name, err)
	}
	ids := make([]int, 0, len(groups))
	for _, text := range append([]string{found.Uid, found.Gid}, groups...) {
		id, err := strconv.Atoi(text)
		if err != nil {
			return nil, fmt.Errorf("the user %s has the id %q, which is no number", name, text)
		}
		ids = append(ids, id)
	}
	u.UID, u.GID, u.Groups = ids[0], ids[1], ids[2:]
	if u.UID == 0 || u.UID == os.Geteuid() {
		return nil, fmt.Errorf("the user %s can read all files of this program: name one that has nothing else to do", name)
	}
	var header = unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var has [2]unix.CapUserData
	if err := unix.Capget(&header, &has[0]); err != nil {
		return nil, fmt.Errorf("the capabilities of this program cannot be read: %w", err)
	}
	for _, c := range requiredCapabilities {
		if has[0].Effective&(1<<c.bit) == 0 {
			return nil, fmt.Errorf("this program may not run anything as another user, because it lacks %s: start it as root, or as the service of its package", c.name)
		}
	}
	return u, nil
}

// Environment returns the variables that replace those of this program's user.
func (u *User) Environment() []string {
	if u == nil {
		return nil
	}
	return []string{"HOME=" + u.Home, "USER=" + u.Name, "LOGNAME=" + u.Name}
}

// secrets are the variables that only this program may see.
var secrets = []string{"COFLUX_MESH_SECRET", "COFLUX_JOIN_TOKEN", "COFLUX_TOKEN", "CREDENTIALS_DIRECTORY"}

// Environ returns this program's environment without its secrets.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return slices.Contains(secrets, name)
	})
}
