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

// Routes are the handlers by which a part of the node answers other nodes, by patterns of http.ServeMux.
type Routes map[string]http.HandlerFunc

// NewServer makes the server for other nodes, with the limits of a port that only nodes use. The mux has checked their certificates.
func NewServer(self string, log hclog.Logger, parts ...Routes) *http.Server {
	mux := http.NewServeMux()
	for _, part := range parts {
		for pattern, h := range maps.All(part) {
			mux.HandleFunc(pattern, h)
		}
	}
	return &http.Server{Handler: nodesOnly(self, limitBodies(maxUnfinished, bodyPause, panics.Handler(log, mux))),
		ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: log.StandardLogger(&hclog.StandardLoggerOptions{InferLevels: true, ForceLevel: hclog.Debug})}
}

// answer sends a result as Client.Call reads it.
func answer(w http.ResponseWriter, v any, err error) {
	switch {
	case errors.Is(err, leader.ErrOverloaded):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil && leader.NoQuorum(err):
		http.Error(w, err.Error(), http.StatusMisdirectedRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		var body []byte
		if err := codec.NewEncoderBytes(&body, wire.FrameHandle).Encode(v); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = w.Write(body) // a client that is gone asks again
	}
}

// JSON answers with what f gives, as Client.JSON reads it. An error means that another node can answer.
func JSON(f func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := f(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusMisdirectedRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(v) // a client that is gone asks again
	}
}

// Answer answers the questions of Client.Ask.
func Answer[Question any](f func(context.Context, Question) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var q Question
		if !decode(w, r, 1<<20, &q) {
			return
		}
		v, err := f(r.Context(), q)
		var text []byte
		if err == nil {
			text, err = json.Marshal(v)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		_, _ = w.Write(text) // a node that did not get this asks again
	}
}

// decode reads the JSON of a request, and answers if it cannot be read.
func decode(w http.ResponseWriter, r *http.Request, most int64, v any) bool {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, most)).Decode(v)
	if err != nil {
		http.Error(w, err.Error(), bodyStatus(err))
	}
	return err == nil
}
