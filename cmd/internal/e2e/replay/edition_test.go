//go:build e2e

package replay

import (
	_ "embed" // for editionModule
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

//go:embed testdata/edition/shop.py
var editionModule string

// editionShop is a node with the project in testdata/edition, and the file of its effects.
type editionShop struct {
	*e2e.Node
	log string
}

func startEditionShop(t *testing.T) *editionShop {
	t.Helper()
	m := e2e.StartMesh(t, 1)
	s := &editionShop{m.Running()[0], filepath.Join(m.Dir, "shop.log")}
	s.deploy()
	return s
}

// deploy deploys the project after replacing pairs of texts.
func (s *editionShop) deploy(edits ...string) {
	s.Mesh.T.Helper()
	source := strings.NewReplacer(edits...).Replace(editionModule)
	s.ExpectCLI(``, "deploy", s.Mesh.WriteProject("shop", map[string]string{"shop.py": source, "pyproject.toml": "[tool.coflux]\nedition = \"2027\"\n"}))
}

// expectEffects waits for the effects since its last call.
func (s *editionShop) expectEffects(want string) {
	s.Mesh.T.Helper()
	e2e.Await(s.Mesh.T, e2e.WaitTimeout, func() string {
		if text, _ := os.ReadFile(s.log); strings.Join(strings.Fields(string(text)), " ") != want {
			return "the effects are " + string(text) + ", not " + want
		}
		return ""
	})
	s.Mesh.Must(os.WriteFile(s.log, nil, 0o600))
}

// advice returns the arguments of the command in a run's output that starts with a pattern.
func (s *editionShop) advice(run, pattern string) []string {
	s.Mesh.T.Helper()
	out := s.CLI("runs", "inspect", run).String()
	found := regexp.MustCompile(`'coflux (` + pattern + `[^']*)'`).FindStringSubmatch(out)
	if found == nil {
		s.Mesh.T.Fatalf("no command %q in: %s", pattern, out)
	}
	return strings.Fields(strings.Replace(found[1], "VALUE", `"paid"`, 1))
}

func TestEditionStopsAtUnknownOutcome(t *testing.T) {
	t.Parallel()
	s := startEditionShop(t)
	for _, how := range []string{"doubt", "crash", "keyed"} {
		run := e2e.SubmitNoWait(s.Node, "shop/order", s.log, how)
		s.AwaitFailure(run, "the outcome of a call is unknown")
		s.expectEffects("charge")
		if how != "keyed" { // a later call is not run, and stops its caller too
			s.AwaitFailure(e2e.SubmitNoWait(s.Node, "shop/plain", s.log, how), "the outcome of a call is unknown")
		}
		rerun := s.advice(run, "runs rerun")
		s.ExpectCLI(``, s.advice(run, "runs repair")...)
		s.CLI(rerun...)
		s.ExpectResult(run, `"paid"`)
		s.expectEffects("ship")
	}
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/plain", s.log, "error"), `"released"`)
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/reconciling", s.log), `"released"`)
	s.expectEffects("charge release charge release")
}

func TestEditionStopsAtDoubtfulExceptions(t *testing.T) {
	t.Parallel()
	s := startEditionShop(t)
	for how, effects := range map[string]string{"reset": "charge", "reset with key": "charge charge", "late bug": "charge"} {
		run := e2e.SubmitNoWait(s.Node, "shop/retrying", s.log, how)
		s.AwaitFailure(run, "the outcome of a call is unknown")
		s.expectEffects(effects)
		s.ExpectCLI(``, s.advice(run, "runs repair")...)
		s.ExpectResult(run, `"paid"`)
		s.expectEffects("ship")
	}
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/retrying", s.log, "early bug"), `"released"`)
	s.expectEffects("charge charge release")

	// Each cause has its own group, so that a bad deploy does not hide behind an earlier crash.
	for _, how := range []string{"crash", "second reset"} {
		s.AwaitFailure(e2e.SubmitNoWait(s.Node, "shop/retrying", s.log, how), "the outcome of a call is unknown")
	}
	s.AwaitMention(`"groupCount": 2`, "failures", "-o", "json")
}

func TestEditionCleanup(t *testing.T) {
	t.Parallel()
	s := startEditionShop(t)
	for _, c := range []struct{ workflow, how, remedy, effects string }{
		{"order", "hang", "forget", "release"},
		{"order", "hang with key", "forget", "release"},
		{"order", "repaired with key", "repair", "release"},
		{"direct", "repaired", "repair", "release"},
		{"parent", "nested", "repair", "release release"},
		{"refunding", "refunded", "repair", "refund"},
		{"refunding", "recorded", "record", "refund"},
	} {
		run := e2e.SubmitNoWait(s.Node, "shop/"+c.workflow, s.log, c.how)
		s.expectEffects("charge")
		s.ExpectCLI(``, "runs", "cancel", run)
		s.AwaitMention("The clean-up was stopped", "runs", "inspect", run)
		s.AwaitMention("charge:"+c.how, "failures")
		s.expectEffects("")
		s.AwaitMention("CleanupFailed", "failures")
		switch c.remedy {
		case "forget":
			s.ExpectCLI(``, "once", "forget", "--yes", "--undone", "charge:"+c.how)
			s.CLI(s.advice(run, "runs rerun")...)
		case "record":
			s.ExpectCLI(``, "once", "record", "--value", "paid", "charge:"+c.how)
			s.ExpectCLI(``, "failures", "retry", "--all", "--yes")
		default:
			s.CLI(s.advice(run, "runs repair")...)
		}
		s.expectEffects(c.effects)
		s.AwaitMention("No open failures", "failures")
	}

	run := e2e.SubmitNoWait(s.Node, "shop/unguarded", s.log, "unguarded with key")
	s.expectEffects("charge")
	s.ExpectCLI(``, "runs", "cancel", run)
	s.AwaitMention(run, "runs", "list", "--status", "cancelled")
	if out := s.CLI("runs", "inspect", run).String(); strings.Contains(out, "clean-up") {
		t.Error(out)
	}
	s.AwaitMention("charge:unguarded with key", "failures")

	run = e2e.SubmitNoWait(s.Node, "shop/idle", s.log)
	s.expectEffects("idle")
	awaitRelease(s.Node, run)
	s.ExpectCLI(``, "runs", "cancel", run)
	s.AwaitMention(run, "runs", "list", "--status", "cancelled")
	if out := s.CLI("runs", "inspect", run).String(); strings.Contains(out, "no clean-up call") {
		t.Error(out)
	}
}

func TestEditionRetryAfter(t *testing.T) {
	t.Parallel()
	s := startEditionShop(t)
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/fetch", s.Mesh.Dir), "101")
}

func TestEditionHasNoExemption(t *testing.T) {
	t.Parallel()
	const second, bug = `note(log, "second")  # edited`, `raise ValueError("a bug")  # fixed`
	s := startEditionShop(t)
	for _, c := range []struct{ edited, remedy, effects string }{
		{`note(log, "second"); mail(log, "added")`, "", "added"},
		{`mail(log, "inserted"); ` + second, "--accept ", "inserted"},
		{`note(log, "changed")`, "--accept ", "changed"},
		{`note(log, "changed")`, "--reuse ", ""},
		{`mail(log, "replaced")`, "--accept-changes ", "replaced"},
		{`pass`, "--accept-changes ", ""},
	} {
		s.deploy()
		run := e2e.SubmitNoWait(s.Node, "shop/changing", s.log)
		s.AwaitFailure(run, "a bug")
		s.expectEffects("first second")
		s.deploy(second, c.edited, bug, "return 1")
		if s.CLI("runs", "rerun", run); c.remedy != "" {
			s.AwaitFailure(run, "its code has changed")
			s.expectEffects("")
			s.advice(run, "runs rerun --same-version")
			if c.remedy == "--accept-changes " {
				s.CLI("runs", "rerun", "--accept-changes", run)
			} else {
				s.CLI(s.advice(run, "runs rerun "+c.remedy)...)
			}
		}
		s.ExpectResult(run, "1")
		s.expectEffects(c.effects)
	}
}
