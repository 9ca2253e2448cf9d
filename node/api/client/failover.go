package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/trust"
)

// Mesh is the set of nodes that a client may call. The client uses the first node until it stops
// responding or fails a request that another node might serve, and then fails over to the next.
// If a node goes silent, reads and deduplicated writes, such as submissions, are also sent to
// another node after 1.5 s. Clients may share a Mesh.
type Mesh struct {
	budget    requestBudget
	checking  chan struct{} // a lock for probing and lastCheck, which a call can stop waiting for
	lastCheck silenceCheck

	mu               sync.Mutex // guards the fields below
	nodes            []string   // base URLs
	discoveryStarted bool       // the node list has been requested from a node
	reached          bool       // a node has responded before
}

// NewMesh returns a Mesh with the given nodes. There must be at least one.
func NewMesh(nodes ...string) *Mesh { return &Mesh{nodes: nodes, checking: make(chan struct{}, 1)} }

// node returns the base URL of the node to call now.
func (c *Client) node() string {
	if c.Mesh == nil {
		return c.Base
	}
	c.Mesh.mu.Lock()
	defer c.Mesh.mu.Unlock()
	return c.Mesh.nodes[0]
}

// Node returns the base URL of the node that responded last, or that will be tried next.
func (c *Client) Node() string { return c.node() }

// markReached records that a node has responded.
func (m *Mesh) markReached() {
	if m != nil {
		m.mu.Lock()
		m.reached = true
		m.mu.Unlock()
	}
}

func (m *Mesh) wasReached() bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reached
}

// failOver switches from node to the next node, unless that has already happened. It returns the
// number of nodes.
func (m *Mesh) failOver(node string) int {
	if m == nil {
		return 1
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nodes[0] == node {
		m.nodes = append(slices.Clone(m.nodes[1:]), node)
	}
	return len(m.nodes)
}

// nodesExcept returns the other nodes.
func (m *Mesh) nodesExcept(node string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.nodes), func(n string) bool { return n == node })
}

// replace makes replacement the first node to try, and node the last.
func (m *Mesh) replace(node, replacement string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rest := slices.DeleteFunc(slices.Clone(m.nodes), func(n string) bool { return n == node || n == replacement })
	m.nodes = slices.Concat([]string{replacement}, rest, []string{node})
}

// subdomain returns the project named in Base, for requests to nodes with other host names. It
// returns "" if Project is set or Base does not specify a project.
func (c *Client) subdomain(node string) string {
	baseURL, err := url.Parse(c.Base)
	if err != nil || c.Project != "" || node == c.Base {
		return ""
	}
	project, found := strings.CutSuffix(baseURL.Hostname(), ".localhost")
	if !found {
		return ""
	}
	return project
}

// shouldFailOver reports whether another node might succeed after err.
func shouldFailOver(ctx context.Context, err error) bool {
	var apiErr *Error
	if errors.As(err, &apiErr) {
		switch apiErr.Status {
		case http.StatusServiceUnavailable:
			return apiErr.Code != CodeOverloaded && apiErr.Code != CodeImporting // these are the same on every node
		case http.StatusBadGateway, http.StatusGatewayTimeout, http.StatusInsufficientStorage, http.StatusMisdirectedRequest:
			return true
		}
		return false
	}
	return ctx.Err() == nil
}

// Learn discovers the other nodes of the mesh, once. It does nothing for a client without a Mesh.
// With HTTPS it requires a token, which determines the servers to trust; without one, only the
// given URLs are safe.
func (c *Client) Learn(ctx context.Context) {
	if c.Mesh == nil || strings.HasPrefix(c.Base, "https:") && !strings.HasPrefix(c.Token, trust.APIPrefix) || !c.Mesh.startDiscovery() {
		return
	}
	discovered, err := c.Addresses(ctx)
	if err != nil {
		return // keep using the known nodes
	}
	c.Mesh.mu.Lock()
	defer c.Mesh.mu.Unlock()
	for _, node := range discovered {
		if !slices.Contains(c.Mesh.nodes, node) {
			c.Mesh.nodes = append(c.Mesh.nodes, node)
		}
	}
}

// Addresses returns the base URLs of the nodes. The node that responded comes first, and nodes that
// are not alive come last.
func (c *Client) Addresses(ctx context.Context) ([]string, error) {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	scheme, _, _ := strings.Cut(c.Base, "://")
	urls, notAlive := []string{c.node()}, []string{}
	for _, n := range doc.Value.Nodes {
		node := scheme + "://" + n.HTTP
		switch {
		case n.HTTP == "" || n.Role == RoleOther || n.Self || slices.Contains(urls, node):
		case n.State == "alive":
			urls = append(urls, node)
		default:
			notAlive = append(notAlive, node)
		}
	}
	return append(urls, notAlive...), nil
}

// Answered returns the base URL of the node that responded last, or "" if none has.
func (c *Client) Answered() string {
	if !c.Mesh.wasReached() {
		return ""
	}
	return c.node()
}

// startDiscovery marks the node list as requested, and reports whether this is the first request.
func (m *Mesh) startDiscovery() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	first := !m.discoveryStarted
	m.discoveryStarted = true
	return first
}
