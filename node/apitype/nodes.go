package apitype

import "strings"

// Session is one agent's registration.
type Session struct {
	Connected   bool                `json:"connected"`
	Executing   int                 `json:"executing"`             // number of executions currently assigned
	Concurrency int                 `json:"concurrency"`           // number of slots
	PoolName    *string             `json:"poolName"`              // the pool that has launched the worker
	Node        string              `json:"node"`                  // node name
	NodeID      string              `json:"nodeId,omitempty"`      // set for mesh nodes, not for workers; tasks may require node:ID
	Targets     map[string][]string `json:"targets"`               // tasks and workflows that it serves, by module
	Provides    map[string][]string `json:"provides"`              // tags that it provides
	Accepts     map[string][]string `json:"accepts"`               // an execution must require one of these tags
	WorkerState *string             `json:"workerState"`           // draining, or null
	Executions  int                 `json:"executions"`            // total number of executions ever assigned
	SilentSince *int64              `json:"silentSince,omitempty"` // when contact was lost
	// Resources lists the resources that tasks can request from it, by name.
	Resources map[string]ResourceUse `json:"resources,omitempty"`
	Python    string                 `json:"python,omitempty"`   // for a worker that runs deployed code: the release of its interpreter
	Platform  string                 `json:"platform,omitempty"` // for such a worker: its architecture and C library
	Deadline  *int64                 `json:"deadline,omitempty"` // when a worker with a time limit interrupts its executions
}

// Nodes is the mesh as one node sees it.
type Nodes struct {
	Leader *string `json:"leader"` // node id
	Quorum bool    `json:"quorum"` // whether a majority of the voters can be reached
	Term   uint64  `json:"term"`
	Index  uint64  `json:"index"` // log index of the newest change on this node
	// Paused indicates that nothing starts anywhere in the mesh, because it was recovered or
	// restored and has not been resumed yet.
	Paused bool `json:"paused,omitempty"`
	// Insecure indicates that this node admits clients from other machines without a token.
	Insecure bool `json:"insecure,omitempty"`
	// Survives is how many more simultaneous node failures the mesh can tolerate. Standing is a
	// human-readable description of this fault tolerance, phrased to follow "the mesh".
	Survives int    `json:"survives"`
	Standing string `json:"standing"`
	Nodes    []Node `json:"nodes"`
	// Workers lists the workers of the workspaces that the caller may see. They have the role worker
	// and no addresses.
	Workers []Node `json:"workers,omitempty"`
	// FullDisks names the voters whose disks are full, if that is why there is no quorum.
	FullDisks []string `json:"fullDisks,omitempty"`
	// Faults lists problems with machines and their network that do not stop the mesh from working.
	Faults []Fault `json:"faults,omitempty"`
	// Drains lists, by name, the nodes and workers that a user has drained, which accept no new
	// work.
	Drains map[string]Drain `json:"drains,omitempty"`
	// Downgrade is absent if the mesh has never been upgraded.
	Downgrade *Downgrade `json:"downgrade,omitempty"`
}

// NameOf returns the name of the node with the given id, or the id itself if the node is unknown.
func (n Nodes) NameOf(node string) string {
	for _, member := range n.Nodes {
		if member.ID == node {
			return member.Name
		}
	}
	return node
}

// Drain is the status of a drained node or worker.
type Drain struct {
	At int64  `json:"at"` // ms
	By string `json:"by,omitempty"`
	// Busy is the number of executions still running there. Durable executions that are only
	// waiting do not count, because they resume elsewhere when the node stops.
	Busy int `json:"busy"`
	// Runs lists the ids of up to five runs that these executions belong to, if the caller may see
	// them.
	Runs []string `json:"runs,omitempty"`
	// Project and Workspace identify the workspace that the node or worker serves.
	Project   string `json:"-"`
	Workspace string `json:"-"`
	// RunWorkspaces maps Runs to the names of their workspaces.
	RunWorkspaces map[string]string `json:"-"`
}

// Fault is a problem with a node, as observed by some node.
type Fault struct {
	// Kind is "time" if the mesh's time differs from the machines' clocks, and "clock" if the
	// clocks differ from each other. Other kinds are informational.
	Kind  string `json:"kind"`
	Node  string `json:"node"`  // id
	Text  string `json:"text"`  // a message that names the node and the fix
	Since int64  `json:"since"` // ms
}

