package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/telemetry/logs"
	"github.com/coflux-mesh/coflux/node/telemetry/machine"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"github.com/hashicorp/go-hclog"
)

// Config holds the settings of a worker, and the client for its node.
type Config struct {
	modules.Settings
	// Client has reached a node, and WorkspaceID is the ID of the workspace there. Hosts are the base
	// URLs of all nodes that the worker may use.
	Client      *client.Client
	WorkspaceID string
	Hosts       []string
	// Version is the version of the program.
	Version string
	// Deployed makes the worker run deployed and sent code.
	Deployed bool
	// CacheDir keeps installed code for later workers. It may be "".
	CacheDir string
	// The worker stops after IdleTimeout without work, after ConnectTimeout without a leader, and before
	// TimeLimit has passed since StartedAt. Zero means never.
	IdleTimeout, ConnectTimeout, TimeLimit time.Duration
	StartedAt                              time.Time
	// Launch is nil unless a pool has started the worker, which then also exits if the mesh refuses it.
	Launch *Launch
	// DrainTimeout is how long a stopping worker waits for its executions. Zero means no limit.
	DrainTimeout time.Duration
	// CheckpointGrace is how long before they are killed tasks get SIGTERM. Zero means that they get none.
	CheckpointGrace time.Duration
	// Lease is the minimum lease of steps that have none of their own, or 0.
	Lease time.Duration
}

// withDefaults fills in the settings that a worker's caller need not provide.
func (c Config) withDefaults() Config {
	c.Project = "default" // the node sets the actual project
	c.Linger = cmp.Or(c.Linger, modules.DefaultLinger)
	return c
}

// Validate returns a one-sentence error if the configuration is invalid.
func (c Config) Validate() error {
	for flag, d := range map[string]time.Duration{"drain-timeout": c.DrainTimeout, "idle-timeout": c.IdleTimeout, "connect-timeout": c.ConnectTimeout} {
		if d < 0 {
			return fmt.Errorf("--%s %s is negative: use 0 for no limit, or a duration such as 30s", flag, d)
		}
	}
	if c.TimeLimit != 0 && c.TimeLimit < pools.MinTimeLimit {
		return fmt.Errorf("--time-limit %s is too short: use at least %s", c.TimeLimit, pools.MinTimeLimit)
	}
	if c.ConnectTimeout > 0 && c.ConnectTimeout < c.Lease {
		return fmt.Errorf("--connect-timeout %s would stop the worker before --lease %s ends: make it at least as long", c.ConnectTimeout, c.Lease)
	}
	if err := pools.CheckHandover(c.TimeLimit, c.CheckpointGrace, c.Lease); err != nil {
		return fmt.Errorf("--%w", err)
	}
	if c.Deployed && len(c.Adapter) > 0 {
		return errors.New("--deployed needs Python, so it cannot be combined with --adapter")
	}
	err := c.withDefaults().Settings.Validate()
	if err == nil {
		return nil
	}
	replacer := strings.NewReplacer("--repo ", "module ", "--blob-threshold ", "blobs.threshold (COFLUX_BLOBS_THRESHOLD) ")
	return errors.New(replacer.Replace(err.Error())) // a worker does not have these flags
}

// Worker is an agent that runs as its own process. It neither gossips nor votes, keeps nothing
// after it exits, and reaches the mesh through the HTTP port of a node.
type Worker struct {
	cfg      Config
	log      hclog.Logger
	id       string           // serves as its node ID in the mesh
	temp     *workdir.TempDir // all its files
	cache    *cache
	blobs    *workerBlobs
	pool     *pyexec.Pool
	link     *link
	env      *remoteEnv
	deployed *modules.Remote // nil unless Deployed is set
	agent    *agent.Agent
	logs     *logs.Queue
	// metrics queues the metrics of its executions for the node.
	metrics *logs.Queue
	report  atomic.Pointer[wire.WorkerReport] // nil once it has been sent

	killAt   atomic.Int64 // see deadline
	mustStop atomic.Bool  // it has got a signal, or has failed

	diskMu     sync.Mutex // held during checkDisk
	isDiskFull bool

	declareMu    sync.Mutex // guards the next four fields
	localModules protocol.Discovery
	// registered holds the manifests that this process most recently registered.
	registered          []core.ModuleManifest
	hasModules, hasCode bool // whether the worker knows its modules and the deployed code, if it has any

	// up is closed by markUp once the mesh has the targets and workflows of all the worker's modules.
	// Modules that finish importing earlier are served before then.
	up     chan struct{}
	markUp func()

	runCtx      context.Context
	cancelRun   context.CancelFunc
	stopImports context.CancelFunc // of deployed code
	wg          sync.WaitGroup
	fatal       chan error
	// supportedNodes has the clients of the nodes that have passed checkVersion.
	supportedNodes sync.Map
}

