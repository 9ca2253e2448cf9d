//go:build unix

package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// This test is not parallel, because the umask applies to the whole process.
func TestPermissions(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o027))
	path := filepath.Join(t.TempDir(), "file")
	for _, test := range []struct {
		opts Options
		want fs.FileMode
	}{
		{Options{Perm: 0o666}, 0o640},
		{Options{Perm: 0o644, IgnoreUmask: true}, 0o644},
		{Options{}, 0o600},
	} {
		must(t, Write(path, nil, test.opts))
		info, err := os.Stat(path)
		must(t, err)
		if got := info.Mode().Perm(); got != test.want {
			t.Errorf("%+v: mode = %v, want %v", test.opts, got, test.want)
		}
	}
}
