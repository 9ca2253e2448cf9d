package pool

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

const (
	// renewInterval is the longest time between two requests.
	renewInterval = pools.PoolLease / 3 * time.Millisecond
	// retryDelay is the pause after a request has failed.
	retryDelay = time.Second
	// minWait is the shortest time between two requests without news.
	minWait = 100 * time.Millisecond
	// maxLogsPerList is the number of ended jobs whose output is read, and sent in one request.
	maxLogsPerList = 30
)

// Config connects a launcher to its mesh.
type Config struct {
	Client      *client.Client
	WorkspaceID string
	// Host and Secure select the nodes for the workers, like the settings of the CLI.
	Host   string
	Secure *bool
	Log    hclog.Logger
}

// Launcher starts and stops the jobs of one pool. It never calls its driver concurrently, so
// each list includes all the jobs that it has started.
type Launcher struct {
	Config
	file   *File
	driver driver
	// request holds the fields that are sent until the mesh has responded.
	request    client.SyncPoolRequest
	sequence   int
	seed       string // of the next launch's token, likewise
	renewEvery time.Duration
	reply      client.SyncPoolResponse // the latest
	listAt     time.Time               // when the next list is due
	// jobs is the latest list, and listErr its error. Nothing starts before a list has succeeded.
	jobs    []job
	listErr error
	// outputs has the last lines of the listed jobs that have ended, and cleaned those that need nothing
	// more. Both are by ID.
	outputs map[string]string
	cleaned map[string]bool
}

var errNotListed = errors.New("the jobs were not listed yet")

// NewLauncher returns a launcher without starting it.
func NewLauncher(f *File, c Config) (*Launcher, error) {
	d, err := newDriver(f, c.Log)
	if err != nil {
		return nil, err
	}
	host, _ := os.Hostname() // only for display
	return &Launcher{Config: c, file: f, driver: d, renewEvery: renewInterval, listErr: errNotListed, request: client.SyncPoolRequest{WorkspaceID: c.WorkspaceID, Name: f.Name, Spec: specDoc(f.Spec),
		LauncherID: rand.Text(), LauncherName: fmt.Sprintf("process %d on %s", os.Getpid(), host)}}, nil
}

func specDoc(s state.PoolSpec) client.PoolSpec {
	doc := client.PoolSpec{Driver: s.Driver, Digest: s.Digest, Python: s.Python, Platform: s.Platform, Provides: s.Provides, Accepts: s.Accepts, Resources: map[string]int64{},
		Concurrency: s.Slots, MaxWorkers: s.MaxWorkers, MaxPending: s.MaxPending, TimeLimitMs: s.TimeLimit, MaxPerDayMs: s.MaxPerDay,
		IdleTimeoutMs: s.IdleTimeout, ScaleUpDelayMs: s.ScaleUpDelay, Check: s.Check}
	for name, n := range s.Resources {
		doc.Resources[name] = n / state.AmountUnit
	}
	return doc
}

// Run serves the pool until ctx is done, or the mesh refuses the launcher. The jobs continue.
func (l *Launcher) Run(ctx context.Context) error {
	defer l.release(ctx)
	for hasContact := true; ctx.Err() == nil; {
		err := l.step(ctx, true)
		switch {
		case ctx.Err() != nil:
		case isRefusal(err):
			if apiErr, _ := errors.AsType[*client.Error](err); apiErr.Code == core.CodeNotFound && l.reply.Active {
				l.stopAll(ctx) // the workspace was archived, so no launcher will do it later
			}
			return err
		case err != nil:
			if hasContact {
				l.Log.Warn("cannot reach the mesh, so no job starts; retrying", "error", clierr.Message(err))
			}
			hasContact = false
			_ = wait.Sleep(ctx, retryDelay)
		case !hasContact:
			l.Log.Info("reached the mesh again")
			hasContact = true
		}
	}
	l.Log.Info("stopping; the pool's workers continue until they are idle")
	return nil
}

// isRefusal reports whether a repeated request would fail in the same way.
func isRefusal(err error) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Status/100 == 4 && apiErr.Status != http.StatusTooManyRequests && apiErr.Status != http.StatusRequestTimeout
}

