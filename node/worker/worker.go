package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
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
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"github.com/hashicorp/go-hclog"
)

// Config has the settings of a worker, and the client for its node.
type Config struct {
	modules.Settings
	// Client reaches the node, by its HTTP port alone.
	Client *client.Client
	// DrainTimeout is how long a stopping worker waits for its executions; 0 = for ever.
	DrainTimeout time.Duration
}

// complete adds the settings that a worker does not need from outside.
func (c Config) complete() Config {
	c.Project = "default" // the node knows the right one
	c.Linger = cmp.Or(c.Linger, modules.DefaultLinger)
	return c
}

// Validate returns an error with one sentence if the configuration cannot be used.
func (c Config) Validate() error {
	if c.DrainTimeout < 0 {
		return fmt.Errorf("--drain-timeout %s is negative: give 0 for no limit, or a duration such as 30s", c.DrainTimeout)
	}
	err := c.complete().Settings.Validate()
	if err == nil {
		return nil
	}
	words := strings.NewReplacer("--repo ", "the module ", "--blob-threshold ", "blobs.threshold (COFLUX_BLOBS_THRESHOLD) ")
	return errors.New(words.Replace(err.Error())) // no flags here
}

// Worker is an agent as a process of its own. It neither gossips nor votes, keeps nothing after its end, and reaches the mesh through the HTTP port of
// one node.
type Worker struct {
	cfg   Config
	log   hclog.Logger
	id    string          // for the mesh, the id of a node
	temp  *pyexec.TempDir // all its files
	local *blob.Local
	pool  *pyexec.Pool
	agent *agent.Agent
	logs  *logs.Queue
	// metrics are the metrics of its executions, on their way to the node.
	metrics *logs.Queue
	// registered last by this start.
	registered []scheduler.ModuleManifest

	run   context.Context
	end   context.CancelFunc
	wg    sync.WaitGroup
	fatal chan error
	once  sync.Once
}

// New prepares a worker; nothing runs yet.
func New(cfg Config, logger hclog.Logger) (_ *Worker, err error) {
	cfg = cfg.complete()
	timezones.Refresh()
	w := &Worker{cfg: cfg, log: logger, id: scheduler.WorkerPrefix + strings.ToLower(rand.Text()), fatal: make(chan error, 1)}
	w.run, w.end = context.WithCancel(context.Background())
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
	session, gpus, err := cfg.Session(w.id, w.id)
	if err != nil {
		return nil, err
	}
	session.Schema = state.Introduced.Supports()
	w.logs = logs.NewRemoteQueue(logs.GatherLines, cfg.Client.PostLogs, isRejected, logger)
	w.metrics = logs.NewRemoteQueue(logs.GatherMetrics, cfg.Client.PostMetrics, isRejected, logger)
	blobs := workerBlobs{blob.NewMesh(blob.Config{Self: w.id, Local: w.local, Peers: remoteBlobs{cfg.Client}, Log: logger}), w.local, cfg.Client}
	w.agent = agent.New(agent.Config{
		Open:        session,
		Runner:      w.pool,
		UseHashSeed: w.pool.SetHashSeed,
		GPUs:        gpus,
		Values:      agent.Values{Blobs: blobs, Inline: cfg.Threshold(), User: w.pool.User()},
		Lines:       w.logs,
		Points:      w.metrics,
		Log:         logger.Named("agent"),
		Clock:       clock.Boot,
		Dial:        w.dial,
		Announce:    w.tellSupervisor,
	})
	return w, nil
}

// Start imports the modules and begins to connect. It fails when there is nothing to serve.
func (w *Worker) Start(ctx context.Context) error {
	w.wg.Go(func() { w.logs.Run(w.run) })
	w.wg.Go(func() { w.metrics.Run(w.run) })
	w.wg.Go(func() { w.trimBlobs(w.run) })
	w.tellSupervisor()
	if err := w.pool.Start(ctx); err != nil {
		return err
	}
	s := modules.Serving{Pool: w.pool, Reload: w.cfg.Reload, Changed: w.discovered, Hopeless: modules.NoTargets, Halt: w.halt}
	if err := s.Start(ctx, w.run, &w.wg); err != nil {
		return err
	}
	w.agent.Start()
	return nil
}

// discovered is called with what the modules offer now.
func (w *Worker) discovered(d pyexec.Discovery) {
	modules.Log(w.log, d)
	var registered []scheduler.ModuleManifest
	if w.cfg.Register {
		registered = modules.Registering(w.log, d, &w.registered)
	}
	w.agent.Declare(modules.Declared(d), registered)
}

// Up is closed when the mesh has the targets and the workflows.
func (w *Worker) Up() <-chan struct{} { return w.agent.Offered() }

// Wait returns why the worker cannot go on; never after Stop.
func (w *Worker) Wait() error { return <-w.fatal }

func (w *Worker) halt(err error) {
	select {
	case w.fatal <- err:
	default:
	}
}

// Stop waits for the executions, as long as DrainTimeout and ctx allow, and ends.
func (w *Worker) Stop(ctx context.Context) error {
	var err error
	w.once.Do(func() {
		if w.agent.Ctx != nil { // it was started
			drain, cancel := ctx, context.CancelFunc(func() {})
			if w.cfg.DrainTimeout > 0 {
				drain, cancel = context.WithTimeout(ctx, w.cfg.DrainTimeout)
			}
			w.agent.Drain(drain, true)
			cancel()
		}
		w.agent.Stop()
		kill, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if e := w.pool.Stop(kill); e != nil {
			err = fmt.Errorf("the Python processes did not end: %w", e)
		}
		w.logs.Flush(kill)
		w.metrics.Flush(kill)
		w.end()
		w.wg.Wait()
		w.release()
	})
	return err
}

// release gives back what New took.
func (w *Worker) release() {
	w.end()
	if w.local != nil {
		w.local.Close()
	}
	if w.temp != nil {
		w.temp.Remove()
	}
}
