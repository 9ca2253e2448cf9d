package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// Stage is the result of one stage of a check.
type Stage struct {
	Name string `json:"name"`
	// Status is ok, failed, or waiting while the stage is in progress.
	Status string `json:"status"`
	Text   string `json:"text"`
	// Output holds the last lines of the job after a failure.
	Output string `json:"output,omitempty"`
}

const (
	// checkPollInterval is short, because a user is waiting.
	checkPollInterval = 2 * time.Second
	// checkIdleTimeout ends the worker of a check that was killed.
	checkIdleTimeout = 2 * time.Minute
	// checkStopTimeout is how long a check waits for its job to end.
	checkStopTimeout = 2 * time.Minute
)

// check runs one worker in a temporary pool, so that it can run beside the pool's launcher.
type check struct {
	*Launcher
	report      func(Stage)
	number      int // of its launch
	launch      client.Launch
	isSubmitted bool
	stopping    map[string]bool // the IDs of the jobs that it has stopped
	waiting     string          // the text of the latest waiting stage
}

// Check starts one worker of a pool, reports each stage, and stops the worker. It returns false if a
// stage has failed, which includes the end of ctx.
func Check(ctx context.Context, f *File, c Config, report func(Stage)) (ok bool, err error) {
	temporary := *f
	temporary.Name, temporary.PollInterval = f.Name+pools.CheckPoolSuffix, min(f.PollInterval, checkPollInterval)
	s := &temporary.Spec
	s.Check, s.IdleTimeout, s.Accepts = true, min(checkIdleTimeout.Milliseconds(), s.TimeLimit/2), state.Tags{"coflux-check": {"true"}} // so it gets no work
	l, err := NewLauncher(&temporary, c)
	if err != nil {
		return false, err
	}
	if err := l.step(ctx, false); err != nil {
		return false, err
	}
	k := &check{Launcher: l, report: report, stopping: map[string]bool{}}
	ok = k.stage(ctx, "mesh", k.awaitLease) && k.stage(ctx, "engine", k.awaitList) && k.stage(ctx, "submit", k.awaitSubmission) &&
		k.stage(ctx, "job", k.awaitJob) && k.stage(ctx, "worker", k.awaitWorker) && k.stage(ctx, "code", k.awaitCode)
	if !l.reply.Active {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkStopTimeout)
	defer cancel()
	stopped := k.number == 0 || k.stage(ctx, "stop", k.awaitStop)
	if l.release(ctx); stopped {
		err = c.Client.RemovePool(ctx, c.WorkspaceID, temporary.Name, true)
	}
	return ok && stopped, err
}

// stage polls until a stage is done, and reports its progress.
func (k *check) stage(ctx context.Context, name string, poll func(context.Context) (text string, done bool, err error)) bool {
	for {
		text, done, err := poll(ctx)
		if err == nil && !done {
			if text != k.waiting && text != "" {
				k.report(Stage{Name: name, Status: "waiting", Text: text})
				k.waiting = text
			}
			err = k.advance(ctx, name == "submit")
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			err = errors.New("the check was interrupted")
		} else if ctx.Err() != nil {
			err = fmt.Errorf("%w while waiting: %s", context.Cause(ctx), cmp.Or(text, k.waiting, "no response"))
		}
		if err != nil {
			k.report(Stage{Name: name, Status: "failed", Text: err.Error(), Output: k.output(ctx, name)})
			return false
		}
		if done {
			k.report(Stage{Name: name, Status: "ok", Text: text})
			return true
		}
	}
}

// output returns the last lines of the job, for a stage that concerns it.
func (k *check) output(ctx context.Context, stage string) string {
	i := slices.IndexFunc(k.jobs, func(j job) bool { return j.Name == k.launch.JobName && j.State == pools.JobRunning })
	if stage == "stop" {
		return ""
	} else if stage != "worker" || i < 0 {
		return k.launch.Output
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), driverTimeout)
	defer cancel()
	return k.readOutput(ctx, k.jobs[i])
}

// advance takes one step, and reads the state of the launch.
func (k *check) advance(ctx context.Context, mayStart bool) error {
	if err := k.step(ctx, mayStart && k.number == 0); err != nil {
		return err
	}
	k.number = cmp.Or(k.number, k.request.Submitted)
	pools, err := k.Client.Pools(ctx, k.WorkspaceID)
	for _, launch := range pools.Value[k.file.Name].Launches {
		if launch.Number == k.number {
			k.launch = launch
		}
	}
	return err
}

func (k *check) launchError() error {
	if k.launch.EndedAt == 0 {
		return nil
	}
	return errors.New(cmp.Or(k.launch.Reason, "the worker has exited"))
}

func (k *check) awaitLease(context.Context) (string, bool, error) {
	if !k.reply.Active {
		return "another check of this pool is running: " + k.reply.Launcher, false, nil
	}
	return "the pool file is accepted, and workers will connect to " + k.Host, true, nil
}