// New returns a worker without starting it.
func New(cfg Config, logger hclog.Logger) (_ *Worker, err error) {
	cfg = cfg.withDefaults()
	cfg.Resources = cfg.Launch.hideGPUs(cfg.Resources)
	timezones.Refresh()
	w := &Worker{cfg: cfg, log: logger, id: core.WorkerPrefix + strings.ToLower(rand.Text()) + "." + cfg.Name, // see state.NameFromID
		link: newLink(cfg.Client, cfg.Hosts), fatal: make(chan error, 1), hasModules: len(cfg.Repos) == 0, hasCode: !cfg.Deployed}
	w.runCtx, w.cancelRun = context.WithCancel(context.Background())
	w.link.retryTimeout = max(retryTimeout, cfg.Lease)
	w.setDeadline()
	defer func() {
		if err != nil {
			err = explainFullDisk(err)
			w.release()
		}
	}()
	if w.temp, err = workdir.NewTempDir("worker"); err != nil {
		return nil, err
	}
	if w.cache, err = openCache(w.temp.Path, func() (diskSpace, error) { return measureDisk(w.temp.Path) }, logger); err != nil {
		return nil, err
	}
	installed, err := dircache.Open(cfg.CacheDir, cfg.RunAs, logger)
	if errors.As(err, new(*os.PathError)) { // a full quota or a missing mount must not stop a pool
		logger.Warn("continuing without the cache", "error", err)
	} else if err != nil {
		return nil, err
	}
	if w.pool, err = cfg.CachedPool(installed, w.temp.Path, w.id+"/"+strconv.Itoa(os.Getpid()), logger); err != nil {
		return nil, err
	}
	w.env = &remoteEnv{link: w.link, workspaceName: cfg.Workspace, readVersion: w.readVersion}
	w.pool.SetEnvSource(modules.EnvSource(w.env.read))
	// An adapter may assume that workflows can be submitted as soon as an executor starts.
	startWarm := w.pool.DeferWarm()
	w.up = make(chan struct{})
	w.markUp = sync.OnceFunc(func() {
		close(w.up)
		startWarm()
	})
	session, gpus, err := cfg.Session(w.id, w.id)
	if err != nil {
		return nil, err
	}
	session.Schema = state.Supported.MaxSchema()
	w.logs = logs.NewRemoteQueue(logs.LineBatchDelay, w.link.poster((*client.Client).PostLogs), isRejected, logger)
	w.metrics = logs.NewRemoteQueue(logs.MetricBatchDelay, w.link.poster((*client.Client).PostMetrics), isRejected, logger)
	blobs := newWorkerBlobs(w.id, w.cache, w.link, logger)
	w.blobs = blobs
	var loadCode func(context.Context, string) (func(), error)
	importCtx, stopImports := context.WithCancel(w.runCtx)
	if w.stopImports = stopImports; cfg.Deployed {
		w.deployed = modules.NewRemote(importCtx, w.pool, blobs, w.temp.Path, logger, func() { w.declare(func() {}) }, w.describeCode)
		loadCode = w.deployed.Load
	}
	w.agent = agent.New(agent.Config{
		Open:            session,
		Runner:          w.pool,
		OnDrained:       w.pool.FlushIdle,
		UseHashSeed:     w.pool.SetHashSeed,
		GPUs:            gpus,
		Saturated:       new(machine.Saturation).Saturated,
		LowMemory:       new(confine.MemoryPressure).LowMemory,
		Pressure:        w.pool.Shortage,
		Values:          values.Store{Blobs: blobs, Inline: cfg.Threshold(), User: w.pool.User()},
		Lines:           w.logs,
		AwaitLines:      w.logs.Drain,
		Points:          w.metrics,
		Log:             logger.Named("agent"),
		Clock:           clock.Boot,
		Dial:            w.dial,
		Announce:        w.setDeathReport,
		OutdatedWarning: w.outdatedWarning,
		LoadCode:        loadCode,
		Deadline:        w.deadline(),
		MinLease:        cfg.Lease,
		WorkerReport:    func() *wire.WorkerReport { return w.report.Swap(nil) },
		CheckDisk:       w.checkDisk,
		OnRefused: func(reason string) {
			if cfg.Launch != nil {
				w.halt(errors.New("the mesh has refused this worker: " + reason))
			}
		},
	})
	if cfg.CheckpointGrace > 0 {
		w.agent.SignalsTasks = w.isInGracePeriod
	}
	return w, nil
}

