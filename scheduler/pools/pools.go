package pools

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file has the requests about pools. See "Pools" in DESIGN.md.

const (
	// PoolLease is how long a silent launcher keeps its pool, in milliseconds.
	PoolLease = 30_000
	// MaxPoolWorkers is the highest allowed value of PoolSpec.MaxWorkers.
	MaxPoolWorkers = 1000
	// MaxPoolName is the maximum length of the name in a pool file. A worker's name must fit in a tag.
	MaxPoolName = 20
	// CheckPoolSuffix is appended to the name of a pool for the temporary pool that checks it.
	CheckPoolSuffix = "-check"
	// MinTimeLimit leaves a worker time to start and to stop.
	MinTimeLimit = 20 * time.Second
	// MaxPools is the maximum number of pools in a workspace.
	MaxPools = 50
)

// SyncPool registers a pool, renews its launcher's lease, records what the engine reports, and creates
// a launch if one is needed. It is idempotent.
type SyncPool struct {
	Workspace, Name string
	// Spec applies when the launcher gets the lease.
	Spec state.PoolSpec
	// Launcher is random for each process, and Sequence increases with each of its requests.
	Launcher, LauncherName string
	Sequence               int
	// Submitted is the number of a launch for which the driver has returned, with StartError if it failed.
	Submitted  int
	StartError string
	// Listed reports that the launcher has just listed the jobs. It got all of them, or ListError.
	Listed    bool
	Jobs      []PoolJob
	ListError string
	// TokenHash is the hash of an unused token for the next launch, or "" to create none.
	TokenHash string
	// Release gives up the lease.
	Release bool
}

// SyncResponse is the response to SyncPool.
type SyncResponse struct {
	Pool *PoolReply `codec:"po,omitempty"`
}

// PoolReply is the response to SyncPool.
type PoolReply struct {
	// Active reports that the launcher has the lease.
	Active    bool   `codec:"a,omitempty"`
	JobPrefix string `codec:"p,omitempty"`
	// Launch is the number of the launch that has the request's token, or 0.
	Launch int `codec:"l,omitempty"`
	// Stop lists the IDs of the jobs to stop or clean up.
	Stop []string `codec:"s,omitempty"`
}

func (r *SyncPool) Decide(d *core.Decision) (SyncResponse, error) {
	if err := r.check(d); err != nil {
		return SyncResponse{}, err
	}
	old, reply := d.Pool(r.Workspace, r.Name), &PoolReply{}
	switch {
	case old == nil && r.Release:
		return SyncResponse{Pool: reply}, nil
	case old == nil || old.Launcher == "":
		if err := r.takeLease(d, old); err != nil {
			return SyncResponse{}, err
		}
		withoutList := *r // it may predate another launcher's jobs
		withoutList.Listed, withoutList.Jobs = false, nil
		(&poolSync{Decision: d, pool: *d.Pool(r.Workspace, r.Name)}).run(&withoutList, reply)
	case old.Launcher != r.Launcher:
	case r.Sequence <= old.Sequence: // a retry, or a delayed duplicate
		reply.Active, reply.Launch = true, r.launchWithToken(d)
	default:
		(&poolSync{Decision: d, pool: *old}).run(r, reply)
	}
	reply.JobPrefix = d.Pool(r.Workspace, r.Name).JobPrefix()
	return SyncResponse{Pool: reply}, nil
}

func (r *SyncPool) check(d *core.Decision) error {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return err
	}
	if d.Requester != nil && d.LaunchByToken(d.Requester.Token) != nil {
		return core.Refuse(core.CodeForbidden, "the token of a launch cannot run a pool")
	}
	name := r.Name
	if r.Spec.Check {
		name = strings.TrimSuffix(name, CheckPoolSuffix)
	}
	if err := cmp.Or(CheckPoolName(name), CheckPoolSpec(r.Spec)); err != nil {
		return core.Refuse(core.CodeBadRequest, "%s", err)
	}
	if r.Launcher == "" || len(r.Launcher) > 64 || r.TokenHash != "" && !tokenHashPattern.MatchString(r.TokenHash) {
		return core.Refuse(core.CodeBadRequest, "a launcher needs an ID of at most 64 bytes, and a token must be a SHA-256 hash")
	}
	if old := d.Pool(r.Workspace, r.Name); old != nil && old.Spec.Check != r.Spec.Check {
		return core.Refuse(core.CodeBadRequest, "the name %s is used by both a pool and the check of another: rename one of them", r.Name)
	}
	for _, job := range r.Jobs {
		if !slices.Contains(JobStates, job.State) || job.ID == "" || len(job.ID) > MaxJobID {
			return core.Refuse(core.CodeBadRequest, "job %.100q needs an ID of at most %d bytes, and one of the states %v", job.Name, MaxJobID, JobStates)
		}
	}
	return nil
}

