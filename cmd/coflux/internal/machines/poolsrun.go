package machines

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/pool"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const PoolsRunHelp = `
Runs the launcher of a pool. It starts a job with one worker whenever the mesh has work that only a
further worker can take, and each worker exits when it is idle. Run it where the engine's CLI works,
with a token that has the worker role.

  driver = "slurm"          # or kubernetes, podman, docker, process, or the path of a program
  template = "gpu.sbatch"
  resources = {cpu = 8, memory = "64G", gpu = 1}
  time-limit = "4h"
  max-workers = 10

The launcher keeps no state. If it stops, the workers continue, and the next launcher takes over their
jobs. A second launcher for the same pool waits as a standby. Restart it after you change the file.
`

const PoolsCheckHelp = `
Submits one job of a pool, waits until its worker has connected and imported the deployments, and
stops it. The worker takes no work. The check can run beside the pool's launcher, and does not count
against its limits. The exit status is 1 if a stage fails.
`

const PoolsWorkerHelp = `
Runs a worker with the settings and the token in COFLUX_LAUNCH, which the launcher passes to each job.
You need this command only in your own driver, or to wrap the worker in a template.
`

// openPool reads a pool file, and connects to its workspace.
func openPool(ctx context.Context, a *cli.App, path string, log hclog.Logger) (f *pool.File, cfg pool.Config, err error) {
	if f, err = pool.Load(path, CheckWorkerArgs); err != nil {
		return nil, cfg, err
	}
	cfg = pool.Config{Host: f.Host, Secure: a.Opts.Secure, Log: log}
	if cfg.Client, cfg.WorkspaceID, err = a.Workspace(ctx); err != nil {
		return nil, cfg, err
	}
	cfg.Client.OnRetry, cfg.Client.OnSilence = nil, nil // the launcher reports outages
	urls, _, err := a.NodeURLs(a.Opts.Host)
	if f.Host != "" {
		if urls, err = cli.BaseURLs(f.Host, cfg.Secure); err != nil {
			return nil, cfg, fmt.Errorf("%s: host is invalid: %w", path, err)
		}
	} else {
		cfg.Host = strings.Join(urls, ",")
	}
	isLocal := func(base string) bool { u, _ := url.Parse(base); return u != nil && client.IsLoopback(u.Hostname()) }
	if f.Host == "" && !f.SharesNetwork() && slices.ContainsFunc(urls, isLocal) {
		a.Logf("warning: the workers will connect to %s, which on another machine or in a container is not this mesh: set host in %s", cfg.Host, path)
	}
	return f, cfg, err
}

// CheckWorkerArgs returns an error unless args are flags of 'coflux worker'.
func CheckWorkerArgs(args []string) error {
	flags := cli.NewFlagSet("worker")
	new(WorkerOptions).AddFlags(flags)
	if err := flags.Parse(args); err != nil || flags.NArg() == 0 {
		return err
	}
	return fmt.Errorf("%q is not a flag, and a pool runs only deployed code", flags.Arg(0))
}

type PoolsRunOptions struct{ logJSON bool }

func (o *PoolsRunOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.logJSON, "log-json", false, "log JSON lines")
}

func (o *PoolsRunOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	f, cfg, err := openPool(ctx, a, args[0], hclog.New(&hclog.LoggerOptions{Name: "coflux", Output: a.Stderr, JSONFormat: o.logJSON}))
	if err != nil {
		return err
	}
	launcher, err := pool.NewLauncher(f, cfg)
	if err != nil {
		return err
	}
	return launcher.Run(ctx)
}

type PoolsCheckOptions struct{ timeout human.DurationFlag }

func (o *PoolsCheckOptions) AddFlags(f *pflag.FlagSet) {
	o.timeout = human.DurationFlag(10 * time.Minute)
	f.Var(&o.timeout, "timeout", "cancel the job and fail after this `DURATION`")
}

func (o *PoolsCheckOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.timeout <= 0 {
		return errors.New("--timeout must be positive")
	}
	f, cfg, err := openPool(ctx, a, args[0], hclog.NewNullLogger())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(o.timeout), fmt.Errorf("--timeout %s has passed", &o.timeout))
	defer cancel()
	signals := make(chan os.Signal, 1) // a second one must not kill the check before it has stopped its job
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	stages := []pool.Stage{}
	ok, err := pool.Check(ctx, f, cfg, func(s pool.Stage) {
		if !a.JSON() {
			fmt.Fprintf(a.Stdout, "%-9s%-8s%s\n", s.Status, s.Name, cli.Printable(s.Text))
			printIndented(a, s.Output)
		} else if s.Status != "waiting" {
			stages = append(stages, s)
		}
	})
	if err == nil && a.JSON() {
		err = a.PrintJSONValue(map[string]any{"ok": ok, "stages": stages})
	}
	if err == nil && !ok {
		return cli.ErrQuiet
	}
	return err
}
