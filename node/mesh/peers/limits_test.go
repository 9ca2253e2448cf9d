package peers

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestOnlyNodesAreServed(t *testing.T) {
	t.Parallel()
	h := nodesOnly("n1", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, c := range []struct {
		host, header string
		want         int
	}{
		{"n1", "", 200}, {"n1", "Origin", 403}, {"n1", "Sec-Fetch-Site", 403}, {"n1", "Sec-Fetch-Mode", 403}, {"n2", "", 403}, {"127.0.0.1:7947", "", 403}, {"evil.test", "", 403},
	} {
		r := httptest.NewRequest(http.MethodPost, "/v1/request", nil)
		r.Host = c.host
		if c.header != "" {
			r.Header.Set(c.header, "null")
		}
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code != c.want {
			t.Errorf("%+v: %d", c, w.Code)
		}
	}
}

// Messages that never finish are aborted, and their total size in memory is bounded.
func TestUnfinishedMessages(t *testing.T) {
	t.Parallel()
	read := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			http.Error(w, err.Error(), bodyStatus(err))
		}
	})
	serve := func(limit int64, idleTimeout time.Duration) *httptest.Server {
		s := httptest.NewServer(limitBodies(limit, idleTimeout, read))
		t.Cleanup(s.Close)
		return s
	}
	send := func(s *httptest.Server, size int, body string) net.Conn {
		c, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		const request = "POST /v1/request HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s"
		fmt.Fprintf(c, request, size, body)
		return c
	}
	responseContains := func(c net.Conn, want string) bool {
		response, err := io.ReadAll(c)
		return err == nil && strings.Contains(string(response), want)
	}
	if !responseContains(send(serve(1000, 20*time.Millisecond), 10, "half"), "503") {
		t.Error("the server kept waiting for a stalled message")
	}
	s := serve(1000, time.Hour)
	unfinished := send(s, 900, strings.Repeat("x", 800))
	waitForStatus := func(want, failure string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !responseContains(send(s, 300, strings.Repeat("x", 300)), want); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal(failure)
			}
		}
	}
	waitForStatus("503", "messages that exceed the memory limit are still read")
	unfinished.Close()
	waitForStatus("200 OK", "the bytes of an abandoned message are still counted")
}
