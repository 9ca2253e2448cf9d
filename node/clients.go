package node

import (
	"context"
	"crypto/rand"
	"net/http"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/docs"
	"github.com/coflux-mesh/coflux/node/mesh/recovery"
	"github.com/coflux-mesh/coflux/node/storage/streams"
	"github.com/coflux-mesh/coflux/node/telemetry/prom"
	"github.com/coflux-mesh/coflux/node/ui"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/node/worker"
	"github.com/coflux-mesh/coflux/scheduler"
)

// newAPI makes the HTTP interface, and connects it to the parts of the node.
func newAPI(n *Node) *api.Server {
	backup := recovery.Saver{
		Store:   n.store,
		Router:  n.router,
		Blobs:   n.blobs,
		Named:   n.blobJobs.Named,
		Archive: n.archive,
		Cluster: n.host.ClusterID,
		Version: n.cfg.Version,
		Scratch: n.dir.Path(),
		Log:     n.log,
	}
	return api.New(api.Config{
		State:          replica{n},
		Archive:        n.archive,
		Nodes:          nodes{n},
		Modules:        n.modules,
		Logs:           n.logs,
		Metrics:        n.metrics,
		Blobs:          n.blobs,
		Secrets:        n.keys.Vault,
		Project:        n.cfg.Project,
		HashSeed:       n.hashSeed,
		StoreValue:     agent.Values{Blobs: n.blobs}.Text,
		ReadsStream:    n.readsStream,
		Looks:          n.looks,
		AttachWorker:   n.attachWorker,
		Trace:          n.trace.Of,
		Backup:         backup.Save,
		ReplaceSecret:  n.replacer.Replace,
		Logger:         n.log.Named("http"),
		Version:        n.cfg.Version,
		Audit:          n.audit,
		Profile:        n.cfg.Profile,
		SuperTokenHash: n.cfg.SuperTokenHash,
		AllowedHosts:   append([]string{n.cfg.Name, n.cfg.Bind, n.cfg.Advertise}, n.cfg.AllowHosts...),
		NeedsToken:     n.cfg.secured(),
		Signed:         n.keys.Signed,
		Meshes:         n.keys.Meshes,
		Authority:      n.keys.Authority,
		AllowedOrigins: n.cfg.AllowOrigins,
		Page:           pages(),
		Prometheus:     prom.Handler(n.log.Named("prometheus"), n.executions, n.figures(), n.trace.Commits),
	})
}

// pages serves the web page and the documentation.
func pages() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", ui.Handler())
	reference := docs.Handler()
	mux.Handle("/docs/", reference)
	mux.Handle("/openapi.json", reference)
	return mux
}

// replica is the state of the mesh, for the HTTP interface.
type replica struct{ *Node }

// Decide gives a request to the leader.
func (r replica) Decide(ctx context.Context, q scheduler.Request) (scheduler.Reply, error) {
	return r.router.Decide(ctx, q)
}

// Read gives the state that this node holds now (stale), or one that has everything that was committed before the call.
func (r replica) Read(ctx context.Context, stale bool) (api.Reading, error) {
	if stale {
		view, age, err := r.staleView()
		return api.Reading{View: view, StaleFor: age}, err
	}
	view, err := r.router.Linear(ctx)
	return api.Reading{View: view}, err
}

// readsStream tells the writer of a stream that a client of this node, which has to lead, wants an item.
func (n *Node) readsStream(stream string, item int64) (over func(), err error) {
	l := n.coord.Leader()
	if l == nil {
		return nil, n.lag()
	}
	reader := "client " + rand.Text()
	l.Agents.Wanted(reader, nil, &wire.Wanted{Stream: stream, Item: item})
	return func() { l.Agents.Wanted(reader, nil, &wire.Wanted{Stream: stream, Item: -1}) }, nil
}

// looks gives the leader, if that is this node.
func (n *Node) looks() (api.Looks, error) {
	if l := n.coord.Leader(); l != nil {
		return l, nil
	}
	return nil, n.lag()
}

// attachWorker serves the connection of an agent-only process until it ends.
func (n *Node) attachWorker(ctx context.Context, project string, conn *websocket.Conn) {
	if err := worker.Relay(ctx, project, api.PrincipalOf(ctx), wire.NewSocketConn(conn), n.router.Open, n.streams()); err != nil {
		n.log.Debug("stream of a worker ended", "error", err)
	}
}

func (n *Node) streams() streams.Source {
	return streams.Source{Store: n.store, Fresh: n.router.Linear, Archive: n.archive}
}

// lag says why this node is behind the others.
func (n *Node) lag() error { return api.Behind(n.disk.Room(false)) }
