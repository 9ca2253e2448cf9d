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
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/logs"
	"github.com/coflux-mesh/coflux/node/telemetry/machine"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"github.com/hashicorp/go-hclog"
)

// Config holds the settings of a worker, and the client for its node.
type Config struct {
	modules.Settings
	// Client connects to the node, using only its HTTP port.
	Client *client.Client
	// DrainTimeout is how long a stopping worker waits for its executions. Zero means no limit.
	DrainTimeout time.Duration
}

// withDefaults fills in the settings that a worker's caller need not provide.
func (c Config) withDefaults() Config {
	c.Project = "default" // the node sets the actual project
	c.Linger = cmp.Or(c.Linger, modules.DefaultLinger)
	return c
}

// Validate returns a one-sentence error if the configuration is invalid.
func (c Config) Validate() error {
	if c.DrainTimeout < 0 {
		return fmt.Errorf("--drain-timeout %s is negative: use 0 for no limit, or a duration such as 30s", c.DrainTimeout)
	}
	err := c.withDefaults().Settings.Validate()
	if err == nil {
		return nil
	}
	replacer := strings.NewReplacer("--repo ", "module ", "--blob-threshold ", "blobs.threshold (COFLUX_BLOBS_THRESHOLD) ")
	return errors.New(replacer.Replace(err.Error())) // a worker does not have these flags
}

// Worker is an agent that runs as its own process. It neither gossips nor votes, keeps nothing
// after it exits, and reaches the mesh through the HTTP port of one node.
type Worker struct {
	cfg   Config
	log   hclog.Logger
	id    string          // serves as its node ID in the mesh
	temp  *pyexec.TempDir // all its files
	local *blob.Local
	pool  *pyexec.Pool
	env   *remoteEnv
	agent *agent.Agent
	logs  *logs.Queue
	// metrics queues the metrics of its executions for the node.
	metrics *logs.Queue
	// registered holds the manifests that this process most recently registered.
	registered []scheduler.ModuleManifest
	// up is closed by markUp; see Up.
	up     chan struct{}
	markUp func()

	runCtx    context.Context
	cancelRun context.CancelFunc
	wg        sync.WaitGroup
	fatal     chan error
	once      sync.Once
}

// New returns a worker without starting it.
func New(cfg Config, logger hclog.Logger) (_ *Worker, err error) {
	cfg = cfg.withDefaults()
	timezones.Refresh()
	w := &Worker{cfg: cfg, log: logger, id: scheduler.WorkerPrefix + strings.ToLower(rand.Text()), fatal: make(chan error, 1)}
	w.runCtx, w.cancelRun = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			w.release()
		}
	}()
	if w.temp, err = pyexec.NewTempDir("worker"); err != nil {
		return nil, err
	}
	if w.local, err = blob.Open(w.temp.Path, nil); err != nil {
		return nil, err
	}
	if w.pool, err = cfg.Pool(w.temp.Path, w.id+"/"+strconv.Itoa(os.Getpid()), logger, nil); err != nil {
		return nil, err
	}
	w.env = &remoteEnv{client: cfg.Client, workspaceName: cfg.Workspace}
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
	session.Schema = state.Introduced.MaxSchema()
	w.logs = logs.NewRemoteQueue(logs.LineBatchDelay, cfg.Client.PostLogs, isRejected, logger)
	w.metrics = logs.NewRemoteQueue(logs.MetricBatchDelay, cfg.Client.PostMetrics, isRejected, logger)
	blobs := workerBlobs{blob.NewMesh(blob.Config{Self: w.id, Local: w.local, Peers: &remoteBlobs{client: cfg.Client}, Log: logger}), w.local, cfg.Client}
	w.agent = agent.New(agent.Config{
		Open:            session,
		Runner:          w.pool,
		UseHashSeed:     w.pool.SetHashSeed,
		GPUs:            gpus,
		Saturated:       new(machine.Saturation).Saturated,
		Values:          agent.Values{Blobs: blobs, Inline: cfg.Threshold(), User: w.pool.User()},
		Lines:           w.logs,
		Points:          w.metrics,
		Log:             logger.Named("agent"),
		Clock:           clock.Boot,
		Dial:            w.dial,
		Announce:        w.setDeathReport,
		OutdatedWarning: w.outdatedWarning,
	})
	return w, nil
}

func (w *Worker) outdatedWarning(module string) string {
	if file, _ := w.pool.Outdated(module); file != "" {
		return filepath.Base(file) + " has changed since worker " + w.cfg.Name + " imported it. This run uses the previous code"
	}
	return ""
}

// Start imports the modules and starts connecting. It fails if there is nothing to serve.
func (w *Worker) Start(ctx context.Context) error {
	w.wg.Go(func() { w.logs.Run(w.runCtx) })
	w.wg.Go(func() { w.metrics.Run(w.runCtx) })
	w.wg.Go(func() { w.trimBlobs(w.runCtx) })
	w.setDeathReport()
	if err := w.pool.Start(ctx); err != nil {
		return err
	}
	w.env.refresh(ctx)
	s := modules.Serving{Pool: w.pool, Reload: w.cfg.Reload, OnDiscovery: w.handleDiscovery, CheckFatal: modules.CheckHasTargets, Halt: w.halt}
	if err := s.Start(ctx, w.runCtx, &w.wg); err != nil {
		return err
	}
	w.agent.Start()
	w.wg.Go(func() { w.env.follow(w.runCtx, s.ApplyEnv) })
	return nil
}

// handleDiscovery is called with the current result of module discovery.
func (w *Worker) handleDiscovery(d pyexec.Discovery) {
	modules.LogDiscovery(w.log, d)
	var registered []scheduler.ModuleManifest
	if w.cfg.Register {
		registered = modules.UpdateManifests(w.log, d, &w.registered)
	}
	declared := w.agent.Declare(modules.DeclaredTargets(d), registered)
	if len(d.Importing) > 0 {
		return
	}
	w.wg.Go(func() {
		select {
		case <-declared:
			w.markUp()
		case <-w.up:
		case <-w.runCtx.Done():
		}
	})
}

// Up returns a channel that is closed once the mesh has the targets and workflows of all the
// worker's modules. Modules that finish importing earlier are served before then.
func (w *Worker) Up() <-chan struct{} { return w.up }

// Wait blocks until the worker cannot continue, and returns the reason. It never returns after
// Stop.
func (w *Worker) Wait() error { return <-w.fatal }

func (w *Worker) halt(err error) {
	select {
	case w.fatal <- err:
	default:
	}
}

// Stop waits for the executions, as long as DrainTimeout and ctx allow, and then shuts the worker
// down.
func (w *Worker) Stop(ctx context.Context) error {
	var err error
	w.once.Do(func() {
		if w.agent.Ctx != nil { // it was started
			drainCtx, cancel := ctx, context.CancelFunc(func() {})
			if w.cfg.DrainTimeout > 0 {
				drainCtx, cancel = context.WithTimeout(ctx, w.cfg.DrainTimeout)
			}
			w.agent.Drain(drainCtx, true)
			cancel()
		}
		w.agent.Stop()
		killCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if e := w.pool.Stop(killCtx); e != nil {
			err = fmt.Errorf("the Python processes did not exit: %w", e)
		}
		w.logs.Flush(killCtx)
		w.metrics.Flush(killCtx)
		w.cancelRun()
		w.wg.Wait()
		w.release()
	})
	return err
}

// release frees the resources that New acquired.
func (w *Worker) release() {
	w.cancelRun()
	if w.local != nil {
		w.local.Close()
	}
	if w.temp != nil {
		w.temp.Remove()
	}
}