// release lets another launcher take over without waiting for the lease to expire.
func (l *Launcher) release(ctx context.Context) {
	// A first request that was interrupted may have taken the lease.
	mayHaveLease := l.reply.Active || ctx.Err() != nil && l.sequence == 1 && l.reply.Launcher == ""
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if req := l.request; mayHaveLease {
		req.Release = true
		_, _ = l.send(ctx, req) // otherwise it expires
	}
}

// step reports to the mesh once, and does what it responds. Without news, it first waits for a launch
// or the next list. It returns only errors of the mesh.
func (l *Launcher) step(ctx context.Context, mayStart bool) error {
	req := l.request
	if req.Listed = l.reply.Active && !time.Now().Before(l.listAt); req.Listed {
		l.whileRenewing(ctx, func() { req.Jobs = l.list(ctx) })
		if l.listErr != nil {
			req.ListError = l.listErr.Error()
		}
	} else if req.Submitted == 0 && l.sequence > 0 {
		if req.WaitMs = renewInterval.Milliseconds(); l.reply.Active {
			req.WaitMs = min(req.WaitMs, time.Until(l.listAt).Milliseconds()+1)
		}
	}
	if mayStart && l.listErr == nil {
		l.seed = cmp.Or(l.seed, newSeed())
		req.TokenSeed = l.seed
	}
	sentAt := time.Now()
	reply, err := l.send(ctx, req)
	if err != nil {
		return err
	}
	l.logChanges(reply)
	l.reply, l.seed, l.request.Submitted, l.request.StartError = reply, "", 0, ""
	if !reply.Active {
		l.listAt, l.listErr = time.Time{}, errNotListed
	}
	if reply.Start != nil {
		l.whileRenewing(ctx, func() { l.start(ctx, reply.Start) })
	} else if req.WaitMs > 0 {
		_ = wait.Sleep(ctx, minWait-time.Since(sentAt)) // the node and the leader may disagree on the demand
	}
	if len(reply.Stop) > 0 {
		l.whileRenewing(ctx, func() { l.stop(ctx, reply.Stop) })
	}
	return nil
}

func (l *Launcher) send(ctx context.Context, req client.SyncPoolRequest) (client.SyncPoolResponse, error) {
	l.sequence++
	req.Sequence = l.sequence
	return l.Client.SyncPool(ctx, req)
}

// whileRenewing keeps the lease during a call of the driver, which may take longer.
func (l *Launcher) whileRenewing(ctx context.Context, call func()) {
	ctx, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	defer renewer.Wait()
	defer cancel()
	req := l.request
	renewer.Go(func() {
		for wait.Sleep(ctx, l.renewEvery) == nil {
			_, _ = l.send(ctx, req) // the next step deals with any error
		}
	})
	call()
}

func newSeed() string {
	secret := make([]byte, 32)
	rand.Read(secret) // it never fails
	return hex.EncodeToString(secret)
}

func (l *Launcher) logChanges(reply client.SyncPoolResponse) {
	if reply.Active && !l.reply.Active {
		l.Log.Info("launcher is up", "pool", l.file.Name, "driver", l.file.Spec.Driver, "max-workers", l.file.Spec.MaxWorkers, "jobs", reply.JobPrefix+"*")
	} else if !reply.Active && (l.reply.Active || reply.Launcher != l.reply.Launcher) {
		l.Log.Info("waiting as a standby, because another launcher has the pool", "launcher", reply.Launcher)
	}
	for _, p := range reply.Problems {
		if reply.Active && p.Kind != "pending" && !slices.ContainsFunc(l.reply.Problems, func(old client.PoolProblem) bool { return old.Kind == p.Kind && old.Since == p.Since }) {
			l.Log.Warn(p.Text)
		}
	}
}

