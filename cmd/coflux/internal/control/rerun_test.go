package control_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
)

func TestUnreadHistoryStopsARerun(t *testing.T) {
	t.Parallel()
	for status, stops := range map[int]bool{http.StatusNotFound: false, http.StatusInternalServerError: true} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		t.Cleanup(node.Close)
		a, _, _ := clitest.TerminalApp(&clitest.FakeNode{Server: node}, 24)
		a.Opts.Host = node.Listener.Addr().String()
		c, err := a.Client()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := control.ReadHistory(t.Context(), c, "W1", "R1", 1); (err != nil) != stops {
			t.Errorf("status %d: got %v", status, err)
		}
	}
}
