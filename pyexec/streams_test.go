package pyexec

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// A generator that does not stop when its stream has ended does not get the --linger period that
// threads get.
func TestGeneratorThatDoesNotStop(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Linger = time.Hour })
	e.readDuration = time.Second
	for _, pause := range []float64{0.01, 1000} {
		if h := e.start(protocol.Job{Target: "ticks", Arguments: values(t, pause)}).wait(t); h.res == nil || h.res.Error != nil || h.endState != "terminated" {
			t.Errorf("pause %v: %+v %s", pause, h.res, h.endState)
		}
	}
}

func (h *testHost) OpenStream(_ protocol.StreamRequest, streams protocol.Streams, reply func(protocol.StreamReply, error)) {
	if h.e.readDuration > 0 {
		reply(protocol.StreamReply{ID: "R:1_0", Head: -1}, nil)
		streams.Demand(0, 1<<30)
		time.AfterFunc(h.e.readDuration, func() { streams.Close(0, "timeout") })
		return
	}
	reply(protocol.StreamReply{}, &protocol.RequestError{Code: "stream_error", Message: "the test host does not support streams"})
}

func (h *testHost) StreamItem(int, protocol.StreamItem, func())       {}
func (h *testHost) CloseStream(int, *protocol.Error)                  {}
func (h *testHost) ReadStream(protocol.ReadRequest, protocol.Streams) {}
func (h *testHost) AckStream(int64, int64)                            {}
func (h *testHost) UnsubscribeStream(int64)                           {}
