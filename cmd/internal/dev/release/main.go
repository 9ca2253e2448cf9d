// Command release builds the release artifacts: Python wheels, archives, Debian and Red Hat
// packages, an install script and checksums. pip and uv call it through python/backend.py.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
)

const usage = `Usage: go run ./cmd/internal/dev/release [flags]

Builds and packages coflux for this machine. With --notes, nothing is built.

`

var kinds = []string{"wheel", "archive", "deb", "rpm"}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// options specifies what to build.
type options struct {
	out       string
	platforms []platform
	kinds     []string
	notes     string
}

func parse(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := pflag.NewFlagSet("release", pflag.ContinueOnError)
	flags.Usage = func() { fmt.Fprint(stderr, usage, flags.FlagUsages()) }
	flags.StringVar(&o.out, "out", "dist", "write the artifacts to this `DIRECTORY`")
	all := flags.Bool("all", false, "build for "+strings.Join(platformNames(), ", "))
	names := flags.StringSlice("platform", []string{runtime.GOOS + "/" + runtime.GOARCH}, "build for this `OS/ARCH` (repeatable or comma-separated)")
	flags.StringSliceVar(&o.kinds, "only", kinds, "build only this `KIND` (repeatable or comma-separated)")
	flags.StringVar(&o.notes, "notes", "", "print the release notes of this `TAG`; fails unless the version and the changelog match the tag")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: see --help for the flags", flags.Arg(0))
	case *all && flags.Changed("platform"):
		return o, errors.New("--all and --platform are mutually exclusive: use only one")
	case flags.Changed("notes") && o.notes == "":
		return o, errors.New("--notes needs a tag, such as v" + version.Release)
	case *all:
		*names = platformNames()
	}
	for _, kind := range o.kinds {
		if !slices.Contains(kinds, kind) {
			return o, fmt.Errorf("unknown kind %q: use wheel, archive, deb or rpm", kind)
		}
	}
	for _, name := range *names {
		i := slices.Index(platformNames(), name)
		if i < 0 {
			return o, fmt.Errorf("unsupported platform %q: supported platforms are %s", name, strings.Join(platformNames(), ", "))
		}
		if slices.ContainsFunc(o.kinds, platforms[i].supports) {
			o.platforms = append(o.platforms, platforms[i])
		}
	}
	if len(o.platforms) == 0 {
		return o, errors.New("nothing to build: check --only and --platform (deb and rpm are Linux-only)")
	}
	return o, nil
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if errors.Is(err, pflag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(systemDir); err != nil {
		return errors.New("run this command from the repository root")
	}
	if o.notes != "" {
		return printNotes(stdout, o.notes)
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return fmt.Errorf("cannot create the --out directory: %w", err)
	}
	scratch, err := os.MkdirTemp("", "coflux-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	r := release{options: o, scratch: scratch, stdout: stdout, stderr: stderr}
	for _, p := range o.platforms {
		if err = r.make(ctx, p); err != nil {
			err = fmt.Errorf("%s: %w", p, err)
			break
		}
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("interrupted: %s contains only the completed files", o.out)
	}
	return errors.Join(err, writeChecksums(o.out))
}

// release is one run of the command.
type release struct {
	options
	scratch        string // holds unfinished files, including Go's temporary files
	stdout, stderr io.Writer
}

// make builds all requested kinds of artifacts for p.
func (r release) make(ctx context.Context, p platform) error {
	fmt.Fprintf(r.stderr, "Compiling coflux for %s. The first build takes a few minutes.\n", p)
	buildDir := filepath.Join(r.scratch, p.goos+"-"+p.goarch)
	program := filepath.Join(buildDir, p.executable("coflux"))
	err := r.build(ctx, p, programPackage, program)
	if err != nil {
		return err
	}
	for _, kind := range r.kinds {
		if !p.supports(kind) || ctx.Err() != nil {
			continue
		}
		fmt.Fprintf(r.stderr, "Packaging the %s.\n", kind)
		var file string
		switch kind {
		case "wheel":
			file, err = r.wheelWithLauncher(ctx, p, program)
		case "archive":
			if file, err = archive(p, program, r.scratch); err == nil {
				err = os.WriteFile(filepath.Join(r.out, "install.sh"), installScript, 0o755)
			}
		default:
			file, err = r.systemPackage(ctx, p, kind, buildDir)
		}
		if err == nil {
			err = r.copyToOutput(file)
		}
		if err != nil {
			return fmt.Errorf("build the %s: %w", kind, err)
		}
	}
	return nil
}

// copyToOutput copies a finished file to the output directory and prints its name.
func (r release) copyToOutput(file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	target := filepath.Join(r.out, filepath.Base(file))
	if err := os.WriteFile(target, data, 0o644); err != nil {
		_ = os.Remove(target) // a partial file must not get a checksum
		return err
	}
	fmt.Fprintf(r.stdout, "%s  %.1f MB\n", target, float64(len(data))/1e6)
	return nil
}

// writeChecksums writes SHA256SUMS for the files in dir, in the format of sha256sum.
func writeChecksums(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var list strings.Builder
	for _, e := range entries {
		if e.Name() == "SHA256SUMS" || !e.Type().IsRegular() {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&list, "%x  %s\n", sha256.Sum256(data), e.Name())
	}
	if list.Len() == 0 {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, "SHA256SUMS"), []byte(list.String()), 0o644)
}
