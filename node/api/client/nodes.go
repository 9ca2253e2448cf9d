package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Nodes is the mesh as one node sees it.
type Nodes struct {
	Leader *string `json:"leader"` // node id
	Quorum bool    `json:"quorum"` // whether a majority of the voters can be reached
	Term   uint64  `json:"term"`
	Index  uint64  `json:"index"` // of the newest change that the node has
	// Paused says that nothing starts in the whole mesh, because it was recovered or restored and nobody has resumed it yet.
	Paused bool `json:"paused,omitempty"`
	// Insecure says that this node lets clients in from other machines without a token.
	Insecure bool `json:"insecure,omitempty"`
	// Survives is how many more nodes the mesh may lose at once, Standing says it in a sentence that the mesh begins.
	Survives int    `json:"survives"`
	Standing string `json:"standing"`
	Nodes    []Node `json:"nodes"`
	// Faults are what is wrong with machines and their network while the mesh still works.
	Faults []Fault `json:"faults,omitempty"`
	// Drains are the nodes and workers that take no new work because a person has said so, by name.
	Drains map[string]Drain `json:"drains,omitempty"`
}

// NameOf gives the name of the node with an id. Any other text is taken for a name.
func (n Nodes) NameOf(node string) string {
	for _, one := range n.Nodes {
		if one.ID == node {
			return one.Name
		}
	}
	return node
}

// Drain says who keeps new work away from a node or worker, and how far that is.
type Drain struct {
	At int64  `json:"at"` // ms
	By string `json:"by,omitempty"`
	// Busy is how many executions still run there. Durable ones that only wait do not count, because they go on elsewhere when the node stops.
	Busy int `json:"busy"`
	// Runs are the ids of up to five runs to which these belong, if the caller may see them.
	Runs []string `json:"runs,omitempty"`
	// Project and Workspace are those that it serves.
	Project   string `json:"-"`
	Workspace string `json:"-"`
}

// Fault is something wrong with a node, as some node sees it.
type Fault struct {
	// Kind is time if the time of the mesh differs from the clocks, and clock if the clocks of machines differ. The others are for people.
	Kind  string `json:"kind"`
	Node  string `json:"node"`  // id
	Text  string `json:"text"`  // a sentence that names the node and the remedy
	Since int64  `json:"since"` // ms
}

// RoleOther is the role of a node that knows the secret of this mesh and belongs to another one.
const RoleOther = "other mesh"

// Node is one member of the mesh.
type Node struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address"` // for gossip
	HTTP    string `json:"http"`    // the address for clients
	Peer    string `json:"peer"`    // the address for other nodes
	Role    string `json:"role"`    // leader, voter, replica, none or "other mesh" (RoleOther)
	State   string `json:"state"`   // alive, suspect or gone
	Version string `json:"version"`
	// Python is the version of the node's interpreter, Platform its machine and C library, as "x86_64 glibc 2.36". Both are empty if it runs no Python.
	Python   string `json:"python,omitempty"`
	Platform string `json:"platform,omitempty"`
	Slots    *int   `json:"slots"` // executions that may run at once; null if the node did not answer in time
	Used     *int   `json:"used"`  // slots that are taken
	// DiskFull says that the node takes no more values, files and log lines.
	DiskFull bool `json:"diskFull,omitempty"`
	// Divided says that the replicas of the state differ, as the node sees it, and that no majority agrees on one.
	Divided bool `json:"divided,omitempty"`
	// Leaving says what the removal of the node waits for, if a person has removed it.
	Leaving string `json:"leaving,omitempty"`
	// Draining says that the node takes no new work, because it is being stopped or removed.
	Draining bool         `json:"draining,omitempty"`
	Modules  []NodeModule `json:"modules"`
	Project  string       `json:"-"`     // of its workspace
	Self     bool         `json:"self"`  // it is the node that answers
	Since    int64        `json:"since"` // ms
	// SilentSince is since when the mesh is out of contact with what runs there, ms; nil while it is not.
	SilentSince *int64 `json:"silentSince,omitempty"`
	// Past says that it has been away for a day and has no vote, so lists leave it out. It takes part again if it comes back.
	Past bool `json:"past,omitempty"`
	// Resources are what tasks can need of it, by name.
	Resources map[string]ResourceUse `json:"resources,omitempty"`
	// Machine is how busy the machine is, with all that runs on it; left out if the node did not say it.
	Machine *MachineUse `json:"machine,omitempty"`
	// Workspace is the one that the node serves, Provides are its tags.
	Workspace string              `json:"workspace,omitempty"`
	Provides  map[string][]string `json:"provides,omitempty"`
	// Hidden says that the node serves a workspace that the caller may not see, so its modules and tags are left out.
	Hidden bool `json:"hidden,omitempty"`
}

