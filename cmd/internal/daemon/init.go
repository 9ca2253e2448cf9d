package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
)

const initHelp = `%[1]s --out DIRECTORY [--data-dir DIRECTORY]
%[1]s --data-dir DIRECTORY --secret-file FILE

Writes what the machines of a mesh need ahead of time, for automated installations and networks without people:

  mesh-secret   for each node: --secret-file. Whoever has it can do everything, so keep it as a password of root
  admin-token   for the first person: coflux login, or the variable COFLUX_TOKEN. It may do everything; make others with 'coflux tokens create'
  ca.pem        for clients that check certificates by themselves, such as curl --cacert and browsers

One node creates the mesh with --new-mesh, and the others join it with --join:

  coflux-node --secret-file mesh-secret --bind 10.0.0.1 --new-mesh
  coflux-node --secret-file mesh-secret --join 10.0.0.1:7946

The second form gives a stopped node another secret. The nodes of a mesh find each other again when all of them have got it.

`

type initOptions struct {
	out, dir   string
	secret     string
	json, help bool
	flags      *pflag.FlagSet
}

func newInitOptions() *initOptions {
	o := &initOptions{flags: pflag.NewFlagSet("init", pflag.ContinueOnError)}
	f := o.flags
	f.SortFlags = false
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	f.StringVar(&o.out, "out", "", "write the files into this `DIRECTORY`, which must not have them yet")
	f.StringVar(&o.dir, "data-dir", "", "write those of the mesh that the node with this `DIRECTORY` belongs to, instead of a new one's")
	f.StringVar(&o.secret, "secret-file", "", "write nothing, and give the stopped node with --data-dir the secret of a mesh in this `FILE`")
	f.BoolVar(&o.json, "json", false, "print one JSON document")
	f.BoolVarP(&o.help, "help", "h", false, "print this text")
	return o
}

func initMain(program string, args []string, _ func(string) (string, bool), stdout, stderr io.Writer) int {
	o := newInitOptions()
	err := o.flags.Parse(args)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; --help explains the flags", err)
	case o.help:
		flaghelp.Print(stdout, fmt.Sprintf(initHelp, program), o.flags)
		return 0
	case o.flags.NArg() > 0:
		err = fmt.Errorf("the argument %q is not expected; --help explains the command", o.flags.Arg(0))
	case o.secret != "" && (o.out != "" || o.dir == ""):
		err = errors.New("--secret-file needs --data-dir, the directory of the node that gets the secret, and no --out")
	case o.out == "" && o.secret == "":
		err = errors.New("--out is missing: name the directory for the files")
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	if o.secret != "" {
		return adopt(o, stdout, stderr)
	}
	files, err := keys.WriteKeys(o.out, o.dir)
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	if o.json {
		_ = json.NewEncoder(stdout).Encode(map[string][]string{"files": files}) // fails only if the reader is gone
		return 0
	}
	fmt.Fprintf(stdout, "Wrote %s.\nGive each node the first one: coflux-node --secret-file %s ...\n", strings.Join(files, ", "), filepath.Base(files[0]))
	return 0
}

func adopt(o *initOptions, stdout, stderr io.Writer) int {
	if err := keys.Adopt(o.dir, o.secret); err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	if o.json {
		_ = json.NewEncoder(stdout).Encode(map[string][]string{"files": {filepath.Join(o.dir, keys.SecretFile)}}) // fails only if the reader is gone
		return 0
	}
	fmt.Fprintf(stdout, "The node in %s has the secret in %s. Do the same on all machines of its mesh, then start them.\n", o.dir, o.secret)
	return 0
}

// printInvitation prints the next steps for the user who created a mesh.
func printInvitation(out io.Writer, cfg node.Config, i node.Invitation) {
	modules := ""
	for _, r := range cfg.Repos {
		modules += " --repo " + r
	}
	here, _ := filepath.Abs(".")
	for _, p := range cfg.Path {
		if dir, err := filepath.Abs(p); err == nil && dir != here {
			modules += " --path " + p
		}
	}
	admin := ""
	if i.AdminToken != "" {
		admin = "    admin token: " + i.AdminToken
	}
	fmt.Fprintf(out, `Created a new mesh. The nodes encrypt what they tell each other.
  Add a machine:  COFLUX_JOIN_TOKEN=%s coflux-node --join %s%s
                  (for %s and up to %d machines; 'coflux join-token' makes more)
  Open the page:  %s%s
`, i.JoinToken, i.JoinAddress, modules, strings.TrimSuffix(i.For.String(), "0m0s"), i.Uses, i.URL, admin)
}
