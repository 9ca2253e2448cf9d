package client

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const testRetryKey = "retry-01KDHX5V8N3Q7T2M9RZC4WB6YE"

// replySequence is a transport that returns each reply ("STATUS BODY" or "lost") once, and then
// succeeds.
type replySequence struct{ replies, requestIDs []string }

func (s *replySequence) RoundTrip(r *http.Request) (*http.Response, error) {
	var body struct{ RequestID string }
	_ = json.NewDecoder(r.Body).Decode(&body)
	s.requestIDs = append(s.requestIDs, body.RequestID)
	next := "200 {}"
	if len(s.replies) > 0 {
		next, s.replies = s.replies[0], s.replies[1:]
	}
	if next == "lost" {
		return nil, io.EOF
	}
	status, _ := strconv.Atoi(next[:3])
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(next[4:]))}, nil
}

func clientWithReplies(replies ...string) (*Client, *replySequence) {
	s := &replySequence{replies: replies}
	return &Client{Base: "http://localhost", HTTPClient: &http.Client{Transport: s}}, s
}

func TestRefusalAfterFailedAttempt(t *testing.T) {
	t.Parallel()
	for first, want := range map[string]bool{
		"lost":                      true,
		`503 {"error":"no_quorum"}`: true,
		`503 {"error":"no_quorum","outcome":"unknown"}`:     true,
		`503 {"error":"no_quorum","outcome":"not_applied"}`: false,
	} {
		c, s := clientWithReplies(first, `403 {"error":"forbidden"}`)
		_, err := c.SendEvent(t.Context(), "W", "paid", nil, "")
		key, unknown := UnknownOutcome(err)
		if apiErr, ok := err.(*Error); !ok || apiErr.Status != 403 || unknown != want {
			t.Fatalf("after %s: unknown = %v, error %v", first, unknown, err)
		}
		if !unknown {
			continue
		}
		op, err := ResumeOperation(key)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.SendEvent(WithOperation(t.Context(), op), "W", "paid", nil, ""); err != nil || s.requestIDs[2] != s.requestIDs[0] {
			t.Errorf("after %s: error %v, request IDs %v", first, err, s.requestIDs)
		}
	}
}

func TestOperationWithSeveralWrites(t *testing.T) {
	t.Parallel()
	send := func(events ...string) []string {
		c, s := clientWithReplies()
		op, _ := ResumeOperation(testRetryKey)
		for _, event := range events {
			if _, err := c.SendEvent(WithOperation(t.Context(), op), "W", event, nil, ""); err != nil {
				t.Fatal(err)
			}
		}
		return s.requestIDs
	}
	first, retry := send("paid", "paid", "sent"), send("sent", "paid")
	if first[0] == first[1] || first[0] == first[2] || retry[0] != first[2] || retry[1] != first[0] {
		t.Errorf("request IDs %v, and in the retry %v", first, retry)
	}
	if want := "01KDHX5V8NT008QFYDD40EQPGV"; first[0] != want { // as in test_client_outcome.py
		t.Errorf("got %s, want %s", first[0], want)
	}
}

func TestNoKeyWithoutSafeRetry(t *testing.T) {
	t.Parallel()
	c, _ := clientWithReplies("lost", `409 {"error":"expired","details":{"logTime":"1000"}}`)
	_, _, tokenErr := c.CreateToken(t.Context(), NewToken{})
	op, _ := ResumeOperation(testRetryKey)
	for _, err := range []error{tokenErr, c.DeleteEvent(WithOperation(t.Context(), op), "W", "E1")} {
		if key, unknown := UnknownOutcome(err); key != "" || !unknown {
			t.Errorf("key %q, unknown = %v, error %v", key, unknown, err)
		}
	}
}

func TestLongOperationReplacesKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := clientWithReplies()
		op := &Operation{}
		ctx := WithOperation(t.Context(), op)
		_ = c.DeleteEvent(ctx, "W", "E1")
		time.Sleep(time.Hour)
		_ = c.DeleteEvent(ctx, "W", "E2")
		if s.requestIDs[0][:10] == s.requestIDs[1][:10] || op.Status().RetryKey != "" {
			t.Errorf("request IDs %v, status %+v", s.requestIDs, op.Status())
		}
	})
}

func TestFailedHandshakeIsNotUnknown(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	_, _, err := (&Client{Base: server.URL}).CreateToken(t.Context(), NewToken{})
	if _, unknown := UnknownOutcome(err); err == nil || unknown {
		t.Errorf("unknown = %v, error %v", unknown, err)
	}
}