// ResourceUse is how much there is of a resource, and how much of it executions have for themselves. Memory is in bytes, and includes what they are expected to use.
type ResourceUse struct {
	Has  float64 `json:"has"`
	Used float64 `json:"used"`
}

// MachineUse is how busy a machine is. Sizes are bytes.
type MachineUse struct {
	CPU         []int `json:"cpu"`    // percent of all processors, in each of the last 60 minutes, the latest last
	Memory      []int `json:"memory"` // likewise
	MemoryUsed  int64 `json:"memoryUsed"`
	MemoryTotal int64 `json:"memoryTotal"`
	DiskUsed    int64 `json:"diskUsed"` // of the disk with the node's data
	DiskTotal   int64 `json:"diskTotal"`
}

// NodeModule is a Python module on a node.
type NodeModule struct {
	Name    string  `json:"name"`
	Targets int     `json:"targets"`
	Error   *string `json:"error"`
	Serving bool    `json:"serving"`
	// Refused are sentences about targets of the module that cannot be served.
	Refused []string `json:"refused,omitempty"`
	// Plain are the functions, as MODULE/FUNCTION, of a module that has no tasks and no workflows.
	Plain []string `json:"plain,omitempty"`
}

// Nodes lists the members. It needs no quorum.
func (c *Client) Nodes(ctx context.Context) (Document[Nodes], error) {
	return read[Nodes](ctx, c, "/api/nodes", nil)
}

// LoseNode states that the machine of a node, which is out of contact, is off.
func (c *Client) LoseNode(ctx context.Context, node string) error {
	return c.change(ctx, "/api/lose_node", map[string]any{"node": node}, nil)
}

// DrainNode keeps new work away from a node or worker, named by its id or name. With back, it takes work again.
func (c *Client) DrainNode(ctx context.Context, node string, back bool) error {
	return c.change(ctx, "/api/drain_node", map[string]any{"node": node, "back": back}, nil)
}

// SetLease changes how long work may be out of contact, unless its task says otherwise.
func (c *Client) SetLease(ctx context.Context, lease time.Duration) error {
	return c.change(ctx, "/api/set_lease", map[string]any{"lease": lease.Milliseconds()}, nil)
}

// JoinToken lets machines join the mesh.
type JoinToken struct {
	Token string `json:"token"`
	// Join is the address for --join.
	Join      string `json:"join"`
	Uses      int    `json:"uses"`
	ExpiresAt int64  `json:"expiresAt"` // seconds
}

// CreateJoinToken makes a token with which so many machines can join the mesh.
func (c *Client) CreateJoinToken(ctx context.Context, uses int, ttl time.Duration) (doc Document[JoinToken], err error) {
	reply, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/create_join_token", idempotent: true, body: map[string]any{"uses": uses, "ttl": int64(ttl / time.Second)}})
	if err != nil {
		return doc, err
	}
	doc.Raw = reply.body
	return doc, json.Unmarshal(reply.body, &doc.Value)
}

// Resume lets work start again in a mesh that was recovered or restored.
func (c *Client) Resume(ctx context.Context) error {
	return c.change(ctx, "/api/resume", map[string]any{}, nil)
}

