package machines

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
)

const JoinTokenHelp = `Prints the command that adds a machine to the mesh. Run it on that machine, with any other flags
that the node needs, such as --repo and --path.

The token in the command lets the machine obtain the mesh secret, so treat it like a password.
Repeated requests from the same machine count as one use.`

// JoinTokenOptions implements 'coflux join-token', which creates a join token.
type JoinTokenOptions struct {
	uses int
	ttl  time.Duration
}

func (o *JoinTokenOptions) AddFlags(f *pflag.FlagSet) {
	f.IntVar(&o.uses, "uses", 10, "let up to `N` machines join")
	o.ttl = time.Hour
	f.Var((*human.DurationFlag)(&o.ttl), "ttl", "the token is valid for this `DURATION`")
}

func (o *JoinTokenOptions) Run(ctx context.Context, a *cli.App, _ []string) error {
	if o.ttl < time.Second {
		return errors.New("--ttl is too short: use at least one second, for example 1h")
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	doc, err := c.CreateJoinToken(ctx, o.uses, o.ttl)
	if err != nil {
		return fmt.Errorf("failed to create a join token: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	fmt.Fprintf(a.Stdout, "COFLUX_JOIN_TOKEN=%s coflux-node --join %s\n", doc.Value.Token, doc.Value.Join)
	fmt.Fprintf(a.Stderr, "Valid until %s, for up to %d machines. If they should run tasks, add --repo, and --path if the modules are not in the current directory.\n",
		time.Unix(doc.Value.ExpiresAt, 0).Format("2006-01-02 15:04"), doc.Value.Uses)
	return nil
}