func (r *SyncPool) takeLease(d *core.Decision, old *state.Pool) error {
	if old == nil {
		if len(slices.Collect(d.Pools(r.Workspace))) >= MaxPools {
			return core.Refuse(core.CodeBadRequest, "a workspace can have at most %d pools: remove one with 'coflux pools remove'", MaxPools)
		}
		old = &state.Pool{Workspace: r.Workspace, Name: r.Name, ID: strings.ToLower(d.NewID("", 6, func(string) bool { return false }))}
	}
	p := *old
	if p.Spec.Digest != r.Spec.Digest || p.Spec.Check {
		resetFailures(&p)
		p.Python, p.Platform, p.ChangedAt = "", "", d.Now
	}
	p.Spec, p.Launcher, p.LauncherName, p.RenewedAt, p.Sequence = r.Spec, r.Launcher, query.TruncateLine(r.LauncherName), d.Now, r.Sequence
	d.Put(&p)
	return nil
}

// launchWithToken returns the number of the launch that has the request's token, if it may still be
// submitted.
func (r *SyncPool) launchWithToken(d *core.Decision) int {
	if t := d.TokenByHash(r.TokenHash); t != nil {
		if l := d.LaunchByToken(t.ID); l != nil && l.Workspace == r.Workspace && l.Pool == r.Name && l.Outcome == "" && l.StopReason == "" && !l.Submitted {
			return l.Number
		}
	}
	return 0
}

var (
	poolNamePattern  = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)
	tokenHashPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
	pythonPattern    = regexp.MustCompile(`^3\.\d{1,3}(\.\w{1,10})?$`)
)

// PoolSpecError is an invalid value in a pool file.
type PoolSpecError struct{ Key, Problem string }

func (e *PoolSpecError) Error() string { return e.Key + " " + e.Problem }

// CheckPoolName returns a PoolSpecError if a name is not valid for the jobs of every engine.
func CheckPoolName(name string) error {
	if len(name) > MaxPoolName || !poolNamePattern.MatchString(name) {
		return &PoolSpecError{"name", fmt.Sprintf("must have 1 to %d lowercase letters, digits and inner hyphens, unlike %.100q", MaxPoolName, name)}
	}
	return nil
}

// CheckPoolSpec returns a PoolSpecError for the first invalid value.
func CheckPoolSpec(s state.PoolSpec) error {
	invalid := func(key, format string, args ...any) error { return &PoolSpecError{key, fmt.Sprintf(format, args...)} }
	switch {
	case s.Driver == "" || len(s.Driver)+len(s.Digest) > 200:
		return invalid("driver", "must have a short name")
	case s.MaxWorkers < 1 || s.MaxWorkers > MaxPoolWorkers:
		return invalid("max-workers", "must be from 1 to %d", MaxPoolWorkers)
	case s.MaxPending < 1 || s.MaxPending > MaxPoolWorkers:
		return invalid("max-pending", "must be from 1 to %d", MaxPoolWorkers)
	case s.Slots < 1 || s.Slots > 10_000:
		return invalid("concurrency", "must be from 1 to 10000")
	case s.TimeLimit < MinTimeLimit.Milliseconds() || s.TimeLimit > 30*core.DayMillis:
		return invalid("time-limit", "must be from %s to 30 days", MinTimeLimit)
	case s.IdleTimeout < 1000 || s.IdleTimeout > s.TimeLimit/2:
		return invalid("idle-timeout", "must be from 1s to half of time-limit")
	case s.ScaleUpDelay < 0 || s.ScaleUpDelay > core.DayMillis:
		return invalid("scale-up-delay", "must be from 0s to 24h")
	case s.MaxPerDay != 0 && s.MaxPerDay < dailyShare(s.TimeLimit):
		return invalid("max-hours-per-day", "is less than time-limit, which each launch reserves, so no worker could start")
	case s.Python != "" && !pythonPattern.MatchString(s.Python):
		return invalid("python", "must be a version such as \"3.12\"")
	case len(s.Platform) > 100:
		return invalid("platform", "is too long")
	case len(s.Resources) > 20:
		return invalid("resources", "has more than 20 entries")
	}
	for name, amount := range s.Resources {
		if !query.TagNamePattern.MatchString(name) || amount < 0 || amount > query.MaxAmount*state.AmountUnit {
			return invalid("resources", "has an invalid name or amount")
		}
	}
	if err := query.CheckTags(s.Provides); err != nil {
		return invalid("provides", "is invalid: %s", err)
	}
	if err := query.CheckTags(s.Accepts); err != nil {
		return invalid("accepts", "is invalid: %s", err)
	}
	return nil
}

