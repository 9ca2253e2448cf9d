package modules

import (
	"context"
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// Installer returns a user that installs packages within the reserves of a running pool.
func Installer(pool *pyexec.Pool) environment.User { return installer{pool.User(), pool} }

type installer struct {
	*confine.User
	pool *pyexec.Pool
}

func (i installer) Run(ctx context.Context, dir string, env []string, argv ...string) ([]byte, error) {
	out, err := i.pool.RunCommand(ctx, dir, env, argv...)
	if errors.Is(err, pyexec.ErrKilled) {
		err = fmt.Errorf("%w: %w", environment.ErrInterrupted, err)
	}
	return out, err
}
