package api

import (
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/hashicorp/go-hclog"
)

// Server serves the HTTP API. It is stateless and gets all data from its node.
type Server struct {
	*base.Service
	handler http.Handler
}

// New returns a new Server.
func New(c base.Config) *Server {
	s := &Server{Service: base.NewService(c)}
	mux := s.mux()
	s.handler = withRouteTraits(mux, s.WithAudit(s.withGuards(mux)))
	return s
}

// Handler returns the server's HTTP handler.
func (s *Server) Handler() http.Handler { return s.handler }

// HTTPServer returns an http.Server with limits suitable for an exposed port. Shut it down after
// calling Stop.
func (s *Server) HTTPServer() *http.Server {
	return &http.Server{
		Handler:           s.handler,
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       60 * time.Second,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          s.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
}
