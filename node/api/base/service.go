package base

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/internal/lrucache"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// Config holds the dependencies of a Service. All methods and functions must be safe for concurrent
// use and return when ctx is done. They may return an *Error or a context error; any other error is
// reported as internal.
type Config struct {
	State   State
	Archive Archive
	// RunIndex is shared with the node. If it is nil, the server has its own.
	RunIndex *runindex.Index
	Nodes    Nodes
	Modules  Modules
	Logs     Entries
	Metrics  Metrics
	Blobs    Blobs
	// HashJoined returns the SHA-256 of what a joined key downloads, and makes it a key of Blobs. It
	// may be nil.
	HashJoined func(ctx context.Context, joinedKey string) (string, error)
	Secrets    Secrets
	// UnsealValue decrypts a value that contains a secret.
	UnsealValue func(sealed []byte) (string, error)
	// ResolveSecret returns a secret as an execution would get it.
	ResolveSecret func(v *state.View, workspace, name string) apitype.WorkerSecret
	// Project is the default project for requests that do not specify one.
	Project string
	// HashSeed returns the PYTHONHASHSEED of the mesh. It may be nil.
	HashSeed func() uint32
	// StoreValue converts JSON to a value. A small value is kept inline; a large one is stored as a
	// blob before StoreValue returns.
	StoreValue func(ctx context.Context, json []byte) (state.Value, error)
	// ReleaseUploads ends the claims with the given names on all nodes. It may be nil.
	ReleaseUploads func(ctx context.Context, names []string) error
	// ParseCall converts the options of a call from the form in which Python sends them. If code is
	// not nil, the call runs it.
	ParseCall func(options json.RawMessage, code *state.SentCode) (*calls.SubmitStep, error)
	// RegisterStreamReader registers a client's demand for an item of a stream until the returned
	// function is called. Only the leader can notify the task, so other nodes return an error that
	// makes the server forward the request to the leader.
	RegisterStreamReader func(stream string, item int64) (release func(), err error)
	// TriggerPoller returns the trigger poller. Only the leader has one, so other nodes return the
	// same error as for RegisterStreamReader.
	TriggerPoller func() (Poller, error)
	CheckRun      CheckFunc
	// Scratch returns a private copy of this node's replica.
	Scratch func() *state.Scratch
	// FullDisks, if set, returns the names of the voters whose full disks explain a missing quorum.
	FullDisks func(context.Context) []string
	// Loads, if set, returns the nodes and workers with their IDs, names and loads. It is cheaper than Nodes.List.
	Loads func(context.Context) []apitype.Node
	// Retention is available only on the leader, like TriggerPoller.
	Retention func() (Retention, error)
	// AttachWorker serves the connection of an agent-only process until the connection closes or
	// ctx is done.
	AttachWorker func(ctx context.Context, project string, conn *websocket.Conn)
	// Trace returns the stages of an execution that this node has recorded.
	Trace func(execution string) []apitype.TraceEvent
	// Backup writes a backup. If it returns an error before writing the first byte, the client
	// receives that error as a refusal.
	Backup func(ctx context.Context, w io.Writer, q apitype.BackupQuery) error
	// ReplaceSecret replaces the mesh secret. If the mesh had an initial token, it returns the new
	// one.
	ReplaceSecret func(ctx context.Context) (string, error)

	Logger hclog.Logger
	// Version is the program version reported to clients.
	Version string
	// AllowedHosts lists the host names and addresses (without port) that this node accepts, in
	// addition to loopback, *.localhost and the local address of the connection.
	AllowedHosts []string
	// AllowedOrigins lists patterns (see ValidOrigin) of the origins whose pages have read and
	// write access, in addition to the node's own web UI.
	AllowedOrigins []string
	// IsStopping reports whether the node is draining before it stops. May be nil.
	IsStopping func() bool
	// NeedsToken makes the server refuse requests without a token, except on a few public routes.
	NeedsToken bool
	// PauseSchedules makes the new schedules and triggers of a deployment start paused.
	PauseSchedules bool
	// MeshFingerprints returns the fingerprints by which clients identify the mesh. The first is
	// the current one, which is part of every new token; the others belong to earlier secrets. It
	// may be nil if no tokens are created.
	MeshFingerprints func() []trust.Fingerprint
	// IsSignedToken reports whether a token was created using the data directory of a node. It may
	// be nil.
	IsSignedToken func(trust.Token) bool
	// CACertificate returns the CA certificate (PEM) for a mesh fingerprint. Clients use it to
	// verify the nodes of the mesh.
	CACertificate func(trust.Fingerprint) []byte
	// SuperTokenHash is the hex-encoded SHA-256 of the token that grants PermSuper. If it is empty,
	// no token does.
	SuperTokenHash string
	// Profile enables /debug/pprof.
	Profile bool
	// Audit is the audit log. It may be nil.
	Audit *audit.Log
	// Prometheus serves GET /metrics requests that do not specify a run or execution. It may be
	// nil.
	Prometheus http.Handler
	// UI serves the web UI on all paths that are not API routes. It may be nil.
	UI http.Handler
}

