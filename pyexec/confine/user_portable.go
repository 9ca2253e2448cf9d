//go:build !linux || portable

package confine

import (
	"context"
	"errors"
	"os/exec"
)

var errOtherUser = errors.New("only a node on Linux can run Python as another user: remove the option")

// FindUser returns an error, because the portable backend cannot switch users.
func FindUser(string) (*User, error) { return nil, errOtherUser }

// Command returns a command that runs without this program's secrets. u must be nil.
func (u *User) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = Environ()
	if u != nil {
		cmd.Err = errOtherUser
	}
	return cmd
}

// AsOwner calls f. All files of executions belong to this program's user.
func AsOwner(_ string, f func() error) error { return f() }

func withFileIDs(_, _ int, _ []int, _ func() error) error { return errOtherUser }
