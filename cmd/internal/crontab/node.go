package crontab

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// nodeTimeout is how long the import waits for a node that has just been started.
const nodeTimeout = 10 * time.Second

// targetNode is the node that runs the commands.
type targetNode struct {
	name string // as in its "node" tag; the prefix of the schedule names
	id   string // a unique value of that tag; for a worker, its name, since its ID changes on each start
}

func (p targetNode) requires() map[string][]string { return map[string][]string{"node": {p.id}} }

// findNode finds the node that runs the commands.
func (o *Importer) findNode(ctx context.Context, c *client.Client, workspace, workspaceName string) (targetNode, error) {
	name := o.Node
	if name == "" {
		var err error
		if name, err = os.Hostname(); err != nil {
			return targetNode{}, fmt.Errorf("use --node to specify where the commands run: %w", err)
		}
	}
	found, serving, err := shellSessions(ctx, c, workspace, name)
	if err == nil && len(found) > 1 {
		found, err = o.selectLocalSession(ctx, c, found)
	}
	if err != nil {
		return targetNode{}, err
	}
	if len(found) == 1 {
		s := found[0]
		o.reportsUser = slices.Contains(s.Targets[ShellModule], "whoami")
		return targetNode{s.Provides["node"][0], cmp.Or(s.NodeID, s.Provides["node"][0])}, nil
	}
	hint := "start this machine's node with --repo " + ShellModule
	if other := otherWorkspace(ctx, c, workspaceName, name); other != "" {
		hint = fmt.Sprintf("it serves workspace %s: add --workspace %[1]s", other)
	}
	if len(serving) > 0 {
		slices.Sort(serving)
		hint += ", or use --node to specify where the commands run: " + strings.Join(serving, ", ")
	}
	return targetNode{}, clierr.WithHint(fmt.Errorf("no node named %s serves %s", name, ShellModule), hint)
}

// shellSessions returns the sessions of the named node that run shell commands, and the names of
// all nodes that do. It waits for a node that has no modules yet, since it may still be importing
// them.
func shellSessions(ctx context.Context, c *client.Client, workspace, name string) (found []client.Session, serving []string, err error) {
	waitCtx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	for {
		doc, err := c.Sessions(ctx, workspace)
		if err != nil {
			return nil, nil, fmt.Errorf("failed to get sessions: %w", err)
		}
		serving = nil
		for _, s := range doc.Value {
			if len(s.Targets[ShellModule]) == 0 || len(s.Provides["node"]) == 0 {
				continue
			}
			if s.Node == name || s.NodeID == name {
				found = append(found, s)
			}
			serving = append(serving, s.Node)
		}
		if len(found) > 0 {
			return found, serving, nil
		}
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return nil, nil, fmt.Errorf("failed to list nodes: %w", err)
		}
		starting := func(n client.Node) bool {
			return (n.Name == name || n.ID == name) && n.State == "alive" && n.Python != "" && !slices.ContainsFunc(n.Modules, func(m client.NodeModule) bool { return m.Name != ShellModule || m.Error != nil })
		}
		if !slices.ContainsFunc(nodes.Value.Nodes, starting) || wait.Sleep(waitCtx, wait.ImportPollInterval) != nil {
			return nil, serving, ctx.Err()
		}
	}
}

// otherWorkspace returns the workspace in which the named node runs shell commands, if it differs
// from workspace.
func otherWorkspace(ctx context.Context, c *client.Client, workspace, name string) string {
	nodes, _ := c.Nodes(ctx) // on error, the caller's hint is less specific
	for _, n := range nodes.Value.Nodes {
		if n.Name == name && n.Workspace != workspace && slices.ContainsFunc(n.Modules, func(m client.NodeModule) bool { return m.Name == ShellModule }) {
			return n.Workspace
		}
	}
	return ""
}

// selectLocalSession selects, among nodes with the same name, the one that responds at an address
// of this machine.
func (o *Importer) selectLocalSession(ctx context.Context, c *client.Client, found []client.Session) ([]client.Session, error) {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list nodes: %w", err)
	}
	var ids []string
	for _, s := range found {
		if o.Node == "" && isLocal(ctx, c.Base) && slices.ContainsFunc(doc.Value.Nodes, func(n client.Node) bool { return n.Self && n.ID == s.NodeID }) {
			return []client.Session{s}, nil
		}
		ids = append(ids, s.NodeID)
	}
	slices.Sort(ids)
	return nil, clierr.WithHint(fmt.Errorf("%d nodes are named %s", len(found), found[0].Node), "use --node to select one by its ID: "+strings.Join(ids, ", "))
}

// isLocal reports whether a URL points to this machine.
func isLocal(ctx context.Context, rawURL string) bool {
	parsed, err := url.Parse(rawURL)
	if err != nil {
		return false
	}
	if client.IsLoopback(parsed.Hostname()) {
		return true
	}
	resolved, _ := net.DefaultResolver.LookupIPAddr(ctx, parsed.Hostname()) // a host that does not resolve counts as remote
	localAddrs, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(localAddrs, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && slices.ContainsFunc(resolved, func(f net.IPAddr) bool { return f.IP.Equal(n.IP) })
	})
}
