package client

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// confirmingNode refuses the requests that keep a downgrade, and records the bodies of all.
type confirmingNode struct{ bodies []string }

func (n *confirmingNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(r.Body)
	n.bodies = append(n.bodies, string(body))
	w := httptest.NewRecorder()
	if r.Header.Get(apitype.KeepDowngradeHeader) == "true" {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"error":"would_end_downgrade","message":"no way back"}`)
	}
	return w.Result(), err
}

func TestSlowConfirmationDoesNotTimeOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		node := &confirmingNode{}
		c := &Client{Base: "http://node", HTTPClient: &http.Client{Transport: node}}
		c.ConfirmDowngradeEnd = func(string) error {
			<-time.After(2 * time.Minute)
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.change(ctx, "/api/change", struct{}{}, nil); err != nil {
			t.Fatal(err)
		}
		if len(node.bodies) != 2 || node.bodies[0] != node.bodies[1] || !strings.Contains(node.bodies[0], "requestId") {
			t.Errorf("got %q, want the same request twice", node.bodies)
		}
	})
}