// RoleOther is the role of a node that has this mesh's secret but belongs to another mesh.
const RoleOther = "other mesh"

// IsWorker reports whether n stands for a worker, which Nodes.Nodes lists only while it is out of
// contact.
func (n Node) IsWorker() bool { return strings.HasPrefix(n.ID, "worker-") }

// Serves reports whether the node serves the workspace with the given name.
func (n Node) Serves(workspace string) bool {
	for _, pattern := range n.SecondaryWorkspaces {
		prefix, isPattern := strings.CutSuffix(pattern, "*")
		if pattern == workspace || (isPattern && strings.HasPrefix(workspace, prefix)) {
			return true
		}
	}
	return n.Workspace == workspace
}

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
	// Python is the version of the node's interpreter, and Platform is its architecture and C
	// library, such as "x86_64 glibc 2.36". Both are empty if the node does not run Python.
	Python   string `json:"python,omitempty"`
	Platform string `json:"platform,omitempty"`
	// Pythons lists the versions that deployments can select on the node, starting with its own. Those
	// of free-threaded builds end with t. Workers omit it.
	Pythons []string `json:"pythons,omitempty"`
	Slots   *int     `json:"slots"` // executions that may run concurrently; null if the node did not respond in time
	Used    *int     `json:"used"`  // slots in use
	// BlockingWorkflows is the number of workflows that have a process on the node. It is set only
	// while they keep a queued run from using a free slot.
	BlockingWorkflows int `json:"blockingWorkflows,omitempty"`
	// DiskFull indicates that the node accepts no more values, files or log lines.
	DiskFull bool `json:"diskFull,omitempty"`
	// DiskForecast is set if the disk will be full within a week at its recent rate.
	DiskForecast *DiskForecast `json:"diskForecast,omitempty"`
	// Pressure is the resource of which the node is short: cpu, memory, disk or processes. Meanwhile it
	// takes a task only while it is idle, or once every 30 seconds.
	Pressure string `json:"pressure,omitempty"`
	// PausedTasks is the number of attempts that the node has paused, because their leases have expired.
	PausedTasks int `json:"pausedTasks,omitempty"`
	// Stalls lists the node's stalls in the last day since it started, newest first, and at most 20.
	Stalls []Stall `json:"stalls,omitempty"`
	// Divided indicates that, from this node's point of view, the replicas of the state have
	// diverged and no majority agrees on one.
	Divided bool `json:"divided,omitempty"`
	// Leaving is set while the node is being removed, and describes what the removal is waiting
	// for.
	Leaving string `json:"leaving,omitempty"`
	// Draining indicates that the node accepts no new work, because it is being stopped or removed.
	Draining bool         `json:"draining,omitempty"`
	Modules  []NodeModule `json:"modules"`
	Project  string       `json:"-"`     // project of its workspace
	Self     bool         `json:"self"`  // whether this is the responding node
	Since    int64        `json:"since"` // ms
	// SilentSince is when the mesh lost contact with the work running on the node, in ms, or nil if
	// it is in contact.
	SilentSince *int64 `json:"silentSince,omitempty"`
	// Past marks a former member: the node has been offline for a day and is not a voter, so lists
	// omit it. It rejoins if it comes back.
	Past bool `json:"past,omitempty"`
	// Resources lists the resources that tasks can request from the node, by name.
	Resources map[string]ResourceUse `json:"resources,omitempty"`
	// Machine is the utilization of the machine, including everything else that runs on it. It is
	// omitted if the node did not report it.
	Machine *MachineUse `json:"machine,omitempty"`
	// Workspace is the workspace that the node serves, and Provides holds its tags.
	Workspace string              `json:"workspace,omitempty"`
	Provides  map[string][]string `json:"provides,omitempty"`
	// SecondaryWorkspaces has the names and patterns, such as pr/*, of the workspaces that the node also
	// serves, on demand. Those that the caller has no access to are omitted.
	SecondaryWorkspaces []string `json:"secondaryWorkspaces,omitempty"`
	// Importing lists the modules that the node is still importing for the first time.
	Importing []string `json:"importing,omitempty"`
	// Hidden indicates that the node serves a workspace that the caller may not see, so its modules
	// and tags are omitted.
	Hidden bool `json:"hidden,omitempty"`
	// Session is the id of a worker's session, and Pool is the pool that has launched the worker.
	Session string `json:"session,omitempty"`
	Pool    string `json:"pool,omitempty"`
}

