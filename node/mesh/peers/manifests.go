package peers

import (
	"context"
	"io"
	"net/http"

	"github.com/coflux-mesh/coflux/node/mesh/gossip"
)

const pathManifest = "/v1/manifest/" // GET a manifest by hash

// ServeManifests returns the route that serves the manifests that this node has.
func ServeManifests(g *gossip.Gossip) Routes {
	return Routes{
		"GET " + pathManifest + "{hash}": func(w http.ResponseWriter, r *http.Request) {
			content, ok := g.Manifest(r.PathValue("hash"))
			if !ok {
				http.NotFound(w, r)
				return
			}
			_, _ = w.Write(content)
		},
	}
}

// FetchManifest downloads a manifest from the node that announced it.
func (p *Client) FetchManifest(ctx context.Context, from gossip.Member, hash string) ([]byte, error) {
	rc, err := p.Get(ctx, from.ID, pathManifest+hash, nil)
	if err != nil {
		return nil, err
	}
	defer rc.Close()
	return io.ReadAll(io.LimitReader(rc, 16<<20))
}
