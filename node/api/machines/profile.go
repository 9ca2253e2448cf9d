package machines

import (
	"net/http"
	"net/http/pprof"

	"github.com/coflux-mesh/coflux/node/api/base"
)

// Profile serves `go tool pprof` requests if the node was started with --pprof. Otherwise it
// responds with not found.
func Profile(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	if !s.Profile {
		return base.NotFound("path", r.URL.Path)
	}
	switch r.PathValue("name") {
	case "profile":
		pprof.Profile(w, r)
	case "trace":
		pprof.Trace(w, r)
	case "symbol":
		pprof.Symbol(w, r)
	default: // cmdline is omitted, because it may be sensitive
		pprof.Index(w, r)
	}
	return nil
}
