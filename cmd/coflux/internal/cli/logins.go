package cli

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

// NodeURLs returns the base URLs at which the mesh may be reachable, in order of preference.
func (c SavedContext) NodeURLs() []string {
	if c.URL == "" || slices.Contains(c.Nodes, c.URL) {
		return c.Nodes
	}
	return append(slices.Clone(c.Nodes), c.URL)
}

// host returns the node URLs of the current login, or else the address of a node on this machine.
func (s SavedContexts) host() string {
	return cmp.Or(strings.Join(s.Contexts[s.Current].NodeURLs(), ","), "localhost:7777")
}

// LoginFor returns the name of the login whose mesh has a node at the URL base, or "" if there is
// none. If no scheme was specified, only the address is compared, and a loopback address needs its
// own login, because a development mesh may be running there.
func (s SavedContexts) LoginFor(base string, hasScheme bool) string {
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

// OnlyWorkspace returns the single workspace that a token's patterns allow, or "" if they allow
// several.
func OnlyWorkspace(patterns []string) string {
	if len(patterns) != 1 || strings.Contains(patterns[0], "*") {
		return ""
	}
	return patterns[0]
}

// workspaceForToken returns the single workspace that a saved token is restricted to, or "".
func (s SavedContexts) workspaceForToken(token string) string {
	for _, login := range s.Contexts {
		if token != "" && login.Token == token {
			return login.Workspace
		}
	}
	return ""
}

// RefreshNodeURLs updates the node URLs of the current login after a command has used it. It does
// so periodically, and whenever the first node did not respond, so that the next command starts
// with another node. If the nodes are not listed in time, only the order of the URLs changes.
func (a *App) RefreshNodeURLs(ctx context.Context) {
	name := a.Saved.Current
	login, found := a.Saved.Contexts[name]
	if !found || a.ActiveClient == nil || a.ActiveClient.Answered() == "" || a.Opts.Host != a.Saved.host() || a.ActiveClient.Token != login.Token {
		return
	}
	if a.ActiveClient.Answered() == login.NodeURLs()[0] && a.Now().Sub(time.Unix(login.FetchedAt, 0)) < nodeURLMaxAge {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, nodeURLRefreshTimeout)
	defer cancel()
	answered, fetchedAt := a.ActiveClient.Answered(), a.Now().Unix()
	nodes, err := a.ActiveClient.Addresses(ctx)
	if err != nil {
		known := login.NodeURLs()
		i := slices.Index(known, answered)
		if i <= 0 {
			return
		}
		nodes, fetchedAt = slices.Concat(known[i:], known[:i]), login.FetchedAt
	}
	saved, err := a.ReadContexts() // another command may have changed them
	if current, ok := saved.Contexts[name]; err == nil && ok && current.Token == login.Token {
		current.Nodes, current.FetchedAt = nodes, fetchedAt
		saved.Contexts[name] = current
		_ = a.WriteContexts(saved)
	}
}
