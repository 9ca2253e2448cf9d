package peers

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Routes maps http.ServeMux patterns to the handlers that a component serves to other nodes.
type Routes map[string]http.HandlerFunc

// NewServer returns the HTTP server for other nodes, with limits suited to a port that only nodes
// use. The connection mux has already verified their certificates.
func NewServer(self string, log hclog.Logger, parts ...Routes) *http.Server {
	mux := http.NewServeMux()
	for _, part := range parts {
		for pattern, h := range maps.All(part) {
			mux.HandleFunc(pattern, h)
		}
	}
	return &http.Server{Handler: nodesOnly(self, limitBodies(maxInFlightBytes, bodyIdleTimeout, panics.Handler(log, mux))),
		ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: log.StandardLogger(&hclog.StandardLoggerOptions{InferLevels: true, ForceLevel: hclog.Debug})}
}

// writeResult writes v or err in the format that Client.Call reads.
func writeResult(w http.ResponseWriter, v any, err error) {
	switch {
	case errors.Is(err, leader.ErrOverloaded):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil && leader.IsNoQuorum(err):
		http.Error(w, err.Error(), http.StatusMisdirectedRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		var body []byte
		if err := codec.NewEncoderBytes(&body, wire.FrameHandle).Encode(v); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = w.Write(body) // a disconnected client retries
	}
}

// GetJSONHandler returns a handler that responds with the result of f, in the format that
// Client.GetJSON reads. An error from f means that another node can serve the request.
func GetJSONHandler(f func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := f(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusMisdirectedRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(v) // a disconnected client retries
	}
}

// PostJSONHandler returns a handler that serves the requests of Client.PostJSON with f.
func PostJSONHandler[Req any](f func(context.Context, Req) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req Req
		if !decode(w, r, 1<<20, &req) {
			return
		}
		v, err := f(r.Context(), req)
		var body []byte
		if err == nil {
			body, err = json.Marshal(v)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		_, _ = w.Write(body) // a node that misses the response retries
	}
}

// decode decodes the JSON body of r into v and reports whether it succeeded. On failure it writes
// an error response.
func decode(w http.ResponseWriter, r *http.Request, maxBytes int64, v any) bool {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBytes)).Decode(v)
	if err != nil {
		http.Error(w, err.Error(), bodyStatus(err))
	}
	return err == nil
}
