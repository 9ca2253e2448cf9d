package api

import (
	"net/http"
	"net/http/pprof"
)

// profile serves `go tool pprof` requests if the node was started with --pprof. Otherwise it
// responds with not found.
func (s *Server) profile(w http.ResponseWriter, r *http.Request) error {
	if !s.Profile {
		return notFound("path", r.URL.Path)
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
