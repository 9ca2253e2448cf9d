package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
)

const adminTokenHelp = `%s [--data-dir DIRECTORY]

Creates a token with full access, for a new mesh or if all admin tokens are lost. Run it on a
machine with a node of the mesh, as a user who can read the node's data directory. It does not
contact any node. The token expires automatically; use it to create a permanent one:

  coflux login https://HOST:7777
  coflux tokens create --role admin

`

type adminTokenOptions struct {
	dir        string
	ttl        time.Duration
	json, help bool
	flags      *pflag.FlagSet
}

func newAdminTokenOptions(env func(string) (string, bool)) *adminTokenOptions {
	o := &adminTokenOptions{flags: pflag.NewFlagSet("admin-token", pflag.ContinueOnError)}
	f := o.flags
	f.SortFlags = false
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	dir, ok := env("COFLUX_NODE_DATA_DIR")
	if !ok {
		dir = config.Default().DataDir
	}
	f.StringVar(&o.dir, "data-dir", dir, "the data `DIRECTORY` of a node")
	human.DurationVar(f, &o.ttl, "ttl", time.Hour, "expire the token after this `DURATION`")
	f.BoolVar(&o.json, "json", false, "print the output as JSON")
	f.BoolVarP(&o.help, "help", "h", false, "print this help")
	return o
}

func adminTokenMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	o := newAdminTokenOptions(env)
	err := o.flags.Parse(args)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; see --help for usage", err)
	case o.help:
		flaghelp.Print(stdout, fmt.Sprintf(adminTokenHelp, program), o.flags)
		return 0
	case o.flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q; see --help for usage", o.flags.Arg(0))
	case o.ttl < time.Second || o.ttl > 30*24*time.Hour:
		err = errors.New("--ttl is out of range: use 1s to 720h")
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	token, err := keys.AdminToken(o.dir, time.Now().Add(o.ttl))
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	if o.json {
		_ = json.NewEncoder(stdout).Encode(map[string]string{"token": token}) // Main reports write errors
		return 0
	}
	fmt.Fprintln(stdout, token)
	fmt.Fprintf(stderr, "The token grants full access for %s. Log in with it: coflux login https://HOST:7777\n", o.ttl)
	return 0
}