// Service is what every handler gets: the dependencies of the API, and the state that requests share.
type Service struct {
	Config
	hosts map[string]bool

	// stopCtx is cancelled to end long polls and streams; longRequests counts them.
	stopCtx      context.Context
	cancelStop   context.CancelFunc
	mu           sync.Mutex // serializes longRequests.Add with Stop
	longRequests sync.WaitGroup

	Streams   streams
	Providers *openid.Providers
	Budget    *Budget
	// LogSearches keeps searches across runs from slowing down running work.
	LogSearches Pacer

	Guard       tokenGuard
	bundleScans lrucache.Cache[string, []bundle.Credentials] // by blob key
	CodeLists   lrucache.Cache[string, CodeList]             // by workspace
}

// NewService returns a new Service.
func NewService(c Config) *Service {
	if c.MeshFingerprints == nil {
		c.MeshFingerprints = func() []trust.Fingerprint { return []trust.Fingerprint{{}} }
	}
	s := &Service{Config: c, hosts: map[string]bool{}, Budget: NewBudget(), LogSearches: NewPacer()}
	for _, h := range c.AllowedHosts {
		name := HostName(h)
		ip, err := netip.ParseAddr(name)
		if name == "" || err == nil && ip.IsUnspecified() {
			continue // a wildcard address is not a host name
		}
		s.hosts[name] = true
	}
	s.stopCtx, s.cancelStop = context.WithCancel(context.Background())
	s.Guard = tokenGuard{c.Blobs, s}
	s.Blobs = s.Guard
	s.bundleScans = lrucache.New[string, []bundle.Credentials](maxScannedBundles)
	s.CodeLists = lrucache.New[string, CodeList](maxCodeLists)
	if s.RunIndex == nil {
		s.RunIndex = runindex.New(c.Archive)
	}
	s.Providers = openid.New(s.stopCtx)
	return s
}

// Stop ends long polls and streams and waits for them to return. Regular requests are still served.
func (s *Service) Stop() {
	s.mu.Lock()
	s.cancelStop()
	s.mu.Unlock()
	s.longRequests.Wait()
}

// BeginLongRequest returns the context for a long-lived request. The context is cancelled when the
// request ends, Stop is called, or the request's token stops granting access. The caller must call
// done.
func (s *Service) BeginLongRequest(r *http.Request) (ctx context.Context, done func(), err error) {
	// A request that waits must not delay the parsing of others. But most of a large body may be
	// parsed only after the wait.
	if !HasTrait(r, StateBody) {
		RequestBody(r).EndParsing()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopCtx.Err() != nil {
		return nil, nil, &apitype.Error{Code: core.CodeUnavailable, Message: "this node is stopping", Hint: "try again, or use another node"}
	}
	s.longRequests.Add(1)
	ctx, cancel := context.WithCancel(r.Context())
	unregister := context.AfterFunc(s.stopCtx, cancel)
	switch principal := PrincipalFromContext(ctx); {
	case principal.Signed:
		token := s.requestToken(r)
		s.longRequests.Go(func() { s.watchSignedToken(ctx, token, cancel) })
	case principal.Token != "" || principal.Issuer != "":
		s.longRequests.Go(func() { s.watchToken(ctx, principal, cancel) })
	}
	return ctx, func() { unregister(); cancel(); s.longRequests.Done() }, nil
}

const (
	// APIVersion is the version of the API. FullVersion is the same version in the format that its
	// clients expect.
	APIVersion  = compat.APIVersion
	FullVersion = "0.11.0"
)

const (
	// WorkerCodeWait is how long WorkerCode waits for a change. Nothing signals that the last execution
	// of an old version has ended, so this is also how soon a worker learns of that.
	WorkerCodeWait = 30 * time.Second
	// CodeDemandInterval is the minimum time between two reads of the demand for a waiting worker.
	CodeDemandInterval = 250 * time.Millisecond
	// CodeListTTL is how long a list of versions is reused, unless the deployments or variables change.
	CodeListTTL = 10 * time.Second
	// maxCodeLists is the number of workspaces whose lists are cached.
	maxCodeLists = 64
)

// CodeList holds the versions that workers keep imported, with what they depend on.
type CodeList struct {
	Versions    map[string]apitype.WorkerVersion
	Digest      string
	Deployments []*state.Deployment // every write of a row makes a new one
	Env         string
	MadeAt      time.Time
}