// ResourceUse is the capacity of a resource and the amount that executions have reserved. Memory is
// in bytes, and includes expected usage.
type ResourceUse struct {
	Has  float64 `json:"has"` // capacity
	Used float64 `json:"used"`
}

// MachineUse is the utilization of a machine. Sizes are in bytes.
type MachineUse struct {
	CPU         []int `json:"cpu"`    // CPU utilization in each of the last 60 minutes, as a percentage of all CPUs; oldest first
	Memory      []int `json:"memory"` // like cpu, for memory
	MemoryUsed  int64 `json:"memoryUsed"`
	MemoryTotal int64 `json:"memoryTotal"`
	DiskUsed    int64 `json:"diskUsed"` // on the disk that holds the node's data
	DiskTotal   int64 `json:"diskTotal"`
}

// NodeModule is a Python module on a node.
type NodeModule struct {
	Name    string  `json:"name"`
	Targets int     `json:"targets"`
	Error   *string `json:"error"`
	Serving bool    `json:"serving"`
	// Provides lists the other modules whose targets the node serves because this module imports or
	// contains them.
	Provides []string `json:"provides,omitempty"`
	// Refused holds an error message for each target of the module that cannot be served.
	Refused []string `json:"refused,omitempty"`
	// Plain lists the undecorated functions, as MODULE/FUNCTION, of a module that has no tasks or
	// workflows.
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
	Stays    bool   `json:"stays,omitempty"`    // no removal was requested, or it was cancelled
	WaitsFor string `json:"waitsFor,omitempty"` // what the removal is waiting for
	Survives int    `json:"survives"`           // how many more simultaneous node failures the mesh can tolerate
	Standing string `json:"standing"`           // human-readable fault tolerance of the mesh
}

// Discovery describes a node and the caller's access.
type Discovery struct {
	Version    string              `json:"version"`     // API version
	APIVersion string              `json:"api_version"` // required value of the X-API-Version header, if it is sent
	Node       string              `json:"node"`        // program version
	Who        string              `json:"who"`         // display name of the caller; anonymous without a token
	Role       string              `json:"role"`        // role of the caller's token
	Access     map[string][]string `json:"access"`      // workspaces: patterns of the workspaces that the caller may see
}

// TraceEvent records when an execution passed a stage on a node. At is wall time in nanoseconds.
type TraceEvent struct {
	ExecutionID string `json:"executionId"`
	Stage       string `json:"stage"`
	Node        string `json:"node"`
	At          int64  `json:"at"` // wall clock, ns
}

// WithoutTargets returns a hint for a module that has no tasks and no workflows. functions lists
// the module's functions as MODULE/FUNCTION.
func WithoutTargets(functions []string) string {
	if len(functions) == 0 {
		return "is Python finding another module with that name?"
	}
	var names []string
	for _, function := range functions[:min(3, len(functions))] {
		names = append(names, function[strings.LastIndexByte(function, '/')+1:])
	}
	return "decorate its functions with @workflow or @task: " + strings.Join(names, ", ")
}

// Standing describes the fault tolerance of the mesh: how many more simultaneous node failures the
// mesh can tolerate.
type Standing struct {
	Survives int    `json:"survives"`
	Text     string `json:"text"` // human-readable fault tolerance, with the reason: "survives the loss of any one node"
	// Leaving maps the id of each node that is being removed to what its removal is waiting for.
	Leaving map[string]string `json:"leaving,omitempty"`
}

// RemoveNodeRequest is the body of POST /api/remove_node.
type RemoveNodeRequest struct {
	Node      string `json:"node" check:"text,200"`            // node id or name
	Destroyed bool   `json:"destroyed,omitempty"`              // its disk is lost: do not wait for data that only this node had
	Action    string `json:"action,omitempty" check:"text,10"` // look: only report the progress of the removal; cancel: keep the node
}

// LoseNodeRequest is the body of POST /api/lose_node.
type LoseNodeRequest struct {
	Node string `json:"node" check:"text"` // node id or name
}

// DrainNodeRequest is the body of POST /api/drain_node.
type DrainNodeRequest struct {
	Node string `json:"node" check:"text"` // node id or name
	Back bool   `json:"back,omitempty"`    // undo the drain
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
