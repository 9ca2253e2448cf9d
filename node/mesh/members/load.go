package members

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/wire"
)

const pathLoad = "/v1/load" // GET how busy the node is

// ServeLoad tells other nodes how busy this one is.
func ServeLoad(load func() wire.Load) peers.Routes {
	return peers.Routes{"GET " + pathLoad: peers.JSON(func(*http.Request) (any, error) { return load(), nil })}
}

// LoadOf asks another node how busy it is.
func LoadOf(ctx context.Context, p *peers.Client, id string) (l wire.Load, err error) {
	return l, p.JSON(ctx, id, pathLoad, &l)
}
