//go:build !portable

package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// ownGroup returns the directory of this process's cgroup.
func ownGroup() (string, error) {
	path := groupPath("/proc/self", "")
	mount, root, err := groupMount()
	if err != nil || path == "" {
		return "", errors.New("cgroup v2 is not available")
	}
	rel, err := filepath.Rel(root, path)
	if err != nil || rel == ".." || strings.HasPrefix(rel, "../") {
		return "", fmt.Errorf("cgroup %s is outside the mounted hierarchy", path)
	}
	return filepath.Join(mount, rel), nil
}

// groupMount returns the mount point of cgroup v2, and the cgroup at its root.
func groupMount() (mount, root string, err error) {
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(b)) {
		before, after, _ := strings.Cut(line, " - ")
		fields := strings.Fields(before)
		if len(fields) > 4 && strings.HasPrefix(after, "cgroup2 ") {
			return fields[4], fields[3], nil
		}
	}
	return "", "", fs.ErrNotExist
}
