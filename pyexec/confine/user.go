package confine

import (
	"os"
	"slices"
	"strings"
)

// User is the Unix user that runs Python, if that is not the user of this program. A nil *User
// means the user of this program.
type User struct {
	Name   string `json:"name"`
	Home   string `json:"home"`
	UID    int    `json:"uid"`
	GID    int    `json:"gid"`
	Groups []int  `json:"groups"`
	// SafeEnv limits the environment of its commands to SafeEnviron. Its other processes could read theirs.
	SafeEnv bool `json:"-"`
}

// Environment returns the environment variables that override those of this program's user.
func (u *User) Environment() []string {
	if u == nil {
		return nil
	}
	return []string{"HOME=" + u.Home, "USER=" + u.Name, "LOGNAME=" + u.Name}
}

// secretEnvVars are the environment variables that only this program may see.
var secretEnvVars = []string{"COFLUX_MESH_SECRET", "COFLUX_JOIN_TOKEN", "COFLUX_TOKEN", "COFLUX_LAUNCH", "CREDENTIALS_DIRECTORY"}

// Environ returns this program's environment without its secrets.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return slices.Contains(secretEnvVars, name)
	})
}
