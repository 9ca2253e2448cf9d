package client

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fakeMesh has the nodes a, b and c. It records the hosts and bodies of all requests but probes.
type fakeMesh struct {
	respond func(r *http.Request) (*http.Response, error)

	mu            sync.Mutex
	hosts, bodies []string
	probes        int
}

func (m *fakeMesh) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	m.mu.Lock()
	if isProbe(r) {
		m.probes++
	} else {
		m.hosts, m.bodies = append(m.hosts, r.URL.Host), append(m.bodies, string(body))
	}
	m.mu.Unlock()
	return m.respond(r)
}

func (m *fakeMesh) client() *Client {
	return &Client{Base: "http://a", Mesh: NewMesh("http://a", "http://b", "http://c"), HTTPClient: &http.Client{Transport: m}}
}

func (m *fakeMesh) expectHosts(t *testing.T, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, m.hosts); diff != "" {
		t.Error(diff)
	}
}

func isProbe(r *http.Request) bool { return r.URL.Path == "/healthz" }

func respondAfter(r *http.Request, delay time.Duration) (*http.Response, error) {
	if !sleepContext(r.Context(), delay) {
		return nil, r.Context().Err()
	}
	if r.Header.Get("Accept") == "text/event-stream" {
		return newResponse(200, "data: {}\n\n")
	}
	return newResponse(200, `{"runId":"`+r.URL.Host+`"}`)
}

func meshWithSilent(hosts ...string) *fakeMesh {
	return &fakeMesh{respond: func(r *http.Request) (*http.Response, error) {
		if slices.Contains(hosts, r.URL.Host) {
			return respondAfter(r, time.Hour)
		}
		return respondAfter(r, 0)
	}}
}

var callsThatLeave = map[string]func(context.Context, *Client) error{
	"submit": func(ctx context.Context, c *Client) error {
		_, err := c.Submit(ctx, SubmitRequest{})
		return err
	},
	"read": func(ctx context.Context, c *Client) error {
		_, err := c.Run(ctx, "W1", "R1")
		return err
	},
	"long poll": func(ctx context.Context, c *Client) error {
		_, err := c.AwaitRun(ctx, "W1", "R1", time.Minute)
		return err
	},
	"stream": func(ctx context.Context, c *Client) error {
		return c.WatchRun(ctx, "W1", "R1", func(RunEvent) error { return ErrStop })
	},
}

func TestCallsLeaveSilentNodes(t *testing.T) {
	for name, call := range callsThatLeave {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := meshWithSilent("a", "b")
				c := m.client()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				for range 2 {
					if err := call(ctx, c); err != nil {
						t.Fatal(err)
					}
				}
				m.expectHosts(t, "a", "c", "c")
				if m.bodies[0] != m.bodies[1] {
					t.Errorf("the copy differs: %q", m.bodies)
				}
			})
		})
	}
}

func TestSlowCallsAreNotRepeated(t *testing.T) {
	for name, call := range callsThatLeave {
		for _, probeDelay := range []time.Duration{0, 2 * time.Second} { // a slow link delays all probes
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := &fakeMesh{respond: func(r *http.Request) (*http.Response, error) {
						if isProbe(r) {
							return respondAfter(r, probeDelay)
						}
						return respondAfter(r, 12*time.Second)
					}}
					if err := call(t.Context(), m.client()); err != nil {
						t.Fatal(err)
					}
					m.expectHosts(t, "a")
				})
			})
		}
	}
}

func TestUnsafeCallsAndTransfersAreNotCopied(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Client){
		"drain":    func(ctx context.Context, c *Client) { _ = c.DrainNode(ctx, "n", false) },
		"cancel":   func(ctx context.Context, c *Client) { _ = c.CancelExecution(ctx, "W1", "E1", false) },
		"token":    func(ctx context.Context, c *Client) { _, _ = c.CreateJoinToken(ctx, 1, time.Hour) },
		"upload":   func(ctx context.Context, c *Client) { _, _ = c.PutBlob(ctx, nil) },
		"download": func(ctx context.Context, c *Client) { _, _ = c.Blob(ctx, "k") },
		"large submission": func(ctx context.Context, c *Client) {
			_, _ = c.Submit(ctx, SubmitRequest{Arguments: []string{strings.Repeat("1", uploadSize)}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := meshWithSilent("a")
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				call(ctx, m.client())
				m.expectHosts(t, "a")
			})
		})
	}
}

func TestFirstRequestStaysOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeMesh{respond: func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Host == "a":
				return respondAfter(r, 3*time.Second)
			case isProbe(r):
				return respondAfter(r, 0)
			}
			return respondAfter(r, time.Hour)
		}}
		got, err := m.client().Submit(t.Context(), SubmitRequest{})
		if err != nil || got.RunID != "a" || len(m.hosts) != 2 {
			t.Error(got, err, m.hosts)
		}
	})
}

// A refusal is not recorded, so the silent node may still apply its request.
func TestRefusedCopyHasUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeMesh{respond: func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "a" {
				return respondAfter(r, time.Hour)
			}
			return newResponse(404, `{"error":"not_found","message":"m"}`)
		}}
		_, err := m.client().Submit(t.Context(), SubmitRequest{})
		if key, unknown := UnknownOutcome(err); !IsCode(err, CodeNotFound) || !unknown || key == "" {
			t.Error(err, key, unknown)
		}
	})
}

func TestOverloadedMeshGetsFewExtraRequests(t *testing.T) {
	for _, callers := range []int{1, 100} {
		synctest.Test(t, func(t *testing.T) {
			const calls = 1000
			var c *Client
			m := &fakeMesh{respond: func(r *http.Request) (*http.Response, error) {
				if isProbe(r) && "http://"+r.URL.Host != c.Node() { // every node seems silent in turn
					return respondAfter(r, 0)
				}
				return respondAfter(r, 3*time.Second)
			}}
			c = m.client()
			var group sync.WaitGroup
			for range callers {
				group.Go(func() {
					for range calls / callers {
						if _, err := c.Submit(t.Context(), SubmitRequest{}); err != nil {
							t.Error(err)
						}
					}
				})
			}
			group.Wait()
			if extra := len(m.hosts) + m.probes - calls; extra == 0 || extra > calls/10+2*extraRequestBurst {
				t.Errorf("%d callers sent %d extra requests", callers, extra)
			}
		})
	}
}
