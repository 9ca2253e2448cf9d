package runs

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestTreeLines(t *testing.T) {
	t.Parallel()
	group := `{"stepId":"R1:2","attempt":1,"groupId":0},{"stepId":"R1:3","attempt":1,"groupId":0},{"stepId":"R1:4","attempt":1,"groupId":0},{"stepId":"R1:7","attempt":1,"groupId":null}`
	doc := clitest.DecodeRun(t, clitest.FakeRun(
		clitest.FakeStep("R1", 1, "fan_out", "null", group+`,{"stepId":"R1:5","attempt":2,"groupId":null}`, ""),
		clitest.FakeStep("R1", 2, "member", `"R1:1:1"`, "", clitest.ValueOK),
		clitest.FakeStep("R1", 3, "member", `"R1:1:1"`, "", "queued"),
		clitest.FakeStep("R1", 4, "member", `"R1:1:1"`, "", clitest.ValueError),
		clitest.FakeStep("R1", 5, "retried", `"R1:1:1"`, `{"stepId":"R1:6","attempt":1,"groupId":null}`, clitest.ValueError, ""),
		clitest.FakeStep("R1", 6, "child", `"R1:5:2"`, "", `{"type":"spawned","execution":{"executionId":"R2:1:1","module":"m","target":"t"},"result":null}`),
		clitest.FakeStep("R1", 7, "member", `"R1:1:1"`, "", clitest.ValueError, clitest.ValueError, clitest.ValueOK),
	))
	raw := func(text string) client.Value { return client.Value{Type: "raw", Data: []byte(text)} }
	doc.Steps["R1:4"].Arguments = []client.Value{raw(`"b.csv"`), raw(`[{"type":"ref","index":0,"text":"PosixPath('x')"}]`), {Type: "blob"}, raw(`{"type":"default"}`)}
	doc.Steps["R1:4"].Arguments[1].References = []client.Reference{{Type: "fragment"}}
	doc.Steps["R1:6"].Arguments = []client.Value{raw("7")}
	var got []string
	for _, l := range runview.Tree("R1", doc, time.UnixMilli(clitest.FakeCreated+2010), nil) {
		got = append(got, l.Render(0, false))
	}
	want := []string{
		"◐ 1:1 example1.repo/fan_out [R1]  n1  2.0s  Running...",
		"  ○ example1.repo/member × 4  1.0s  2 done, 1 queued, 1 failed  ValueError: bad name",
		"    repo.py:4",
		`    failed: 4 member("b.csv", [PosixPath('x')], …)`,
		"  ◐ 5:2 example1.repo/retried  n5  2.0s  Running...",
		"    ◐ 6:1 example1.repo/child(7)  n6  858ms  [R2] Running...",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// A retry shows the previous failure and its scheduled start time.
func TestTreeWithRetries(t *testing.T) {
	t.Parallel()
	failure := strings.Replace(clitest.ValueError, `"retry":null`, `"retry":2`, 1)
	var got []string
	for _, secondResult := range []string{"queued", "", clitest.ValueError, clitest.ValueOK} {
		text := clitest.FakeRun(clitest.FakeStep("R1", 1, "retried", "null", "", failure, secondResult))
		if secondResult == "queued" {
			pos := strings.LastIndex(text, `"executeAfter":null`)
			text = text[:pos] + `"executeAfter":` + fmt.Sprint(clitest.FakeCreated+5010) + text[pos+len(`"executeAfter":null`):]
		}
		for _, l := range runview.Tree("R1", clitest.DecodeRun(t, text), time.UnixMilli(clitest.FakeCreated+2010), nil) {
			got = append(got, l.Render(0, false))
		}
	}
	want := []string{
		"○ 1:2 example1.repo/retried [R1]  n1  Due in 3.0s  after ValueError: bad name",
		"◐ 1:2 example1.repo/retried [R1]  n1  2.0s  Running...  after ValueError: bad name",
		"✗ 1:2 example1.repo/retried [R1]  n1  143ms  ValueError: bad name  after ValueError: bad name",
		"  repo.py:4",
		"● 1:2 example1.repo/retried [R1]  n1  143ms  after ValueError: bad name",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestRetriesNote(t *testing.T) {
	t.Parallel()
	for kind, want := range map[string]string{"abandoned": "after a node failure", `abandoned","reason":"worker w1 reached its time limit`: "after worker w1 reached its time limit",
		`abandoned","reason":"its caller was interrupted`: "after its caller was interrupted", "timeout": "after a timeout"} {
		doc := clitest.DecodeRun(t, clitest.FakeRun(clitest.FakeStep("R1", 1, "retried", "null", "", `{"type":"`+kind+`","retry":2}`, clitest.ValueOK)))
		if got := runview.RetriesNote(doc.Steps["R1:1"], 2); got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}

// Ctrl-C leaves the run in progress, and prints how to resume watching it and how to cancel it.
func TestInterruptedWaitPrintsHints(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, _, stderr := clitest.TerminalApp(n, 24)
	a.Opts.Host = n.Listener.Addr().String()
	c, err := a.Client()
	if err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := waitTree(ctx, a, c, "W1", "Rgood", nil); err != nil {
		t.Fatal(err)
	}
	for _, msg := range []string{human.OneLine(stderr.String()), detachedError(ctx, "Rgood", ctx.Err()).Error()} {
		if !strings.Contains(msg, "'coflux runs inspect --wait Rgood'") || !strings.Contains(msg, "'coflux runs cancel Rgood' stops it") {
			t.Error(msg)
		}
	}
}
