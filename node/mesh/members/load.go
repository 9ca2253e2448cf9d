package members

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/wire"
)

const pathLoad = "/v1/load" // GET the node's load

// ServeLoad returns the route that reports this node's load to other nodes.
func ServeLoad(load func() wire.Load) peers.Routes {
	return peers.Routes{"GET " + pathLoad: peers.GetJSONHandler(func(*http.Request) (any, error) { return load(), nil })}
}

// FetchLoad fetches the load of another node.
func FetchLoad(ctx context.Context, p *peers.Client, id string) (l wire.Load, err error) {
	return l, p.GetJSON(ctx, id, pathLoad, &l)
}
