package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

const threeNodes = `{"nodes":[{"http":"a:1","state":"alive","self":true},{"http":"b:1","state":"alive"},{"http":"c:1","state":"alive"},
	{"http":"d:1","state":"gone"},{"http":"e:1","state":"alive","role":"other mesh"},{"http":"","state":"alive"}]}`

// A submission succeeds on one of three nodes, regardless of how the other two fail. The request ID
// is the same in every attempt.
func TestFailoverToAnotherNode(t *testing.T) {
	for name, fail := range map[string]func(r *http.Request) (*http.Response, error){
		"dead":               func(*http.Request) (*http.Response, error) { return nil, errRefused },
		"connection dropped": func(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF },
		"no quorum": func(*http.Request) (*http.Response, error) {
			return newResponse(503, `{"error":"no_quorum","message":"m"}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var contacted []string
				rt := &fakeTransport{f: func(_ int, r *http.Request) (*http.Response, error) {
					if r.URL.Path == "/api/nodes" {
						return newResponse(200, threeNodes)
					}
					contacted = append(contacted, r.URL.Host+" "+r.Header.Get("X-Project"))
					if r.URL.Host != "c:1" {
						return fail(r)
					}
					return newResponse(200, `{"runId":"R1"}`)
				}}
				c := rt.client()
				c.Base, c.Mesh, c.DialPatience = "http://shop.localhost:1", NewMesh("http://shop.localhost:1"), time.Second
				c.Learn(t.Context())
				for range 2 {
					if got, err := c.Submit(t.Context(), SubmitRequest{}); err != nil || got.RunID != "R1" {
						t.Fatal(got, err)
					}
				}
				if err := c.UploadBlob(t.Context(), "k", strings.NewReader("text")); err != nil {
					t.Error(err)
				}
				if diff := cmp.Diff([]string{"shop.localhost:1 ", "b:1 shop", "c:1 shop", "c:1 shop", "c:1 "}, contacted); diff != "" {
					t.Error(diff)
				}
				if rt.reqs[1] != rt.reqs[3] || !strings.Contains(rt.reqs[1], "requestId") {
					t.Errorf("sent %q", rt.reqs)
				}
			})
		})
	}
}

// The client returns the error from a node without a quorum, which is more informative than the
// connection errors from the other nodes.
func TestRefusalOfOnlyReachableNodeIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := &fakeTransport{f: func(_ int, r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Path == "/api/nodes":
				return newResponse(200, threeNodes)
			case r.URL.Host == "b:1" || r.URL.Host == "c:1":
				return nil, errRefused
			}
			time.Sleep(3 * time.Second)
			if r.Context().Err() != nil {
				return nil, r.Context().Err()
			}
			return newResponse(503, `{"error":"no_quorum","message":"m"}`)
		}}
		c := rt.client()
		c.Base, c.Mesh = "http://a:1", NewMesh("http://a:1")
		c.Learn(t.Context())
		var retryErrors []string
		c.OnRetry = func(err error) { retryErrors = append(retryErrors, err.Error()) }
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if _, err := c.Submit(ctx, SubmitRequest{}); !IsCode(err, CodeNoQuorum) {
			t.Errorf("got error %v, want no_quorum", err)
		}
		if len(retryErrors) == 0 || !strings.Contains(retryErrors[0], "no_quorum") {
			t.Errorf("OnRetry got %q", retryErrors)
		}
	})
}

// A non-idempotent request is sent to another node only if the first cannot have received it.
func TestNonIdempotentRequestsAreNotResent(t *testing.T) {
	for _, c := range []struct {
		firstErr error
		want     int
	}{{errRefused, 2}, {io.ErrUnexpectedEOF, 1}} {
		rt := &fakeTransport{f: func(n int, _ *http.Request) (*http.Response, error) {
			if n == 1 {
				return nil, c.firstErr
			}
			return newResponse(200, "{}")
		}}
		client := rt.client()
		client.Mesh = NewMesh("http://a:1", "http://b:1")
		if err := client.PostLogs(t.Context(), "b", nil); rt.n != c.want || (err == nil) != (c.want == 2) {
			t.Errorf("%v: %d attempts, %v", c.firstErr, rt.n, err)
		}
	}
}

// The client waits for a mesh that has responded before, because it may be restarting.
func TestClientWaitsForRestartingMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		rt := &fakeTransport{f: func(n int, _ *http.Request) (*http.Response, error) {
			if n > 1 && time.Since(start) < 10*time.Second {
				return nil, errRefused
			}
			return newResponse(200, "{}")
		}}
		c := rt.client()
		c.Mesh, c.DialPatience = NewMesh(c.Base), time.Second
		if _, err := c.Workspaces(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Submit(t.Context(), SubmitRequest{}); err != nil {
			t.Error(err)
		}
	})
}

// Reads and streams wait for a mesh that has responded before, but not forever.
func TestOutageTimeout(t *testing.T) {
	for _, tt := range []struct {
		downtime time.Duration
		ok       bool
	}{{20 * time.Second, true}, {time.Minute, false}} {
		for name, call := range map[string]func(context.Context, *Client) error{
			"read": func(ctx context.Context, c *Client) error {
				_, err := c.AwaitRun(ctx, "W1", "R1", time.Second)
				return err
			},
			"stream": func(ctx context.Context, c *Client) error {
				return c.WatchRun(ctx, "W1", "R1", func(RunEvent) error { return ErrStop })
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				rt := &fakeTransport{f: func(n int, _ *http.Request) (*http.Response, error) {
					if n > 1 && time.Since(start) < tt.downtime {
						return nil, errRefused
					}
					return newResponse(200, map[bool]string{true: "{}", false: "data: {}\n\n"}[n == 1 || name == "read"])
				}}
				c := rt.client()
				c.Mesh, c.DialPatience, c.Patience = NewMesh(c.Base), time.Second, 30*time.Second
				if _, err := c.Workspaces(t.Context()); err != nil {
					t.Fatal(err)
				}
				if err := call(t.Context(), c); (err == nil) != tt.ok {
					t.Errorf("%s after %s: %v", name, tt.downtime, err)
				}
			})
		}
	}
}

// An event stream resumes on another node.
func TestStreamsFailOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := &fakeTransport{f: func(n int, r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Host == "b:1":
				return newResponse(200, "data: {\"index\":2}\n\n")
			case n == 1:
				return newResponse(200, "data: {\"index\":1}\n\n") // the stream ends after this event
			}
			return nil, syscall.ECONNREFUSED
		}}
		c := rt.client()
		c.Mesh = NewMesh("http://a:1", "http://b:1")
		var seen []uint64
		err := c.WatchRun(t.Context(), "W1", "R1", func(e RunEvent) error {
			if seen = append(seen, e.Index); e.Index == 2 {
				return ErrStop
			}
			return nil
		})
		if diff := cmp.Diff([]uint64{1, 2}, seen); diff != "" || err != nil && !errors.Is(err, context.Canceled) {
			t.Error(diff, err)
		}
	})
}
