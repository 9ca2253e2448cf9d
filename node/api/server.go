package api

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// Config is what a Server needs of its node. All methods and functions may be called at once from many goroutines and return when ctx ends. Their
// error is an *Error, one of ctx, or anything else, which is answered as internal.
type Config struct {
	State   State
	Archive Archive
	Nodes   Nodes
	Modules Modules
	Logs    Entries
	Metrics Metrics
	Blobs   Blobs
	Secrets Secrets
	// Project is the one of requests that name none.
	Project string
	// HashSeed returns the PYTHONHASHSEED of the mesh. It may be nil.
	HashSeed func() uint32
	// StoreValue makes a value of a JSON text: a small one as it is, a large one as a blob that is stored on return.
	StoreValue func(ctx context.Context, json []byte) (state.Value, error)
	// ReadsStream says that a client wants an item of a stream, until the returned function is called. Only the leader can tell the task, so the
	// error of the other nodes makes the server pass the request on to it.
	ReadsStream func(stream string, item int64) (over func(), err error)
	// Looks gives what knows the looks of triggers. That is the leader, so the error of the other nodes is that of ReadsStream.
	Looks func() (Looks, error)
	// AttachWorker serves the connection of an agent-only process until it or ctx ends.
	AttachWorker func(ctx context.Context, project string, conn *websocket.Conn)
	// Trace gives the stages of an execution that this node remembers.
	Trace func(execution string) []apitype.TraceEvent
	// Backup writes a backup; an error before the first byte is a refusal.
	Backup func(ctx context.Context, w io.Writer, q apitype.BackupQuery) error
	// ReplaceSecret gives the mesh another secret, and returns its new first token if there was one.
	ReplaceSecret func(ctx context.Context) (string, error)

	Logger hclog.Logger
	// Version of the program, shown to clients.
	Version string
	// AllowedHosts are names and addresses (without port) that this node may be called, beside loopback, *.localhost and
	// the address that a connection arrived at.
	AllowedHosts []string
	// AllowedOrigins are patterns (ValidOrigin) of origins whose web pages may read and change things here, beside the page
	// that this node serves itself.
	AllowedOrigins []string
	// NeedsToken refuses requests without a token, but for a few that are open to all.
	NeedsToken bool
	// Meshes are what clients recognise the mesh by. The first one is the present one, which is a part of each new token, and the others are
	// those of earlier secrets. May be nil where no tokens are made.
	Meshes func() []trust.Fingerprint
	// Signed tells whether a token was made with the data directory of a node. May be nil.
	Signed func(trust.Token) bool
	// Authority is the certificate (PEM) by which clients that know the mesh by a fingerprint recognise its nodes.
	Authority func(trust.Fingerprint) []byte
	// SuperTokenHash is the SHA-256, in hex, of the token that may do what permSuper says; empty: no token may.
	SuperTokenHash string
	// Profile opens /debug/pprof.
	Profile bool
	// Audit keeps who did what. May be nil.
	Audit *audit.Log
	// Prometheus answers GET /metrics without a run or an execution. May be nil.
	Prometheus http.Handler
	// Page answers what is no route: the web page. May be nil.
	Page http.Handler
}

// Server answers HTTP requests. It is stateless: it asks its node for whatever it has to know.
type Server struct {
	Config
	hosts   map[string]bool
	handler http.Handler

	// stop ends long polls and streams; open counts them.
	stop context.Context
	end  context.CancelFunc
	mu   sync.Mutex // guards adding to open against Stop
	open sync.WaitGroup

	streams   streams
	providers *openid.Providers
	// unprovenBytes is bounded by maxUnproven.
	unprovenBytes atomic.Int64
}

// New makes a server.
func New(c Config) *Server {
	if c.Meshes == nil {
		c.Meshes = func() []trust.Fingerprint { return []trust.Fingerprint{{}} }
	}
	s := &Server{Config: c, hosts: map[string]bool{}}
	for _, h := range c.AllowedHosts {
		name := hostName(h)
		ip, err := netip.ParseAddr(name)
		if name == "" || err == nil && ip.IsUnspecified() {
			continue // "any address" is no name
		}
		s.hosts[name] = true
	}
	s.stop, s.end = context.WithCancel(context.Background())
	s.providers = openid.New(s.stop)
	s.handler = s.noted(s.guarded(s.mux()))
	return s
}

// Handler answers requests.
func (s *Server) Handler() http.Handler { return s.handler }

// HTTPServer gives a server with the limits that a port open to others needs. Shut it down after Stop.
func (s *Server) HTTPServer() *http.Server {
	return &http.Server{
		Handler:           s.handler,
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       60 * time.Second,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          s.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
}

// Stop ends long polls and streams and waits for them. Ordinary requests are still answered.
func (s *Server) Stop() {
	s.mu.Lock()
	s.end()
	s.mu.Unlock()
	s.open.Wait()
}

// lasting gives the context of a request that may take long: it ends with the request, with Stop, or when the token of the request gives
// no access any more. done has to be called.
func (s *Server) lasting(r *http.Request) (ctx context.Context, done func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stop.Err() != nil {
		return nil, nil, &apitype.Error{Code: scheduler.CodeUnavailable, Message: "this node is stopping", Hint: "try again, or ask another node"}
	}
	s.open.Add(1)
	ctx, cancel := context.WithCancel(r.Context())
	unhook := context.AfterFunc(s.stop, cancel)
	switch by := PrincipalOf(ctx); {
	case by.Signed:
		text := s.bearer(r)
		s.open.Go(func() { s.whileSigned(ctx, text, cancel) })
	case by.Token != "" || by.Issuer != "":
		s.open.Go(func() { s.whileValid(ctx, by, cancel) })
	}
	return ctx, func() { unhook(); cancel(); s.open.Done() }, nil
}
