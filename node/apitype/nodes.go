package apitype

import "strings"

// Session is one agent's registration.
type Session struct {
	Connected   bool                `json:"connected"`
	Executing   int                 `json:"executing"`             // executions that it has now
	Concurrency int                 `json:"concurrency"`           // its slots
	PoolName    *string             `json:"poolName"`              // always null
	Node        string              `json:"node"`                  // its name
	NodeID      string              `json:"nodeId,omitempty"`      // of a node of the mesh, not of a worker; tasks may require node:ID
	Targets     map[string][]string `json:"targets"`               // tasks and workflows that it serves, by module
	Provides    map[string][]string `json:"provides"`              // its tags
	Accepts     map[string][]string `json:"accepts"`               // tags of which an execution must require one
	WorkerState *string             `json:"workerState"`           // draining, or null
	Executions  int                 `json:"executions"`            // that it was ever given
	SilentSince *int64              `json:"silentSince,omitempty"` // out of contact
	// Resources are what tasks can need of it, by name.
	Resources map[string]ResourceUse `json:"resources,omitempty"`
}

// Nodes is the mesh as one node sees it.
type Nodes struct {
	Leader *string `json:"leader"` // node id
	Quorum bool    `json:"quorum"` // whether a majority of the voters can be reached
	Term   uint64  `json:"term"`
	Index  uint64  `json:"index"` // of the newest change that the node has
	// Paused says that nothing starts in the whole mesh, because it was recovered or restored and
	// nobody has resumed it yet.
	Paused bool `json:"paused,omitempty"`
	// Insecure says that this node lets clients in from other machines without a token.
	Insecure bool `json:"insecure,omitempty"`
	// Survives is how many more nodes the mesh may lose at once, Standing says it in a sentence
	// that the mesh begins.
	Survives int    `json:"survives"`
	Standing string `json:"standing"`
	Nodes    []Node `json:"nodes"`
	// Faults are what is wrong with machines and their network while the mesh still works.
	Faults []Fault `json:"faults,omitempty"`
	// Drains are the nodes and workers that take no new work because a person has said so, by name.
	Drains map[string]Drain `json:"drains,omitempty"`
}

// NameOf returns the name of the node with the given id, or else its argument.
func (n Nodes) NameOf(node string) string {
	for _, one := range n.Nodes {
		if one.ID == node {
			return one.Name
		}
	}
	return node
}

// Drain is the status of a drained node or worker.
type Drain struct {
	At int64  `json:"at"` // ms
	By string `json:"by,omitempty"`
	// Busy is how many executions still run there. Durable ones that only wait do not count,
	// because they go on elsewhere when the node stops.
	Busy int `json:"busy"`
	// Runs are the ids of up to five runs to which these belong, if the caller may see them.
	Runs []string `json:"runs,omitempty"`
	// Project and Workspace are those that it serves.
	Project   string `json:"-"`
	Workspace string `json:"-"`
}

// Fault is something wrong with a node, as some node sees it.
type Fault struct {
	// Kind is time if the time of the mesh differs from the clocks, and clock if the clocks of
	// machines differ. The others are for people.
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
	// Python is the version of the node's interpreter, Platform its machine and C library, as
	// "x86_64 glibc 2.36". Both are empty if it runs no Python.
	Python   string `json:"python,omitempty"`
	Platform string `json:"platform,omitempty"`
	Slots    *int   `json:"slots"` // executions that may run at once; null if the node did not answer in time
	Used     *int   `json:"used"`  // slots that are taken
	// DiskFull says that the node takes no more values, files and log lines.
	DiskFull bool `json:"diskFull,omitempty"`
	// Divided says that the replicas of the state differ, as the node sees it, and that no majority
	// agrees on one.
	Divided bool `json:"divided,omitempty"`
	// Leaving says what the removal of the node waits for, if a person has removed it.
	Leaving string `json:"leaving,omitempty"`
	// Draining says that the node takes no new work, because it is being stopped or removed.
	Draining bool         `json:"draining,omitempty"`
	Modules  []NodeModule `json:"modules"`
	Project  string       `json:"-"`     // of its workspace
	Self     bool         `json:"self"`  // it is the node that answers
	Since    int64        `json:"since"` // ms
	// SilentSince is since when the mesh is out of contact with what runs there, ms; nil while it
	// is not.
	SilentSince *int64 `json:"silentSince,omitempty"`
	// Past says that it has been away for a day and has no vote, so lists leave it out. It takes
	// part again if it comes back.
	Past bool `json:"past,omitempty"`
	// Resources are what tasks can need of it, by name.
	Resources map[string]ResourceUse `json:"resources,omitempty"`
	// Machine is how busy the machine is, with all that runs on it; left out if the node did not
	// say it.
	Machine *MachineUse `json:"machine,omitempty"`
	// Workspace is the one that the node serves, Provides are its tags.
	Workspace string              `json:"workspace,omitempty"`
	Provides  map[string][]string `json:"provides,omitempty"`
	// Hidden says that the node serves a workspace that the caller may not see, so its modules and
	// tags are left out.
	Hidden bool `json:"hidden,omitempty"`
}