func NextPoolLeaseExpiry(v *state.View) int64 {
	if p := v.OldestPoolLease(); p != nil {
		return p.RenewedAt + PoolLease
	}
	return 0
}

func ExpirePoolLease(d *core.Decision) {
	p := *d.OldestPoolLease()
	p.Launcher = ""
	d.Put(&p)
}

// EnablePool allows or stops the launches of a pool. Enabling it also ends a backoff.
type EnablePool struct {
	Workspace, Name string
	Enabled         bool
}

func (r *EnablePool) Decide(d *core.Decision) (core.NoResponse, error) {
	old, err := FindPool(&d.View, r.Workspace, r.Name)
	if err != nil {
		return core.NoResponse{}, err
	}
	p := *old
	if p.Disabled = !r.Enabled; r.Enabled {
		resetFailures(&p)
	}
	d.Put(&p)
	return core.NoResponse{}, nil
}

// FindPool returns a pool, or an error that lists the existing ones.
func FindPool(v *state.View, workspace, name string) (*state.Pool, error) {
	if p := v.Pool(workspace, name); p != nil {
		return p, nil
	}
	e := core.Refuse(core.CodeNotFound, "this workspace has no pool %.100q", name)
	var names []string
	for p := range v.Pools(workspace) {
		names = append(names, p.Name)
	}
	if e.Hint = "'coflux pools run FILE' creates one"; len(names) > 0 {
		e.Hint = "its pools are: " + strings.Join(names, ", ")
	}
	return nil, e
}

// RemovePool deletes a pool that has no launcher and no workers. Its usage is kept.
type RemovePool struct {
	Workspace, Name string
	// Force abandons the jobs that no launcher has seen end. Their tokens are deleted, so each exits as
	// soon as it starts.
	Force bool
}

func (r *RemovePool) Decide(d *core.Decision) (core.NoResponse, error) {
	p, err := FindPool(&d.View, r.Workspace, r.Name)
	if err != nil {
		return core.NoResponse{}, err
	}
	if p.Launcher != "" {
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "pool " + p.Name + " has a launcher, " + p.LauncherName + ", which would create it again",
			Hint:    "stop that launcher first"}
	}
	s := &poolSync{Decision: d, pool: *p}
	for _, l := range slices.Collect(d.LiveLaunches(p)) {
		if workerOf(&d.View, l) != nil {
			return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
				Message: "worker " + l.WorkerName() + " of pool " + p.Name + " is connected",
				Hint:    "wait until it exits, or stop its job"}
		}
		if !r.Force && l.ClosedAt == 0 {
			remedy := "disable the pool and run its launcher until it has no launches"
			if p.Spec.Check {
				remedy = "run 'coflux pools check' again, which stops it"
			}
			return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
				Message: "the job of launch " + l.WorkerName() + " may still exist",
				Hint:    remedy + ", or leave the job with --force"}
		}
		s.chargeUsage(new(*l))
	}
	for l := range d.Launches(p) {
		deleteLaunch(d, l)
	}
	d.Delete(p)
	return core.NoResponse{}, nil
}

// DeletePools deletes at most limit rows of the pools of an archived workspace.
func DeletePools(d *core.Decision, workspace string, limit int) (used int, done bool) {
	for p := range d.Pools(workspace) {
		for l := range d.Launches(p) {
			if used >= limit {
				return used, false
			}
			deleteLaunch(d, l)
			used++
		}
		d.Delete(p)
	}
	return used, true
}
