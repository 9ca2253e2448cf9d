package worker

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// linkTo returns a link to servers that accept the stream ("ok"), never respond ("hang"), or respond
// with a status.
func linkTo(t *testing.T, behaviors string) *link {
	var hosts []string
	for behavior := range strings.FieldsSeq(behaviors) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if status, err := strconv.Atoi(behavior); err == nil {
				w.WriteHeader(status)
			} else if behavior == "hang" {
				<-r.Context().Done()
			} else if conn, err := websocket.Accept(w, r, nil); err == nil {
				conn.CloseNow()
			}
		}))
		t.Cleanup(server.Close)
		hosts = append(hosts, server.URL)
	}
	return newLink(&client.Client{Base: hosts[0]}, hosts)
}

func TestDial(t *testing.T) {
	t.Parallel()
	for behaviors, want := range map[string]string{
		"ok":           "0",
		"503 hang ok":  "2",
		"421 ok":       "1",
		"421 503":      "retry", // the second may come back
		"429":          "retry",
		"404":          "refused",
		"421 403":      "refused",
		"hang 401 503": "refused",
	} {
		s, err := linkTo(t, behaviors).dial(t.Context())
		got := strconv.Itoa(s.node)
		if errors.As(err, new(refusedError)) {
			got = "refused"
		} else if err != nil {
			got = "retry"
		} else {
			s.conn.CloseNow()
		}
		if got != want {
			t.Errorf("%s: %s (%v), want %s", behaviors, got, err, want)
		}
	}
}

func TestRequestFollowsTheStream(t *testing.T) {
	t.Parallel()
	l := linkTo(t, "hang 204")
	err := l.retry(t.Context(), func(ctx context.Context, c *client.Client) error {
		go l.switchTo(1)
		return c.Readyz(ctx)
	})
	if err != nil {
		t.Error(err)
	}
}