// ResourceUse is the capacity of a resource and the amount that executions have reserved. Memory is
// in bytes, and includes expected usage.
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

// JoinToken lets machines join the mesh.
type JoinToken struct {
	Token string `json:"token"`
	// Join is the address for --join.
	Join      string `json:"join"`
	Uses      int    `json:"uses"`
	ExpiresAt int64  `json:"expiresAt"` // seconds
}

// Removal is the progress of a node's removal.
type Removal struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Removed  bool   `json:"removed"`
	Stays    bool   `json:"stays,omitempty"` // nobody has it removed, or not any more
	WaitsFor string `json:"waitsFor,omitempty"`
	Survives int    `json:"survives"`
	Standing string `json:"standing"`
}

// Discovery describes a node and the caller's access.
type Discovery struct {
	Version    string              `json:"version"`     // of the interface
	APIVersion string              `json:"api_version"` // what the header X-API-Version has to say, if it is sent
	Node       string              `json:"node"`        // the version of the program
	Who        string              `json:"who"`         // the caller, for people; anonymous without a token
	Role       string              `json:"role"`        // that of the caller's token
	Access     map[string][]string `json:"access"`      // workspaces: patterns of those that the caller may see
}

// TraceEvent says when an execution passed a stage on a node; At is wall time in nanoseconds.
type TraceEvent struct {
	ExecutionID string `json:"executionId"`
	Stage       string `json:"stage"`
	Node        string `json:"node"`
	At          int64  `json:"at"` // wall clock, ns
}

// WithoutTargets says why a module may have no tasks and no workflows. plain are its functions, as
// MODULE/FUNCTION.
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

// Standing is the fault tolerance of the mesh: how many more nodes it can lose at once.
type Standing struct {
	Survives int    `json:"survives"`
	Text     string `json:"text"` // what the mesh does, and why: "survives the loss of any one node"
	// Leaving tells by id of each node that is being removed what its removal waits for.
	Leaving map[string]string `json:"leaving,omitempty"`
}

// RemoveNodeRequest is the body of POST /api/remove_node.
type RemoveNodeRequest struct {
	Node      string `json:"node" check:"text,200"`            // its id or name
	Destroyed bool   `json:"destroyed,omitempty"`              // its disk is lost: do not wait for what only this node had
	Action    string `json:"action,omitempty" check:"text,10"` // look: only tell how far the removal is; cancel: let the node stay
}

// LoseNodeRequest is the body of POST /api/lose_node.
type LoseNodeRequest struct {
	Node string `json:"node" check:"text"` // its id or name
}

// DrainNodeRequest is the body of POST /api/drain_node.
type DrainNodeRequest struct {
	Node string `json:"node" check:"text"` // its id or name
	Back bool   `json:"back,omitempty"`    // end the drain
}

// CreateJoinTokenRequest is the body of POST /api/create_join_token.
type CreateJoinTokenRequest struct {
	Uses *int   `json:"uses,omitempty"` // how many machines may join with it; default 10
	TTL  *int64 `json:"ttl,omitempty"`  // seconds until it expires; default 3600
}

// SetLeaseRequest is the body of POST /api/set_lease.
type SetLeaseRequest struct {
	Lease int64 `json:"lease,omitempty" check:"millis"` // ms; 0 = the default
}
