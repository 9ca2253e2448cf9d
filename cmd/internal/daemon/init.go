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
	"github.com/coflux-mesh/coflux/node/mesh/keys"
)

const initHelp = `%[1]s --out DIRECTORY [--data-dir DIRECTORY]
%[1]s --data-dir DIRECTORY --secret-file FILE
%[1]s --env

Writes the files that the machines of a mesh need in advance, for automated and unattended
installations:

  mesh-secret   for each node: --secret-file. It grants full access, so protect it like a root
                password
  admin-token   for the first user: coflux login, or COFLUX_TOKEN. It grants full access; create
                other tokens with 'coflux tokens create'
  ca.pem        for clients that verify certificates themselves, such as curl --cacert and browsers

One node creates the mesh with --new-mesh, and the others join it with --join:

  coflux-node --secret-file mesh-secret --bind 10.0.0.1 --new-mesh
  coflux-node --secret-file mesh-secret --join 10.0.0.1:7946

The second form replaces the secret of a stopped node. The nodes of a mesh reconnect once all of
them have the new secret.

The third form prints the secret and the admin token as COFLUX_MESH_SECRET and COFLUX_TOKEN, for the
.env file of Compose or Kustomize. If COFLUX_MESH_SECRET is set, it keeps that secret.

`

type initOptions struct {
	out, dir        string
	secret          string
	env, json, help bool
	flags           *pflag.FlagSet
}

func newInitOptions() *initOptions {
	o := &initOptions{flags: pflag.NewFlagSet("init", pflag.ContinueOnError)}
	f := o.flags
	f.SortFlags = false
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	f.StringVar(&o.out, "out", "", "write the files to this `DIRECTORY`, which must not already contain them")
	f.StringVar(&o.dir, "data-dir", "", "write the files for the existing mesh of the node with this data `DIRECTORY`, instead of for a new mesh")
	f.StringVar(&o.secret, "secret-file", "", "instead of writing files, install the mesh secret from this `FILE` in the stopped node specified by --data-dir")
	f.BoolVar(&o.env, "env", false, "instead of writing files, print environment variables")
	f.BoolVar(&o.json, "json", false, "print the output as JSON")
	f.BoolVarP(&o.help, "help", "h", false, "print this help")
	return o
}

func initMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	o := newInitOptions()
	err := o.flags.Parse(args)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; see --help for usage", err)
	case o.help:
		flaghelp.Print(stdout, fmt.Sprintf(initHelp, program), o.flags)
		return 0
	case o.flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q; see --help for usage", o.flags.Arg(0))
	case o.env && o.flags.NFlag() > 1:
		err = errors.New("--env cannot be combined with other flags")
	case o.env:
		return printEnv(env, stdout, stderr)
	case o.secret != "" && (o.out != "" || o.dir == ""):
		err = errors.New("--secret-file requires --data-dir, the directory of the node that gets the secret, and cannot be used with --out")
	case o.out == "" && o.secret == "":
		err = errors.New("--out is missing: specify the directory for the files")
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	if o.secret != "" {
		return installSecret(o, stdout, stderr)
	}
	files, err := keys.WriteKeys(o.out, o.dir)
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	if o.json {
		_ = json.NewEncoder(stdout).Encode(map[string][]string{"files": files}) // Main reports write errors
		return 0
	}
	fmt.Fprintf(stdout, "Wrote %s.\nPass the first file to each node: coflux-node --secret-file %s ...\n", strings.Join(files, ", "), filepath.Base(files[0]))
	return 0
}

func printEnv(env func(string) (string, bool), stdout, stderr io.Writer) int {
	given, _ := env(keys.SecretEnvVar)
	secret, token, err := keys.SecretAndToken(given)
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	fmt.Fprintf(stdout, "%s=%s\nCOFLUX_TOKEN=%s\n", keys.SecretEnvVar, secret, token)
	return 0
}

func installSecret(o *initOptions, stdout, stderr io.Writer) int {
	if err := keys.InstallSecret(o.dir, o.secret); err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	if o.json {
		_ = json.NewEncoder(stdout).Encode(map[string][]string{"files": {filepath.Join(o.dir, keys.SecretFile)}}) // Main reports write errors
		return 0
	}
	fmt.Fprintf(stdout, "The node in %s now has the secret from %s. Do the same on all machines of its mesh, then start them.\n", o.dir, o.secret)
	return 0
}
