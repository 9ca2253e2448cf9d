package scheduler

import (
	"fmt"
	"reflect"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

type envelope struct {
	Kind Kind   `codec:"k"`
	Body []byte `codec:"b"`
	// Schema is the schema number that the request requires, or 0 for the baseline. A node that
	// does not support it refuses the request, citing the format's Feature and Release.
	Schema  int    `codec:"s,omitempty"`
	Feature string `codec:"w,omitempty"`
	Release string `codec:"r,omitempty"`
	// By is the requesting client, if any.
	By *core.Principal `codec:"p,omitempty"`
	// KeepDowngrade is as in Authenticated.
	KeepDowngrade bool `codec:"d,omitempty"`
}

// wire is the encoding of requests between nodes. Unknown fields are dropped, because a request is
// decided by the leader's version.
var wire = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.TimeNotBuiltin = true
	return h
}()

var wireCodec = state.NewCodec(wire)

// EncodeRequest encodes a request for another node.
func EncodeRequest(r core.Request) ([]byte, error) {
	var e envelope
	if a, ok := r.(*Authenticated); ok {
		e.By, e.KeepDowngrade = &a.By, a.KeepDowngrade
		r = a.Request
	}
	k, ok := kindsByType[reflect.TypeOf(r)]
	if !ok {
		return nil, fmt.Errorf("encode request: %T is not a registered request type", r)
	}
	e.Kind = k.Kind
	if f := state.Supported.UsedBy(r); f.Schema > state.Baseline {
		e.Schema, e.Feature, e.Release = f.Schema, f.Feature, f.Release
	}
	var err error
	if e.Body, err = wireCodec.Encode(r); err != nil {
		return nil, fmt.Errorf("encode request %s: %w", k.Name, err)
	}
	return wireCodec.Encode(e)
}

// DecodeRequest decodes the output of EncodeRequest. A request from a newer version becomes an
// Unknown.
func DecodeRequest(data []byte) (core.Request, error) {
	var e envelope
	if err := wireCodec.Decode(data, &e); err != nil {
		return nil, fmt.Errorf("decode request: %w", err)
	}
	if e.Schema > state.Supported.MaxSchema() {
		return &Unknown{What: e.Feature, Release: e.Release, Schema: e.Schema}, nil
	}
	for _, k := range kinds {
		if k.Kind != e.Kind {
			continue
		}
		r := k.NewRequest()
		if err := wireCodec.Decode(e.Body, r); err != nil {
			return nil, fmt.Errorf("decode request %s: %w", k.Name, err)
		}
		if e.By != nil {
			r = &Authenticated{By: *e.By, Request: r, KeepDowngrade: e.KeepDowngrade}
		}
		return r, nil
	}
	return nil, fmt.Errorf("decode request: kind %d is unknown to this version", e.Kind)
}
