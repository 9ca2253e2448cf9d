package panics

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit"
)

// If the handler of a peer request panics, the response is aborted and the stack is logged. A
// deliberate abort is not reported as a bug.
func TestPanicInRequestHandler(t *testing.T) {
	for _, c := range []struct {
		panicValue any
		want       bool
	}{{"injected", true}, {http.ErrAbortHandler, false}} {
		log, logged := testkit.Logger()
		server := httptest.NewServer(Handler(log, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(make([]byte, 100_000)) // more than the write buffer holds
			panic(c.panicValue)
		})))
		resp, err := http.Get(server.URL + "/v1/load")
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
		server.Close()
		if err == nil {
			t.Errorf("%v: the response appears complete", c.panicValue)
		}
		if text := logged.String(); strings.Contains(text, "TestPanicInRequestHandler") != c.want || strings.Contains(text, "/v1/load") != c.want {
			t.Errorf("%v: log: %s", c.panicValue, text)
		}
	}
}