// list lists the jobs, and returns them for a request.
func (l *Launcher) list(ctx context.Context) (docs []client.PoolJob) {
	defer func() { l.listAt = time.Now().Add(l.file.PollInterval) }()
	listCtx, cancel := context.WithTimeout(ctx, driverTimeout)
	defer cancel()
	jobs, err := l.driver.list(listCtx, l.reply.JobPrefix)
	if l.listErr = err; err != nil {
		return nil
	}
	jobs = slices.DeleteFunc(jobs, func(j job) bool { return !strings.HasPrefix(j.Name, l.reply.JobPrefix) })
	outputs, cleaned := map[string]string{}, map[string]bool{}
	for _, j := range jobs {
		if !slices.Contains(l.jobs, j) {
			l.logJob(j)
		}
		if cleaned[j.ID] = l.cleaned[j.ID] && j.State.HasEnded(); cleaned[j.ID] {
			continue // Slurm lists it for several more minutes
		}
		output, known := l.outputs[j.ID]
		if j.State.HasEnded() && len(outputs) < maxLogsPerList {
			if !known {
				output = l.readOutput(listCtx, j)
			}
			outputs[j.ID] = output
		}
		docs = append(docs, client.PoolJob{Name: j.Name, ID: j.ID, State: string(j.State), Reason: truncate.Bytes(redact(j.Reason), 300, "..."), Output: outputs[j.ID]})
	}
	l.jobs, l.outputs, l.cleaned = jobs, outputs, cleaned
	return docs
}

func (l *Launcher) logJob(j job) {
	message, fields := "job is "+string(j.State), []any{"job", j.Name}
	if j.State.HasEnded() {
		message = "job has ended"
	}
	if j.ID != j.Name {
		fields = append(fields, "id", j.ID)
	}
	if j.Reason != "" {
		fields = append(fields, "reason", redact(j.Reason))
	}
	l.Log.Info(message, fields...)
}

func (l *Launcher) readOutput(ctx context.Context, j job) string {
	output, err := l.driver.logs(ctx, j)
	if err != nil {
		output = "(cannot read the job's output: " + err.Error() + ")"
	}
	output = escape.Plain(redact(lastLines(output, logLines)))
	return strings.ToValidUTF8(output[max(0, len(output)-pools.MaxJobOutput):], "")
}

// start submits the job of a launch. A signal does not interrupt it, which would leave the outcome
// unknown.
func (l *Launcher) start(ctx context.Context, launch *client.NewLaunch) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), driverTimeout)
	defer cancel()
	ticket := Ticket{Token: launch.Token, Host: l.Host, Secure: l.Secure, Project: launch.Project, WorkspaceID: l.WorkspaceID,
		Args: l.file.workerArgs(launch.Name), Python: l.file.Spec.Python, Resources: l.file.Spec.Resources}
	if l.request.Submitted = launch.Number; l.file.readDigest() != l.file.fileDigest {
		l.Log.Warn("the pool file or its template has changed, but this job uses the earlier version: restart the launcher", "launch", launch.Name)
	}
	if err := l.driver.start(ctx, launch.JobName, ticket.encode()); err != nil {
		l.request.StartError = err.Error()
		return
	}
	l.Log.Info("submitted a job", "launch", launch.Name, "job", launch.JobName)
}

// stopAll stops the jobs of a pool that no longer exists.
func (l *Launcher) stopAll(ctx context.Context) {
	for _, doc := range l.list(ctx) {
		l.stop(ctx, []string{doc.ID})
	}
}

// stop stops listed jobs, for a limited time so that launches continue. The next list brings up the rest.
func (l *Launcher) stop(ctx context.Context, ids []string) {
	began := time.Now()
	for _, j := range l.jobs {
		if !slices.Contains(ids, j.ID) || ctx.Err() != nil || time.Since(began) > renewInterval {
			continue
		}
		if !j.State.HasEnded() {
			l.Log.Info("stopping a job", "job", j.Name, "id", j.ID)
		}
		stopCtx, cancel := context.WithTimeout(ctx, driverTimeout)
		err := l.driver.stop(stopCtx, j)
		if cancel(); err != nil {
			l.Log.Warn("cannot stop a job; retrying after the next list", "job", j.Name, "error", err)
		}
		l.cleaned[j.ID] = err == nil && j.State.HasEnded()
	}
}
