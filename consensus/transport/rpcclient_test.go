package transport

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/memnet"
)

type greeting struct {
	From string `json:"from,omitempty"`
	Text string `json:"text,omitempty"`
}

// An oversized or malformed frame closes the connection and has no other effect.
func TestRPCServerSurvivesMalformedFrames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		rpcServer := m.ServeRPC(func(from string, request []byte) (any, error) {
			var req greeting
			err := json.Unmarshal(request, &req)
			return greeting{From: from, Text: req.Text}, err
		})
		defer rpcServer.Stop()
		dialer := Dialer{n.Host("b"), credentials(t, "b")}
		for _, frame := range []string{"\xff\xff\xff\xff", "\x00\x00\x00\x05hello", "\x00\x00\x00\x0a{\"text\":1}"} {
			conn, err := dialer.dial(t.Context(), "a", m.Addr().String(), protoRPC)
			if err != nil {
				t.Fatal(err)
			}
			io.WriteString(conn, frame)
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Fatalf("%q: %v", frame, err)
			}
			conn.Close()
		}
		rpcClient := NewRPCClient(dialer, func(string) (string, bool) { return m.Addr().String(), true })
		defer rpcClient.Stop()
		for _, req := range []greeting{{}, {Text: "hello"}} {
			var resp greeting
			if err := rpcClient.Call(t.Context(), "a", req, &resp); err != nil || resp != (greeting{From: "b", Text: req.Text}) {
				t.Fatalf("%+v, %v", resp, err)
			}
		}
	})
}

// Any input on a peer port is either refused or parsed. Nothing panics, and small input causes no
// large allocation.
func FuzzReadFrame(f *testing.F) {
	var good bytes.Buffer
	if err := writeNumbered(&good, 7, greeting{Text: "hello"}); err != nil {
		f.Fatal(err)
	}
	if want := "\x00\x00\x00\x18" + `{"seq":7,"text":"hello"}`; good.String() != want {
		f.Fatalf("the request is encoded as %q, want %q", good.String(), want)
	}
	f.Add(good.Bytes())
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{0, 0, 0, 2, '{', '}'})
	f.Fuzz(func(t *testing.T, raw []byte) {
		seq, object, err := readNumbered(bytes.NewReader(raw))
		var g greeting
		if err != nil || json.Unmarshal(object, &g) != nil {
			return
		}
		var buf bytes.Buffer
		if err := writeNumbered(&buf, seq, g); err != nil {
			return // escaping made it exceed the frame size limit
		}
		decodedSeq, object, err := readNumbered(&buf)
		var decoded greeting
		if err := errors.Join(err, json.Unmarshal(object, &decoded)); err != nil || decodedSeq != seq || decoded != g {
			t.Fatalf("%d, %+v became %d, %+v, %v", seq, g, decodedSeq, decoded, err)
		}
	})
}
