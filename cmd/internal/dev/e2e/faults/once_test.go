//go:build e2e

package faults

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const shopFlows = `
import os

import coflux
from coflux import task, workflow


@task(once="charge:{order}")
def charge(order):
    with open(LEDGER, "a") as ledger:
        print(order, file=ledger)
    return "paid"


@workflow(strict=True)
def pay(order):
    return charge(order)


@workflow(strict=True)
def renew(order):
    while not os.path.exists(LEDGER + "." + order):
        coflux.sleep(1)
    return pay(order)
`

// shop is a ledger of charges that outlives its meshes.
type shop struct {
	t      *testing.T
	ledger string
}

func newShop(t *testing.T) shop { return shop{t, filepath.Join(t.TempDir(), "ledger")} }

func (s shop) newMesh() *e2e.Mesh {
	m := e2e.NewMesh(s.t)
	m.Write("shop.py", strings.ReplaceAll(shopFlows, "LEDGER", strconv.Quote(s.ledger)))
	return m
}

// makeDue lets the renewal of an order proceed to its charge.
func (s shop) makeDue(order string) {
	if err := os.WriteFile(s.ledger+"."+order, nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s shop) expectCharges(want ...string) {
	s.t.Helper()
	data, _ := os.ReadFile(s.ledger)
	if got := slices.Sorted(strings.FieldsSeq(string(data))); !slices.Equal(got, want) {
		s.t.Fatalf("the ledger has %v, want %v", got, want)
	}
}

// TestRestoreHoldsOnceCalls restores a backup from before the mesh's first charge.
func TestRestoreHoldsOnceCalls(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	m := s.newMesh()
	n := m.Add("--repo", "shop")
	m.Ready()
	runs := map[string]string{}
	for _, order := range []string{"charged", "refunded", "unpaid", "unwanted"} {
		runs[order] = e2e.SubmitNoWait(n, "shop/renew", order)
	}
	backup := filepath.Join(m.Dir, "shop.backup")
	n.ExpectCLI(`^Saved`, "backup", "save", backup)
	for _, order := range []string{"charged", "refunded"} {
		s.makeDue(order)
		n.ExpectResult(runs[order], `"paid"`)
	}
	n.HardKill()

	m = s.newMesh()
	n.ExpectCLI(`\n\nIf you use once=, keys since .* UTC may be missing: see 'coflux once missing'. Runs that were unfinished: R\w+`, "backup", "restore", backup, "--data-dir", filepath.Join(m.Dir, "n1"))
	n = m.Add("--repo", "shop")
	m.Ready()
	n.ExpectCLI(`(?s)unfinished: 4.*`+runs["charged"]+`.*once record.*forget --undone.*once release --all`, "once", "missing")
	n.ExpectCLI(`new runs are held too`, "resume", "--hold-new-keys")
	s.makeDue("unpaid")
	s.makeDue("unwanted")
	redelivered := e2e.SubmitNoWait(n, "shop/pay", "charged")
	n.AwaitMention("Held calls: 5", "once", "missing")
	n.ExpectCLI(`(?s)charge:charged +held.*charge:refunded +held.*charge:unpaid +held`, "once", "list", "--status", "held")
	n.ExpectCLI(`is held.*coflux once release 'charge:unpaid'`, "why", runs["unpaid"])
	if o := n.CLI("doctor"); o.Status == 0 || !strings.Contains(o.Stdout, runs["unpaid"]) {
		t.Error(o)
	}
	s.expectCharges("charged", "refunded")

	n.ExpectCLI("", "once", "record", "charge:charged", "--value", `"recorded"`)
	n.ExpectResult(runs["charged"], `"recorded"`)
	n.ExpectResult(redelivered, `"recorded"`)
	n.ExpectOutput(0, "once release 'charge:refunded'", "once", "forget", "--undone", "charge:refunded")
	n.ExpectCLI("", "once", "release", "charge:refunded")
	n.ExpectResult(runs["refunded"], `"paid"`)
	keys := filepath.Join(m.Dir, "keys.txt")
	m.Must(os.WriteFile(keys, []byte("charge:unpaid\r\n"), 0o600))
	n.ExpectCLI("^Released 1 key, with 1 held call", "once", "release", "--file", keys)
	n.ExpectResult(runs["unpaid"], `"paid"`)
	n.ExpectCLI("", "runs", "cancel", runs["unwanted"])
	n.AwaitMention("Held calls: 0", "once", "missing")
	n.ExpectCLI("The hold has ended", "once", "release", "--all", "--yes")
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/pay", "new"), `"paid"`)
	n.ExpectCLI("^No keys are missing", "once", "missing")
	n.ExpectCLI(`release_once_keys.*charge:unpaid`, "audit")
	s.expectCharges("charged", "new", "refunded", "refunded", "unpaid")
}

// TestRecoverHoldsOnceCalls recovers from a node that was off while the others made a charge.
func TestRecoverHoldsOnceCalls(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	m := s.newMesh()
	for range 3 {
		m.Add("--repo", "shop")
	}
	m.Ready()
	leader := m.Leader()
	survivor := m.Others(leader)[0]
	leader.ExpectResult(e2e.SubmitNoWait(leader, "shop/pay", "early"), `"paid"`)
	charged, unpaid := e2e.SubmitNoWait(leader, "shop/renew", "charged"), e2e.SubmitNoWait(leader, "shop/renew", "unpaid")
	survivor.AwaitMention(unpaid, "runs", "list")
	survivor.GracefulStop()
	s.makeDue("charged")
	leader.ExpectResult(charged, `"paid"`)
	for _, n := range m.Others(survivor) {
		n.HardKill()
	}

	o := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", "recover", "--data-dir", survivor.Dir, "--apply")
	if !regexp.MustCompile(`(?s)keys of once= since .* may be missing.*` + charged + `.*` + unpaid + `.*once release --all`).MatchString(o.Stdout) {
		t.Fatal(o)
	}
	survivor.Start()
	survivor.AwaitMention(charged, "once", "missing")
	survivor.ExpectCLI(`(?s)^Resumed.*`+charged+`.*New runs are not held`, "resume")
	s.makeDue("unpaid")
	survivor.AwaitMention("Held calls: 2", "once", "missing")
	survivor.HardKill()
	survivor.Start()
	survivor.AwaitMention("Held calls: 2", "once", "missing")
	survivor.ExpectResult(e2e.SubmitNoWait(survivor, "shop/pay", "new"), `"paid"`)
	survivor.ExpectCLI("", "once", "record", "charge:charged", "--value", `"recorded"`)
	survivor.ExpectCLI("^Released 1 held call", "once", "release", "--all", "--yes")
	survivor.ExpectResult(charged, `"recorded"`)
	survivor.ExpectResult(unpaid, `"paid"`)
	s.expectCharges("charged", "early", "new", "unpaid")
}
