package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// promptingNode starts a node on which run R1 has one prompt, R1/i1, that stays open until it is
// answered with a boolean.
func promptingNode(t *testing.T) (a *cli.App, stderr *bytes.Buffer, c *client.Client) {
	t.Helper()
	answered := make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/api/await_run":
			select {
			case <-answered:
				_, _ = io.WriteString(w, `{"done":true,"index":2,"result":`+clitest.ValueOK+`}`)
			default:
				_, _ = io.WriteString(w, `{"done":false,"index":1,"result":null,"questions":["R1/i1"]}`)
			}
		case "/api/get_input":
			_, _ = io.WriteString(w, `{"template":"Ship {n}?","placeholders":{"n":{"type":"raw","data":7,"references":[]}},"schema":"{\"type\":\"boolean\"}","title":"Ship?"}`)
		case "/api/respond_input":
			if !strings.Contains(string(body), `"value":true`) {
				clitest.Refuse(w, 422, `{"error":"validation_failed","message":"want boolean"}`)
				return
			}
			close(answered)
			_, _ = io.WriteString(w, "{}")
		default:
			clitest.Refuse(w, 404, `{"error":"not_found","message":""}`)
		}
	}))
	t.Cleanup(node.Close)
	a, _, stderr = clitest.TerminalApp(&clitest.FakeNode{Server: node}, 24)
	a.Opts.Host = node.Listener.Addr().String()
	c, err := a.Client()
	if err != nil {
		t.Fatal(err)
	}
	return a, stderr, c
}

// Without a terminal, a run that waits for user input is reported once, with the command that
// responds to it.
func TestWaitReportsPendingInput(t *testing.T) {
	t.Parallel()
	a, stderr, c := promptingNode(t)
	reported := make(chan struct{})
	a.Stderr = writerFunc(func(p []byte) (int, error) {
		if n, err := stderr.Write(p); !strings.Contains(string(p), "inputs respond") {
			return n, err
		}
		close(reported) // closing it twice would panic
		return len(p), c.RespondInput(t.Context(), "R1/i1", []byte("true"))
	})
	if got, err := runs.AwaitRoot(t.Context(), a, c, "W1", "R1", nil); err != nil || !got.OK() {
		t.Errorf("%+v %v", got, err)
	}
	<-reported
	if text := stderr.String(); !strings.HasPrefix(text, "waiting for an answer: Ship 7?\n  answer it with: ") || !strings.HasSuffix(text, " inputs respond R1/i1 true\n") {
		t.Errorf("%q", text)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// On a terminal the prompt is shown inline, and repeated after an invalid answer.
func TestTerminalPrompts(t *testing.T) {
	t.Parallel()
	a, _, c := promptingNode(t)
	answers := []string{"perhaps\n", "y\n"}
	a.ReadLine = func() (string, error) {
		text := answers[0]
		answers = answers[1:]
		return text, nil
	}
	var out bytes.Buffer
	a.Stdout = &out
	live := &runs.LiveRun{Questions: runs.NewQuestions(a, c)}
	view := runs.NewTreeView(a, "R1", live)
	doc := clitest.DecodeRun(t, clitest.FakeRun(clitest.FakeStep("R1", 1, "ship", "null", "", "")))
	live.Questions.Set(t.Context(), []string{"R1/i1"})
	for len(live.Questions.All()) > 0 {
		view.Tick(doc, time.UnixMilli(clitest.FakeCreated))
	}
	text := clitest.PlainText(out.String())
	if strings.Count(text, "Your answer (yes or no; Enter leaves it open): ") != 2 || strings.Count(text, "validation_failed: want boolean") != 1 ||
		!strings.Contains(text, "? Ship 7?\n  answer it with: ") {
		t.Errorf("%s", text)
	}
}

// A Windows terminal, where run prompts are not answered inline, can still confirm
// commands that change several runs.
func TestTerminalConfirms(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	for input, want := range map[string]string{"y\n": "1 run could not be cancelled", "\n": "nothing was changed"} {
		a, _, stderr := clitest.TerminalApp(n, 24)
		a.Stdin, a.Password = strings.NewReader(input), func(context.Context) ([]byte, error) { return nil, nil }
		if execute(t.Context(), a, []string{"runs", "cancel", "--workflow", "fails"}); !strings.Contains(stderr.String(), want) {
			t.Errorf("%q: %s", input, stderr)
		}
	}
}

func TestAnswerSpec(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ schema, example, input, parsed string }{ // parsed "" = refused
		{`{"type":"boolean"}`, "true", "No", "false"},
		{`{"type":"boolean"}`, "true", "false", "false"},
		{`{"type":"string"}`, "text", "5", `"5"`},
		{`{"type":"string"}`, "text", "yes, ship it", `"yes, ship it"`},
		{`{"type":"string"}`, "text", `"quoted"`, `"quoted"`},
		{`{"type":"string","format":"date"}`, "2026-12-31", "2027-01-01", `"2027-01-01"`},
		{`{"anyOf":[{"type":"string"},{"type":"null"}]}`, "", "5", `"5"`},
		{`{"type":"integer"}`, "1", "5", "5"},
		{`{"enum":["a","b"]}`, "a", "b", `"b"`},
		{`{"enum":["5",null]}`, "5", "5", `"5"`},
		{`{"type":"object"}`, "", `{"a": 1}`, `{"a": 1}`},
		{`{"type":"object"}`, "", `{'a': 1}`, ""},
		{"", "", "yes", `"yes"`},
		{"", "", "5", "5"},
		{"", "", `{"a"`, ""},
	} {
		in := &client.Input{Schema: &c.schema}
		if c.schema == "" {
			in.Schema = nil
		}
		spec := runs.ParseAnswerSpec(in)
		got, err := spec.Parse(c.input)
		if spec.Example() != c.example || string(got) != c.parsed || (err != nil) != (c.parsed == "") {
			t.Errorf("%s: %s, %s %v", c.schema, spec.Example(), got, err)
		}
	}
}
