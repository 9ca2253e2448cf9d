package environment

import (
	"context"
	"os"
	"os/exec"
)

// CurrentUser installs packages as the user who runs this program.
type CurrentUser struct{}

// Run implements User.
func (CurrentUser) Run(ctx context.Context, dir string, env []string, argv ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	return cmd.CombinedOutput()
}

// MakeDir implements User.
func (CurrentUser) MakeDir(dir string) error { return os.Mkdir(dir, 0o755) }

// Do implements User.
func (CurrentUser) Do(f func() error) error { return f() }

// Remove implements User.
func (CurrentUser) Remove(dir string) error { return os.RemoveAll(dir) }
