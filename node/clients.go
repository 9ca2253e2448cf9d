package node

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/docs"
	"github.com/coflux-mesh/coflux/node/mesh/recovery"
	"github.com/coflux-mesh/coflux/node/overview"
	"github.com/coflux-mesh/coflux/node/storage/streams"
	"github.com/coflux-mesh/coflux/node/ui"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/node/worker"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// newAPI creates the HTTP API server and connects it to the node's components.
func newAPI(n *Node) *api.Server {
	backup := recovery.Saver{
		Store:      n.store,
		Router:     n.router,
		Blobs:      n.blobs,
		Referenced: n.blobJobs.Referenced,
		Archive:    n.archive,
		ClusterID:  n.host.ClusterID,
		Version:    n.cfg.Version,
		Scratch:    n.dir.Path(),
		Log:        n.log,
	}
	return api.New(base.Config{
		State:      replica{n},
		Archive:    n.archive,
		RunIndex:   n.runIndex,
		Nodes:      n.overview,
		Modules:    n.modules,
		Logs:       n.logs,
		Metrics:    n.metrics,
		Blobs:      n.pickles,
		HashJoined: n.pickles.Hash,
		ResolveSecret: func(v *state.View, workspace, name string) apitype.WorkerSecret {
			return apitype.WorkerSecret(n.resolveSecret(v, workspace, name))
		},
		Secrets:              n.keys.Vault,
		UnsealValue:          n.keys.UnsealValue,
		Project:              n.cfg.Project,
		HashSeed:             n.hashSeed,
		StoreValue:           values.Store{Blobs: n.blobs}.StoreJSON,
		ReleaseUploads:       n.blobJobs.ReleaseUploads,
		ParseCall:            agent.ClientCall,
		RegisterStreamReader: n.notifyStreamRead,
		TriggerPoller:        n.poller,
		FullDisks:            n.voterDisks.Full,
		Loads:                n.overview.Loads,
		CheckRun:             n.checkRun,
		Scratch:              n.store.Scratch,
		Retention:            n.leaderRetention,
		AttachWorker:         n.attachWorker,
		Trace:                n.trace.Events,
		Backup: func(ctx context.Context, w io.Writer, q apitype.BackupQuery) error {
			err := backup.Save(ctx, w, q)
			if err == nil {
				n.overview.RecordBackup()
			}
			return err
		},
		ReplaceSecret:    n.rotator.Rotate,
		Logger:           n.log.Named("http"),
		Version:          n.cfg.Version,
		Audit:            n.audit,
		Profile:          n.cfg.Profile,
		SuperTokenHash:   n.cfg.SuperTokenHash,
		AllowedHosts:     append([]string{n.cfg.Name, n.cfg.Bind, n.cfg.Advertise}, n.cfg.AllowHosts...),
		IsStopping:       n.stopping.Load,
		NeedsToken:       n.cfg.Secured() || n.cfg.TestClock != nil,
		PauseSchedules:   n.cfg.PauseSchedules,
		IsSignedToken:    n.keys.IsAdminToken,
		MeshFingerprints: n.keys.Fingerprints,
		CACertificate:    n.keys.Authority,
		AllowedOrigins:   n.cfg.AllowOrigins,
		UI:               uiHandler(),
		Prometheus:       n.metricsHandler(),
	})
}

// newOverview creates the component that reports on all nodes of the mesh.
func newOverview(n *Node) *overview.Nodes {
	return &overview.Nodes{
		Config:        &n.cfg,
		Store:         n.store,
		Gossip:        n.gossip,
		Host:          n.host,
		Coord:         n.coord,
		Members:       n.members,
		Peers:         n.peers,
		Router:        n.router,
		Health:        n.health,
		VoterDisks:    n.voterDisks,
		Log:           n.log,
		Disk:          n.disk,
		Audit:         n.audit,
		WorkerReports: &n.workerReports,
		Modules:       n.modules,
		Load:          n.load,
		Retention:     n.retention.Load,
	}
}

// uiHandler serves the web UI and the documentation.
func uiHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", ui.Handler())
	docsHandler := docs.Handler()
	for _, route := range docs.Routes {
		mux.Handle(route, docsHandler)
	}
	return mux
}

// replica exposes the mesh's state to the HTTP API.
type replica struct{ *Node }

// Decide submits a request to the leader.
func (r replica) Decide(ctx context.Context, q core.Request) (core.Reply, error) {
	return r.router.Decide(ctx, q)
}

// Read returns this node's current state if stale is set, and otherwise a state that includes
// everything committed before the call.
func (r replica) Read(ctx context.Context, stale bool) (base.ReadResult, error) {
	if stale {
		view, age, err := r.stale.View()
		return base.ReadResult{View: view, StaleFor: age}, err
	}
	view, err := r.router.LinearizableView(ctx)
	return base.ReadResult{View: view}, err
}

// notifyStreamRead notifies a stream's writer that a client of this node is waiting for an item.
// This node must be the leader.
func (n *Node) notifyStreamRead(stream string, item int64) (done func(), err error) {
	l := n.coord.Leader()
	if l == nil {
		return nil, n.lagError()
	}
	reader := "client " + rand.Text()
	l.Agents.HandleStreamDemand(reader, nil, &wire.StreamDemand{Stream: stream, Item: item})
	return func() { l.Agents.HandleStreamDemand(reader, nil, &wire.StreamDemand{Stream: stream, Item: -1}) }, nil
}

// poller returns the leader, or an error if this node is not the leader.
func (n *Node) poller() (base.Poller, error) {
	if l := n.coord.Leader(); l != nil {
		return wakingPoller{l, n}, nil
	}
	return nil, n.lagError()
}

// checkRun implements base.CheckFunc.
func (n *Node) checkRun(ctx context.Context, q scheduler.RunCheck) (*apitype.RunCheck, error) {
	l := n.coord.Leader()
	if l == nil {
		return nil, n.lagError()
	}
	n.wakeWorkspace(ctx, q.Workspace)
	report, node, err := l.CheckRun(ctx, q)
	if err != nil {
		return nil, err
	}
	result := &apitype.RunCheck{RunID: q.Run, Status: string(report.Status), Message: report.Message, Node: node}
	if report.Step != 0 {
		result.StepID = state.StepID{Run: q.Run, Number: report.Step}.String()
	}
	return result, nil
}

// attachWorker serves the connection of an agent-only process until it ends.
func (n *Node) attachWorker(ctx context.Context, project string, conn *websocket.Conn) {
	if err := worker.Relay(ctx, project, base.PrincipalFromContext(ctx), wire.NewSocketConn(conn), n.router.Open, n.streams(), &n.workerReports); err != nil {
		n.log.Debug("worker stream ended", "error", err)
	}
}

func (n *Node) streams() streams.Source {
	return streams.Source{Store: n.store, LinearizableView: n.router.LinearizableView, Archive: n.archive}
}

// lagError returns an error that explains why this node is behind the others.
func (n *Node) lagError() error { return base.BehindError(n.disk.CheckSpace(false)) }
