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
func TestAnswererSurvivesMalformedFrames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		answerer := m.ServeRPC(func(from string, question []byte) (any, error) {
			var q greeting
			err := json.Unmarshal(question, &q)
			return greeting{From: from, Text: q.Text}, err
		})
		defer answerer.Stop()
		dialer := Dialer{n.Host("b"), credentials(t, "b")}
		for _, frame := range []string{"\xff\xff\xff\xff", "\x00\x00\x00\x05hello", "\x00\x00\x00\x0a{\"text\":1}"} {
			conn, err := dialer.dial(t.Context(), "a", m.Addr().String(), protoQuestion)
			if err != nil {
				t.Fatal(err)
			}
			io.WriteString(conn, frame)
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Fatalf("%q: %v", frame, err)
			}
			conn.Close()
		}
		asker := NewRPCClient(dialer, func(string) (string, bool) { return m.Addr().String(), true })
		defer asker.Stop()
		for _, q := range []greeting{{}, {Text: "hello"}} {
			var a greeting
			if err := asker.Call(t.Context(), "a", q, &a); err != nil || a != (greeting{From: "b", Text: q.Text}) {
				t.Fatalf("%+v, %v", a, err)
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
		seqAgain, object, err := readNumbered(&buf)
		var again greeting
		if err := errors.Join(err, json.Unmarshal(object, &again)); err != nil || seqAgain != seq || again != g {
			t.Fatalf("%d, %+v became %d, %+v, %v", seq, g, seqAgain, again, err)
		}
	})
}
