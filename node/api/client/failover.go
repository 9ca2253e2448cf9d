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

// Mesh is which nodes a client may call. The first is called until it does not answer, or cannot do
// what another one may: then it is the next one's turn. Clients may share a Mesh.
type Mesh struct {
	mu      sync.Mutex // guards the rest
	nodes   []string   // base URLs
	learned bool       // from a node
	reached bool       // one has answered before
}

// NewMesh begins with the nodes that are known, at least one.
func NewMesh(nodes ...string) *Mesh { return &Mesh{nodes: nodes} }

// node is the one to call now.
func (c *Client) node() string {
	if c.Mesh == nil {
		return c.Base
	}
	c.Mesh.mu.Lock()
	defer c.Mesh.mu.Unlock()
	return c.Mesh.nodes[0]
}

// Node is the base URL of the node that has answered last, or is asked next.
func (c *Client) Node() string { return c.node() }

// heard notes that a node has answered.
func (m *Mesh) heard() {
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

// leave makes it another node's turn, unless that has happened already. It says how many nodes
// there are.
func (m *Mesh) leave(node string) int {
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

// subdomain is the project that Base names, for the nodes that have other names; "" if Project
// names it, or nothing does.
func (c *Client) subdomain(node string) string {
	at, err := url.Parse(c.Base)
	if err != nil || c.Project != "" || node == c.Base {
		return ""
	}
	project, found := strings.CutSuffix(at.Hostname(), ".localhost")
	if !found {
		return ""
	}
	return project
}

// elsewhere reports whether another node may do better.
func elsewhere(ctx context.Context, err error) bool {
	var refused *Error
	if errors.As(err, &refused) {
		switch refused.Status {
		case http.StatusServiceUnavailable:
			return refused.Code != CodeOverloaded && refused.Code != CodeImporting // which are the same for every node
		case http.StatusBadGateway, http.StatusGatewayTimeout, http.StatusInsufficientStorage, http.StatusMisdirectedRequest:
			return true
		}
		return false
	}
	return ctx.Err() == nil
}

// Learn asks the node for the others, once. It does nothing for a client without a Mesh. With HTTPS
// it needs a token, which says whom to trust: otherwise only the given addresses are safe.
func (c *Client) Learn(ctx context.Context) {
	if c.Mesh == nil || strings.HasPrefix(c.Base, "https:") && !strings.HasPrefix(c.Token, trust.APIPrefix) || !c.Mesh.begin() {
		return
	}
	found, err := c.Addresses(ctx)
	if err != nil {
		return // those that are known have to do
	}
	c.Mesh.mu.Lock()
	defer c.Mesh.mu.Unlock()
	for _, node := range found {
		if !slices.Contains(c.Mesh.nodes, node) {
			c.Mesh.nodes = append(c.Mesh.nodes, node)
		}
	}
}

// Addresses asks for the base URLs of the nodes: first that of the node that has answered, and last
// those of nodes that are not alive.
func (c *Client) Addresses(ctx context.Context) ([]string, error) {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	scheme, _, _ := strings.Cut(c.Base, "://")
	all, silent := []string{c.node()}, []string{}
	for _, n := range doc.Value.Nodes {
		node := scheme + "://" + n.HTTP
		switch {
		case n.HTTP == "" || n.Role == RoleOther || n.Self || slices.Contains(all, node):
		case n.State == "alive":
			all = append(all, node)
		default:
			silent = append(silent, node)
		}
	}
	return append(all, silent...), nil
}

// Answered is the base URL of the node that has answered last, "" if none has.
func (c *Client) Answered() string {
	if !c.Mesh.wasReached() {
		return ""
	}
	return c.node()
}

// begin reports whether this is the first question.
func (m *Mesh) begin() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	first := !m.learned
	m.learned = true
	return first
}
