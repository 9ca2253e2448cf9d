package pyexec

import (
	"testing"
	"time"
)

// A generator that does not stop when its stream has ended does not get the --linger period that
// threads get.
func TestGeneratorThatDoesNotStop(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Linger = time.Hour })
	e.readDuration = time.Second
	for _, pause := range []float64{0.01, 1000} {
		if h := e.start(Job{Target: "ticks", Arguments: values(t, pause)}).wait(t); h.res == nil || h.res.Error != nil || h.endState != "terminated" {
			t.Errorf("pause %v: %+v %s", pause, h.res, h.endState)
		}
	}
}

func (h *testHost) OpenStream(_ StreamRequest, streams Streams, reply func(StreamReply, error)) {
	if h.e.readDuration > 0 {
		reply(StreamReply{ID: "R:1_0", Head: -1}, nil)
		streams.Demand(0, 1<<30)
		time.AfterFunc(h.e.readDuration, func() { streams.Close(0, "timeout") })
		return
	}
	reply(StreamReply{}, &RequestError{Code: "stream_error", Message: "the test host does not support streams"})
}

func (h *testHost) StreamItem(int, StreamItem, func()) {}
func (h *testHost) CloseStream(int, *Error)            {}
func (h *testHost) ReadStream(ReadRequest, Streams)    {}
func (h *testHost) AckStream(int64, int64)             {}
func (h *testHost) UnsubscribeStream(int64)            {}