func (w *Worker) outdatedWarning(module string) string {
	if file, _ := w.pool.Catalog.Outdated(module); file != "" {
		return filepath.Base(file) + " has changed since worker " + w.cfg.Name + " imported it. This run uses the previous code"
	}
	return ""
}

// start imports the modules and starts connecting. It fails if there is nothing to serve.
func (w *Worker) start(ctx context.Context) error {
	w.wg.Go(func() { w.logs.Run(w.runCtx) })
	w.wg.Go(func() { w.metrics.Run(w.runCtx) })
	w.checkDisk()
	w.every(diskInterval, w.checkDisk)
	w.every(expireInterval, w.cache.expire)
	w.every(releaseInterval, func() { w.blobs.releaseUploads(w.runCtx, w.logs.Drain) })
	w.followJobEnd()
	w.setDeathReport()
	if err := w.pool.Start(ctx); err != nil {
		return err
	}
	if w.cfg.Launch != nil {
		if err := w.checkLaunch(); err != nil {
			return err
		}
	}
	if len(w.cfg.Repos) > 0 {
		_ = w.env.refresh(ctx) // follow retries
		s := modules.Serving{Pool: w.pool, Reload: w.cfg.Reload, OnDiscovery: w.handleDiscovery, CheckFatal: modules.CheckHasTargets, Halt: w.halt}
		if err := s.Start(ctx, w.runCtx, &w.wg); err != nil {
			return err
		}
		w.wg.Go(func() { w.env.follow(w.runCtx, s.ApplyEnv) })
	}
	if w.deployed != nil {
		w.wg.Go(w.deployed.Run)
		w.wg.Go(func() { w.followCode(w.runCtx) })
	}
	w.agent.Start()
	w.startReporting()
	return nil
}

// every calls f periodically until the worker stops.
func (w *Worker) every(interval time.Duration, f func()) {
	w.wg.Go(func() {
		for clock.Sleep(w.runCtx, interval) {
			f()
		}
	})
}

// handleDiscovery is called with the current result of module discovery.
func (w *Worker) handleDiscovery(d protocol.Discovery) {
	modules.LogDiscovery(w.log, d)
	w.declare(func() {
		if w.localModules, w.hasModules = d, len(d.Importing) == 0; w.cfg.Register {
			modules.UpdateManifests(w.log, d, &w.registered)
		}
	})
}

// declare calls update with declareMu held, and then declares all the worker's targets.
func (w *Worker) declare(update func()) {
	w.declareMu.Lock()
	defer w.declareMu.Unlock()
	update()
	targets := modules.DeclaredTargets(w.localModules)
	if w.deployed != nil {
		deployed, report := w.deployed.Declaration()
		targets = append(targets, deployed...)
		w.agent.SetCodeReport(report)
	}
	declared := w.agent.Declare(targets, w.registered)
	if !w.hasModules || !w.hasCode {
		return
	}
	go func() {
		select {
		case <-declared:
			w.markUp()
		case <-w.up:
		case <-w.runCtx.Done():
		}
	}()
}

func (w *Worker) halt(err error) {
	select {
	case w.fatal <- err:
	default:
	}
}

// stop waits for the executions until ctx is done, and then shuts the worker down. It returns cause,
// joined with its own error.
func (w *Worker) stop(ctx context.Context, cause error) error {
	if w.agent.Ctx != nil { // it was started
		w.agent.Drain(ctx, true)
	}
	w.agent.Stop()
	w.stopImports()
	killCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err := w.pool.Stop(killCtx); err != nil {
		cause = errors.Join(cause, fmt.Errorf("the Python processes did not exit: %w", err))
	}
	w.logs.Flush(killCtx)
	w.metrics.Flush(killCtx)
	releaseCtx, cancel := context.WithTimeout(killCtx, 2*time.Second) // the mesh may be gone
	defer cancel()
	w.blobs.releaseUploads(releaseCtx, w.logs.Drain)
	w.cancelRun()
	w.wg.Wait()
	w.release()
	return cause
}

// release frees the resources that New acquired.
func (w *Worker) release() {
	w.cancelRun()
	if w.cache != nil && w.cache.local != nil {
		w.cache.local.Close()
	}
	if w.temp != nil {
		w.temp.Remove()
	}
}
