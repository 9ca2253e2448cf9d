package main

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const (
	// nodeURLMaxAge is how old the saved node URLs of a mesh may be before they are refreshed.
	nodeURLMaxAge = time.Hour
	// nodeURLRefreshTimeout is how long a command waits for the node URLs before it exits.
	nodeURLRefreshTimeout = time.Second
)

// nodes returns the base URLs at which the mesh may be reachable, in order of preference.
func (c savedContext) nodes() []string {
	if c.URL == "" || slices.Contains(c.Nodes, c.URL) {
		return c.Nodes
	}
	return append(slices.Clone(c.Nodes), c.URL)
}

// host returns the node URLs of the current login, or else the address of a node on this machine.
func (s savedContexts) host() string {
	return cmp.Or(strings.Join(s.Contexts[s.Current].nodes(), ","), "localhost:7777")
}

// loginFor returns the name of the login whose mesh has a node at the URL base, or "" if there is
// none. If no scheme was specified, only the address is compared, and a loopback address needs its
// own login, because a development mesh may be running there.
func (s savedContexts) loginFor(base string, hasScheme bool) string {
	parsed, err := url.Parse(base)
	if err != nil {
		return ""
	}
	if _, found := s.Contexts[parsed.Host]; found {
		return parsed.Host
	}
	for _, name := range append([]string{s.Current}, slices.Sorted(maps.Keys(s.Contexts))...) {
		for _, node := range s.Contexts[name].Nodes {
			_, address, _ := strings.Cut(node, "://")
			if node == base || !hasScheme && address == parsed.Host && !client.IsLoopback(parsed.Hostname()) {
				return name
			}
		}
	}
	return ""
}

// onlyWorkspace returns the single workspace that a token's patterns allow, or "" if they allow
// several.
func onlyWorkspace(patterns []string) string {
	if len(patterns) != 1 || strings.Contains(patterns[0], "*") {
		return ""
	}
	return patterns[0]
}

// workspaceForToken returns the single workspace that a saved token is restricted to, or "".
func (s savedContexts) workspaceForToken(token string) string {
	for _, login := range s.Contexts {
		if token != "" && login.Token == token {
			return login.Workspace
		}
	}
	return ""
}

// refreshNodeURLs updates the node URLs of the current login after a command has used it. It does
// so periodically, and whenever the first node did not respond, so that the next command starts
// with another node. On failure the old URLs are kept.
func (a *app) refreshNodeURLs(ctx context.Context) {
	name := a.saved.Current
	login, found := a.saved.Contexts[name]
	if !found || a.activeClient == nil || a.activeClient.Answered() == "" || a.opts.host != a.saved.host() || a.activeClient.Token != login.Token {
		return
	}
	if a.activeClient.Answered() == login.nodes()[0] && a.now().Sub(time.Unix(login.FetchedAt, 0)) < nodeURLMaxAge {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, nodeURLRefreshTimeout)
	defer cancel()
	nodes, err := a.activeClient.Addresses(ctx)
	if err != nil {
		return
	}
	saved, err := a.readContexts() // another command may have changed them
	if current, ok := saved.Contexts[name]; err == nil && ok && current.Token == login.Token {
		current.Nodes, current.FetchedAt = nodes, a.now().Unix()
		saved.Contexts[name] = current
		_ = a.writeContexts(saved)
	}
}
