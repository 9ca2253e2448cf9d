package machines

import (
	"context"
	"encoding/hex"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

const (
	// maxPoolWait is short enough for a launcher to keep its lease.
	maxPoolWait = pools.PoolLease / 3 * time.Millisecond
	// demandInterval is how often a waiting request computes the demand while work is queued.
	demandInterval = 250 * time.Millisecond
)

// SyncPool serves a launcher.
func SyncPool(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SyncPoolRequest) (*apitype.SyncPoolResponse, error) {
	q := &pools.SyncPool{Workspace: req.WorkspaceID, Name: req.Name, Spec: ParsePoolSpec(req.Spec), Launcher: req.LauncherID, LauncherName: req.LauncherName, Sequence: req.Sequence,
		Submitted: req.Submitted, StartError: req.StartError, Listed: req.Listed, ListError: req.ListError, Release: req.Release}
	for _, job := range req.Jobs {
		q.Jobs = append(q.Jobs, pools.PoolJob{Name: job.Name, ID: job.ID, State: pools.JobState(job.State), Reason: job.Reason, Output: job.Output})
	}
	token := trust.Token{Prefix: trust.APIPrefix, Mesh: s.MeshFingerprints()[0]}
	if req.TokenSeed != "" { // the launcher chooses it, so that a retry gets the same token
		secret, err := hex.DecodeString(req.TokenSeed)
		if err != nil || len(secret) != len(token.Secret) {
			return nil, base.Invalid("tokenSeed", "invalid", "field tokenSeed must be 32 random bytes in hex")
		}
		copy(token.Secret[:], secret)
		q.TokenHash = token.Hash()
	}
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err == nil && req.WaitMs > 0 {
		err = awaitPoolWork(s, w, r, q, min(time.Duration(min(req.WaitMs, math.MaxInt32))*time.Millisecond, maxPoolWait))
	}
	if err != nil {
		return nil, err
	}
	reply, err := s.DecideAsCaller(w, r, q)
	if err == nil {
		err = s.WaitApplied(r.Context(), w)
	}
	if err == nil {
		snap, err = s.State.Read(r.Context(), true)
	}
	if err != nil {
		return nil, err
	}
	v, doc := snap.View, &apitype.SyncPoolResponse{Active: reply.Pool.Active, Stop: reply.Pool.Stop, JobPrefix: reply.Pool.JobPrefix}
	if report, ok := pools.ReportPools(v, q.Workspace, base.MeshTime(v))[q.Name]; ok {
		doc.Launcher, doc.Problems = report.Pool.LauncherName, newPoolProblemDocs(v, report)
	}
	if l := (state.Launch{Pool: q.Name, Number: reply.Pool.Launch}); l.Number != 0 {
		doc.Start = &apitype.NewLaunch{Number: l.Number, Name: l.WorkerName(), JobName: doc.JobPrefix + strconv.Itoa(l.Number), Token: token.Text(),
			Project: v.Project(q.Workspace)}
	}
	return doc, nil
}

func ParsePoolSpec(doc apitype.PoolSpec) state.PoolSpec {
	spec := state.PoolSpec{Driver: doc.Driver, Digest: doc.Digest, Python: doc.Python, Platform: doc.Platform, Provides: doc.Provides, Accepts: doc.Accepts, Resources: state.Amounts{},
		Slots: doc.Concurrency, MaxWorkers: doc.MaxWorkers, MaxPending: doc.MaxPending, TimeLimit: doc.TimeLimitMs, MaxPerDay: doc.MaxPerDayMs,
		IdleTimeout: doc.IdleTimeoutMs, ScaleUpDelay: doc.ScaleUpDelayMs, Check: doc.Check}
	for name, n := range doc.Resources {
		spec.Resources[name] = min(max(n, -1), math.MaxInt64/state.AmountUnit) * state.AmountUnit // the scheduler refuses both bounds
	}
	return spec
}

// awaitPoolWork returns when the request would get the lease or a launch, or after the timeout.
func awaitPoolWork(s *base.Service, w http.ResponseWriter, r *http.Request, q *pools.SyncPool, timeout time.Duration) error {
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return err
	}
	defer done()
	defer func() {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.DecideTimeout + base.ReplyTimeout))
	}()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctx.Err() == nil {
		snap, err := s.State.Read(ctx, true)
		if err != nil {
			break // the decision reports it
		}
		v := snap.View.Watching()
		p := v.Pool(q.Workspace, q.Name)
		if p == nil || p.Launcher == "" {
			break
		}
		if c, isQueued := v.ClassFrom(state.QueuePosition(q.Workspace)); !isQueued || c.Workspace != q.Workspace || p.Launcher != q.Launcher || q.TokenHash == "" {
			_ = v.Changed().Wait(ctx)
		}
		began := time.Now()
		if snap, err = s.State.Read(ctx, true); err == nil && p.Launcher == q.Launcher && q.TokenHash != "" && pools.NeedsSync(snap.View, p, base.MeshTime(snap.View)) {
			break
		}
		clock.Sleep(ctx, max(demandInterval, 20*time.Since(began)))
	}
	return nil
}
