//go:build !portable

package machines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/worker"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const WorkerHelp = `
Runs tasks and workflows for a mesh: those of Python modules on this machine, or with --deployed,
the deployments and notebook code of the workspace. A worker needs only a node's HTTP port, so it
also works from behind NAT and through a proxy. It keeps no state and does not vote, so you can run
as many workers as you like, and add or remove them freely. Like a node, a worker registers the
workflows of its modules before it accepts work.

  coflux --host m1,m2,m3 worker --deployed --idle-timeout 5m
  coflux --host 10.0.0.2 worker --watch --concurrency 8 shop.flows shop.reports
  coflux agent.run --reload example1.repo

The worker keeps running when its node restarts or the leader changes, and fails over to the other
nodes in --host. After SIGTERM or Ctrl-C, it stops accepting work, waits for running work to finish
(--drain-timeout), and exits with status 0. A second signal stops it immediately.

Security: a worker and the nodes of its mesh trust each other, because they unpickle each other's
values. If the mesh requires tokens, a worker needs one with the worker role, which is equivalent to
a shell on every node.

The modules can also be specified in the configuration file, or in COFLUX_WORKER_MODULES:

  [worker]
  modules = ["shop.flows"]
  concurrency = 8
`

// WorkerOptions implements "worker", which runs an agent-only process.
type WorkerOptions struct {
	workflows.ModuleOptions
	AgentRun                 bool // run as agent.run: --reload replaces --watch; always registers
	dev, watch               bool
	register                 bool
	concurrency              int
	adapter                  []string
	provides                 []string
	accepts                  []string
	resources                []string
	name                     string
	executor                 string
	cacheDir                 string
	runAs                    string
	drain, grace             time.Duration
	linger                   time.Duration
	limits                   []string
	memoryReserve            string
	noTaskReserves           bool
	logLevel                 string
	logJSON                  bool
	deployed, fit            bool
	idle, connect, timeLimit time.Duration
	checkpointGrace, lease   human.DurationFlag
	flags                    *pflag.FlagSet
	launch                   *launchSettings // nil unless a pool has started it
}

func (o *WorkerOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	if o.AgentRun {
		f.BoolVar(&o.watch, "reload", false, "reload modules when their files change; new executions use the new code")
	} else {
		f.BoolVar(&o.watch, "watch", false, "reload modules when their files change; new executions use the new code")
		f.BoolVar(&o.register, "register", true, "register the workflows, so that they can be submitted; with --register=false, use 'coflux manifests register' instead")
		f.BoolVar(&o.dev, "dev", false, "equivalent to --watch --register")
	}
	f.BoolVar(&o.deployed, "deployed", false, "run the workspace's deployments and notebook code, with packages from the mesh; implies --fit-allocation and --drain-timeout 20s")
	human.DurationVar(f, &o.idle, "idle-timeout", 0, "exit with status 0 after this `DURATION` without work")
	human.DurationVar(f, &o.timeLimit, "time-limit", 0, "exit with status 0 within this `DURATION`: take no step whose timeout does not fit, and kill the remaining work a minute before the end, or after three quarters of a short limit")
	human.DurationVar(f, &o.connect, "connect-timeout", 0, "retry at startup, and exit with status 3 after this `DURATION` without contact with the mesh; by default, the first connection must succeed, and later ones are retried indefinitely")
	f.Var(&o.checkpointGrace, "checkpoint-grace", "send SIGTERM to tasks that handle it when the worker stops, and this `DURATION` before they are killed at --time-limit or the end of the Slurm job, so that they can save; outside Slurm, raises the default of --drain-timeout to match")
	f.Var(&o.lease, "lease", "give tasks without lease= a lease of at least this `DURATION`: they keep running for seven tenths of it while no node responds, and restart only after it if this machine is lost")
	f.StringVar(&o.cacheDir, "cache-dir", "", "keep deployed code and its packages in this `DIR`, so that later workers need not download and install them; the workers of one user may share it, also over a network file system")
	f.BoolVar(&o.fit, "fit-allocation", false, "derive the defaults of --concurrency and --resource from the container's CPU quota or the Slurm allocation, instead of the machine")
	f.IntVar(&o.concurrency, "concurrency", 0, "run at most `N` executions concurrently; defaults to the number of CPUs + 4, at most 32")
	f.StringSliceVar(&o.provides, "provides", nil, "offer this tag, `NAME:VALUE` (NAME alone is NAME:true; repeatable or comma-separated), to tasks and workflows that require it")
	f.StringSliceVar(&o.accepts, "accepts", nil, "offer this tag, `NAME:VALUE`, and run only work that requires it; multiple values for a name are alternatives")
	f.StringSliceVar(&o.resources, "resource", nil, "offer this amount of a resource to tasks that need it, `NAME=AMOUNT`: memory=64G, gpu=2, licence=1 (repeatable or comma-separated); defaults to all of the machine's memory, CPUs (cpu) and NVIDIA GPUs (gpu)")
	o.ModuleOptions.AddFlags(f)
	f.StringSliceVar(&o.adapter, "adapter", nil, "run this `COMMAND` (comma-separated arguments), which speaks the adapter protocol, instead of Python")
	f.StringVar(&o.executor, "executor", "", "the `METHOD` used to start an execution's process: fork, from a process that has imported its module, or spawn, a new interpreter; defaults to fork, or spawn with --adapter")
	f.StringVar(&o.runAs, "run-as", "", "run Python as this `USER`; the worker must be root, or have the capabilities CAP_SETUID, CAP_SETGID and CAP_KILL")
	f.StringVar(&o.name, "name", "", "display `NAME` of this worker; defaults to the hostname and the process ID")
	f.StringSliceVar(&o.limits, "limit", nil, "set a resource limit for each process of an execution, `NAME=VALUE`: memory=2G, cpu=60 (seconds of CPU time), files=1024 (repeatable or comma-separated)")
	f.StringVar(&o.memoryReserve, "memory-reserve", "", "kill the largest execution when less than this `SIZE` of memory is available, such as 256M, before the kernel kills the whole container; defaults to 128M, or a tenth of a small machine's memory")
	f.BoolVar(&o.noTaskReserves, "no-task-reserves", false, "let tasks use up the memory, processes and CPU time that this worker otherwise keeps for itself; an explicit --memory-reserve still applies")
	human.DurationVar(f, &o.grace, "kill-grace", 5*time.Second, "interrupt an execution that is cancelled or timed out, send SIGTERM to programs that a function has left running, and kill them after this `DURATION`; 0s kills them immediately")
	human.DurationVar(f, &o.linger, "linger", 5*time.Minute, "let an execution's threads and exit handlers keep running for this `DURATION` after it has returned a value, at most until its timeout; the execution keeps its slot in the meantime")
	human.DurationVar(f, &o.drain, "drain-timeout", 2*time.Minute, "when the worker stops, wait up to this `DURATION` for running work; 0s waits indefinitely")
	f.StringVar(&o.logLevel, "log-level", "", "log `LEVEL` for stderr: debug, info, warn, error; defaults to info")
	f.BoolVar(&o.logJSON, "log-json", false, "log JSON lines")
}

func (o *WorkerOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if err := a.Opts.CheckOneWorkspace("worker"); err != nil {
		return err
	}
	cfg, err := o.config(a, args)
	if err != nil {
		return err
	}
	if os.Getpid() == 1 {
		return &cli.ExitError{Code: daemon.RunAsInit(a.Stderr)}
	}
	logger := hclog.New(&hclog.LoggerOptions{Name: "coflux", Level: hclog.LevelFromString(o.logLevel), Output: a.Stderr, JSONFormat: o.logJSON})
	if excess := cfg.Fit(confine.FindAllocation(), o.concurrency != 0); excess != "" {
		logger.Warn(excess)
	}
	// Report problems with the host, project or workspace before starting anything.
	if err := o.connectWorker(ctx, a, &cfg, logger); err != nil || cfg.Client == nil {
		return err
	}
	w, err := worker.New(cfg, logger)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// connectWorker sets the client, the hosts and the workspace of cfg. It sets nothing if the worker is
// stopped while it retries.
func (o *WorkerOptions) connectWorker(ctx context.Context, a *cli.App, cfg *worker.Config, logger hclog.Logger) error {
	findWorkspace := a.EnsureWorkspace
	if o.launch != nil {
		findWorkspace = func(ctx context.Context) (*client.Client, string, error) { return o.launch.findWorkspace(ctx, a) }
	}
	for warned, began := false, time.Now(); ; warned = true {
		c, workspace, err := findWorkspace(ctx)
		switch {
		case err == nil:
			cfg.Client, cfg.WorkspaceID, cfg.Workspace = c, workspace, a.Opts.Workspace // the name may come from the login
			cfg.Hosts, _, err = a.NodeURLs(a.Opts.Host)
			return err
		case cfg.ConnectTimeout > 0 && ctx.Err() != nil:
			return nil
		case cli.ExitStatus(err) != cli.StatusNoResponse || time.Since(began) >= min(cfg.ConnectTimeout, cmp.Or(cfg.TimeLimit, cfg.ConnectTimeout)):
			return err
		case !warned:
			logger.Warn("cannot reach the mesh yet; retrying", "connect-timeout", cfg.ConnectTimeout, "error", clierr.Message(err))
		}
		_ = wait.Sleep(ctx, time.Second) // the next attempt fails if ctx is done
	}
}

// deployedDrainTimeout is the default drain timeout with --deployed. Slurm and Kubernetes send SIGKILL
// 30 seconds after SIGTERM.
const deployedDrainTimeout = 20 * time.Second

// config builds the worker's configuration from flags, environment variables and the configuration
// file.
func (o *WorkerOptions) config(a *cli.App, args []string) (worker.Config, error) {
	cfg := worker.Config{Version: version.String(), DrainTimeout: o.drain, Settings: modules.Settings{Name: o.name, Workspace: a.Opts.Workspace, Path: o.Path, Python: o.Python, Executor: o.executor, RunAs: o.runAs,
		Reload: o.watch || o.dev, Register: o.register || o.dev || o.AgentRun,
		Limits: o.limits, MemoryReserve: o.memoryReserve, NoTaskReserves: o.noTaskReserves, KillGrace: o.grace, Linger: o.linger, Resources: o.resources, FitAllocation: o.fit},
		Deployed: o.deployed, IdleTimeout: o.idle, ConnectTimeout: o.connect, TimeLimit: o.timeLimit, StartedAt: time.Now()}
	cfg.CacheDir = o.cacheDir
	if l := o.launch; l != nil {
		cfg.Launch, cfg.StartedAt = &worker.Launch{Python: l.ticket.Python, Resources: l.ticket.Resources}, l.startedAt
	}
	if o.deployed && !o.flags.Changed("drain-timeout") {
		cfg.DrainTimeout = deployedDrainTimeout
	}
	cfg.CheckpointGrace, cfg.Lease = time.Duration(o.checkpointGrace), time.Duration(o.lease)
	// A job cannot raise Slurm's KillWait, and the tasks of a killed worker would wait for their leases.
	if !o.flags.Changed("drain-timeout") && a.Getenv("SLURM_JOB_ID") == "" {
		cfg.DrainTimeout = max(cfg.DrainTimeout, cfg.CheckpointGrace)
	}
	if o.deployed && !o.flags.Changed("fit-allocation") {
		cfg.FitAllocation = true
	}
	for _, s := range a.File.Blobs.Stores {
		if s.Type == "s3" {
			a.Logf("warning: blobs.stores in %s has no effect: values are sent to the node, which stores them in S3 if it was started with --blob-store", a.Opts.Config)
		}
	}
	var err error
	if o.deployed { // the configuration file of a project lists the modules that it has deployed
		cfg.Repos = args
	} else if cfg.Repos = cli.FirstNonEmpty(args, a.GetenvList("COFLUX_WORKER_MODULES"), a.File.Worker.Modules, a.File.Modules); len(cfg.Repos) == 0 {
		return cfg, clierr.WithHint(errors.New("no modules: specify the modules whose tasks and workflows this worker should run"),
			"for example: coflux worker example1.repo, or coflux worker --deployed")
	}
	cfg.Adapter = cli.FirstNonEmpty(o.adapter, a.GetenvList("COFLUX_WORKER_ADAPTER"), a.File.Worker.Adapter)
	if cfg.Concurrency, err = o.slots(a); err != nil {
		return cfg, err
	}
	cfg.BlobThreshold = a.File.Blobs.Threshold
	if text := a.Getenv("COFLUX_BLOBS_THRESHOLD"); text != "" {
		if cfg.BlobThreshold, err = strconv.Atoi(text); err != nil {
			return cfg, fmt.Errorf("COFLUX_BLOBS_THRESHOLD is %q: it must be a number of bytes", text)
		}
	}
	// Tags from the command line are added to those from the environment or the configuration file.
	cfg.Provides = append(cli.FirstNonEmpty(a.GetenvList("COFLUX_WORKER_PROVIDES"), a.File.Worker.Provides), o.provides...)
	cfg.Accepts = append(cli.FirstNonEmpty(a.GetenvList("COFLUX_WORKER_ACCEPTS"), a.File.Worker.Accepts), o.accepts...)
	if cfg.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			host = "worker"
		}
		cfg.Name = host + "-" + strconv.Itoa(os.Getpid())
	}
	if o.logLevel == "" {
		if o.logLevel = a.Getenv("COFLUX_LOG_LEVEL"); o.logLevel == "" {
			o.logLevel = "info"
		}
	}
	if hclog.LevelFromString(o.logLevel) == hclog.NoLevel {
		return cfg, fmt.Errorf("unknown log level %q: use debug, info, warn or error", o.logLevel)
	}
	return cfg, cfg.Validate()
}

// slots returns the first nonzero concurrency among the flag, the environment, the configuration
// file and the default.
func (o *WorkerOptions) slots(a *cli.App) (int, error) {
	if text := a.Getenv("COFLUX_WORKER_CONCURRENCY"); text != "" && o.concurrency == 0 {
		n, err := strconv.Atoi(text)
		if err != nil {
			return 0, fmt.Errorf("COFLUX_WORKER_CONCURRENCY is %q: it must be a number", text)
		}
		o.concurrency = n
	}
	if o.concurrency == 0 {
		o.concurrency = a.File.Worker.Concurrency
	}
	return cmp.Or(o.concurrency, modules.DefaultSlots(runtime.NumCPU())), nil
}