func (k *check) awaitList(context.Context) (string, bool, error) {
	if errors.Is(k.listErr, errNotListed) {
		return "", false, nil
	}
	return "the driver " + k.file.driver + " can list jobs", true, k.listErr
}

func (k *check) awaitSubmission(context.Context) (string, bool, error) {
	if k.request.StartError != "" {
		return "", false, errors.New(k.request.StartError)
	}
	if k.number == 0 {
		return "", false, k.listErr
	}
	k.isSubmitted = true
	return "submitted " + k.launch.JobName, true, nil
}

func (k *check) awaitJob(context.Context) (string, bool, error) {
	if err := cmp.Or(k.launchError(), k.listErr); err != nil {
		return "", false, err
	}
	if k.launch.Status == "starting" || k.launch.ConnectedAt != 0 {
		return "the job is running", true, nil
	}
	if k.launch.Reason == "" {
		return "", false, nil
	}
	return "the job is pending: " + k.launch.Reason, false, nil
}

func (k *check) awaitWorker(ctx context.Context) (string, bool, error) {
	sessions, err := k.Client.Sessions(ctx, k.WorkspaceID)
	for _, s := range sessions.Value {
		if s.Node == k.launch.Name && s.Python != "" {
			return fmt.Sprintf("connected, with python = %q and platform = %q", s.Python, s.Platform), true, nil
		}
	}
	return "the worker has not connected yet", false, cmp.Or(err, k.launchError())
}

func (k *check) awaitCode(ctx context.Context) (string, bool, error) {
	deployments, err := k.Client.Deployments(ctx, k.WorkspaceID)
	if err = cmp.Or(err, k.launchError()); err != nil {
		return "", false, err
	}
	if k.countJobs() == 0 {
		k.list(ctx) // the latest list may be older than the job
	}
	if n := k.countJobs(); n == 0 {
		return "", false, cmp.Or(k.listErr, errors.New("the worker is running, but the driver does not list its job: make it submit and list on the same cluster, as the same user"))
	} else if n > 1 {
		return "", false, fmt.Errorf("one launch has started %d jobs, but only one can have a worker: remove the job array from the template, and use max-workers", n)
	}
	var imported []string
	for _, name := range slices.Sorted(maps.Keys(deployments.Value)) {
		d := deployments.Value[name]
		switch problem, listed := d.Workers[k.launch.Name]; {
		case len(d.Workers) == 0: // it is inactive
		case !listed || problem == client.WorkerImporting:
			return "the worker is loading " + name, false, nil
		case problem != "":
			return "", false, fmt.Errorf("deployment %s: the worker %s. %s", name, strings.TrimSuffix(problem, "."), codeRemedy(problem))
		default:
			imported = append(imported, name)
		}
	}
	if len(imported) == 0 {
		return "nothing is deployed yet; pools run only deployed and notebook code", true, nil
	}
	return "the worker has imported " + strings.Join(imported, ", "), true, nil
}

// noexecError matches the errors of starting a program and of loading a library on a noexec mount.
var noexecError = regexp.MustCompile(`(fork/exec|cannot start) .*: permission denied|failed to map segment`)

// codeRemedy returns advice for a worker that cannot load a deployment.
func codeRemedy(problem string) string {
	if noexecError.MatchString(problem) {
		return "Its directory is probably mounted with noexec: set TMPDIR in the job to one that allows programs"
	}
	return "If its Python or platform differs from the nodes', copy both into the pool file, start 'coflux pools run', and deploy again"
}

// countJobs returns the number of jobs that the launch has in the latest list.
func (k *check) countJobs() int {
	return len(slices.DeleteFunc(slices.Clone(k.jobs), func(j job) bool { return j.Name != k.launch.JobName }))
}

// awaitStop stops the jobs of the temporary pool, including those that an earlier check has left.
func (k *check) awaitStop(ctx context.Context) (string, bool, error) {
	if k.list(ctx); k.listErr != nil {
		return k.listErr.Error(), false, nil
	}
	var ids []string
	isLive := false
	for _, j := range k.jobs {
		if j.State.HasEnded() || !k.stopping[j.ID] {
			ids = append(ids, j.ID)
		}
		k.stopping[j.ID], isLive = true, isLive || !j.State.HasEnded()
	}
	if isLive {
		k.stop(ctx, ids)
		return "stopping the job", false, nil
	}
	k.listAt = time.Time{} // so that the mesh sees the end
	if k.isSubmitted && k.launch.JobID == "" && len(k.stopping) == 0 {
		return "the engine has never listed " + k.launch.JobName + ": if it exists, cancel it yourself", true, k.step(ctx, false)
	}
	return "no job is left", true, k.step(ctx, false)
}