// Removal is how far the removal of a node is.
type Removal struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Removed  bool   `json:"removed"`
	Stays    bool   `json:"stays,omitempty"` // nobody has it removed, or not any more
	WaitsFor string `json:"waitsFor,omitempty"`
	Survives int    `json:"survives"`
	Standing string `json:"standing"`
}

// RemoveNode begins the removal of a node, named by its id or name. destroyed states that its data is lost.
func (c *Client) RemoveNode(ctx context.Context, node string, destroyed bool) (Document[Removal], error) {
	return c.removal(ctx, map[string]any{"node": node, "destroyed": destroyed})
}

// RemovalOf tells how far the removal of a node is.
func (c *Client) RemovalOf(ctx context.Context, node string) (Document[Removal], error) {
	return c.removal(ctx, map[string]any{"node": node, "action": "look"})
}

// KeepNode cancels the removal of a node that has not left yet.
func (c *Client) KeepNode(ctx context.Context, node string) (Document[Removal], error) {
	return c.removal(ctx, map[string]any{"node": node, "action": "cancel"})
}

func (c *Client) removal(ctx context.Context, body map[string]any) (doc Document[Removal], err error) {
	reply, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/remove_node", idempotent: true, body: body})
	if err != nil {
		return doc, err
	}
	doc.Raw = reply.body
	return doc, json.Unmarshal(reply.body, &doc.Value)
}

// Discovery is what a node says of itself and of its client.
type Discovery struct {
	Version    string              `json:"version"`     // of the interface
	APIVersion string              `json:"api_version"` // what the header X-API-Version has to say, if it is sent
	Node       string              `json:"node"`        // the version of the program
	Who        string              `json:"who"`         // the caller, for people; anonymous without a token
	Role       string              `json:"role"`        // that of the caller's token
	Access     map[string][]string `json:"access"`      // workspaces: patterns of those that the caller may see
}

// Discover asks for the node's version.
func (c *Client) Discover(ctx context.Context) (Document[Discovery], error) {
	return read[Discovery](ctx, c, "/api/discover", nil)
}

// Healthz is nil while the node's process answers.
func (c *Client) Healthz(ctx context.Context) error {
	_, err := c.withRetries(ctx, call{method: http.MethodGet, path: "/healthz"})
	return err
}

// Readyz is nil once a leader is known and the node's copy has caught up. It is sent once.
func (c *Client) Readyz(ctx context.Context) error {
	_, err := c.withRetries(ctx, call{method: http.MethodGet, path: "/readyz"})
	var refused *Error
	var doc struct{ Reason string }
	if errors.As(err, &refused) && json.Unmarshal([]byte(refused.Message), &doc) == nil && doc.Reason != "" {
		return errors.New(doc.Reason)
	}
	return err
}

// TraceEvent says when an execution passed a stage on a node; At is wall time in nanoseconds.
type TraceEvent struct {
	ExecutionID string `json:"executionId"`
	Stage       string `json:"stage"`
	Node        string `json:"node"`
	At          int64  `json:"at"` // wall clock, ns
}

// Trace reads what this node remembers of an execution's way.
func (c *Client) Trace(ctx context.Context, execution string) (Document[struct {
	Events []TraceEvent `json:"events"`
}], error) {
	return read[struct {
		Events []TraceEvent `json:"events"`
	}](ctx, c, "/api/trace", url.Values{"execution": {execution}})
}

// WithoutTargets says why a module may have no tasks and no workflows. plain are its functions, as MODULE/FUNCTION.
func WithoutTargets(plain []string) string {
	if len(plain) == 0 {
		return "does Python find another module of that name?"
	}
	var names []string
	for _, function := range plain[:min(3, len(plain))] {
		names = append(names, function[strings.LastIndexByte(function, '/')+1:])
	}
	return "write @workflow or @task above its functions: " + strings.Join(names, ", ")
}
