// Package uv runs uv on the client's machine.
package uv

import (
	"context"
	"os/exec"
	"time"
)

// Command returns a command that runs uv without progress and color. When ctx is done, the builds that
// uv has started are killed with it. They stay in this process group, so that SSH can ask for a
// passphrase on the terminal.
func Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "uv", append([]string{"--quiet", "--color", "never"}, args...)...)
	cmd.WaitDelay = time.Second
	cmd.Cancel = func() error { return killTree(cmd.Process.Pid) }
	return cmd
}
