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
	options := []string{"--quiet", "--color", "never"}
	if len(args) > 0 && args[0] == "build" { // --quiet would hide why a build has failed
		options[0] = "--no-progress"
	}
	cmd := exec.CommandContext(ctx, "uv", append(options, args...)...)
	cmd.WaitDelay = time.Second
	cmd.Cancel = func() error { return killTree(cmd.Process.Pid) }
	return cmd
}
