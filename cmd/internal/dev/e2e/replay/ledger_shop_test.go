//go:build e2e

package replay

import (
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// TestLedgerOfShop runs examples/card-payments and variants of it. Each seed is an order: its workflow,
// how it sends requests, and its declines, refunds, redeliveries, lost responses, outages, expired keys,
// unread failures, crashes and cancellations. Each group of orders also has a bad version that is rolled
// back, or else a killed node or a restore, after which one workflow has another signature. Every shipped
// order must be paid exactly once, net of refunds, and with the right amount. No run may succeed without
// its work, and every order must be completed.
func TestLedgerOfShop(t *testing.T) {
	t.Parallel()
	if e2e.LibrariesPython() == "" {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with boto3, httpx, requests and stripe")
	}
	var orders, violations, deadEnds, attended, inDoubt atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d combinations, %d violations, %d dead ends; %d needed an operator, %d for an unknown outcome",
			orders.Load(), violations.Load(), deadEnds.Load(), attended.Load(), inDoubt.Load())
	})
	for seeds := range slices.Chunk(ledgerSeeds(t, 4*ordersPerMesh), ordersPerMesh) {
		t.Run(fmt.Sprintf("%d-%d", seeds[0], seeds[len(seeds)-1]), func(t *testing.T) {
			t.Parallel()
			group := seeds[0] / ordersPerMesh
			s := startShop(t, seeds, group%4 == 3)
			switch group % 4 {
			case 0, 1:
				s.tradeAndRestore(group%4 == 1)
			case 2:
				s.trade(s.killNode)
			case 3:
				s.tradeAndRollBack(group%8 == 3)
			}
			s.forEachOrder(s.complete)
			for _, o := range s.orders {
				orders.Add(1)
				if o.wasAttended {
					attended.Add(1)
				}
				if o.wasInDoubt {
					inDoubt.Add(1)
				}
				problem := s.violation(o.name)
				if problem != "" {
					violations.Add(1)
				} else if problem = o.deadEnd; problem != "" {
					deadEnds.Add(1)
				}
				if problem != "" {
					t.Errorf("%s with %s: %s\n%s", o.name, o.workflow, problem, strings.Join(s.accounts[o.name].log, "\n"))
				}
			}
		})
	}
}

const ordersPerMesh, concurrentOrders = 50, 16

// shop is a mesh, its gateway and its customers.
type shop struct {
	*gateway
	t      *testing.T
	url    string
	port   int // of the providers
	orders []*shopOrder
	// running is held for writing while the node is down.
	running sync.RWMutex
	node    *e2e.Node
	// hasCoupons reports that shop_signature/place has its new parameter.
	hasCoupons bool
	isDeployed bool // instead of served with --repo
}

var shopWorkflows = []string{
	"shop/place", "shop/place", "shop_variants/place_with_fallback", "shop_variants/checkout",
	"shop_variants/place_unless_charged", "shop_variants/place_with_time", "shop_variants/place_with_uuid",
	"shop_variants/place_and_book", "shop_signature/place",
}

// shopSenders start the names of orders. "keyed" and "plain" use the example's client, with and without
// idempotency keys. The others are the libraries of shop_clients.py.
var shopSenders = []string{
	"keyed", "keyed", "keyed", "plain", "plain", "urllib", "requests", "httpx", "stripe", "boto3",
}

type shopOrder struct {
	name, workflow string
	random         *rand.Rand
	last           []string // the card and the address of its last submission
	badRun         string   // on the version that is rolled back
	// wasAttended reports that the operator had to continue one of its runs, and wasInDoubt that they had
	// to find out whether a call had its effect.
	wasAttended, wasInDoubt bool

	mu        sync.Mutex
	cancelled []string // runs
	deadEnd   string
}

func (o *shopOrder) addCancelled(run string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.cancelled, run) {
		o.cancelled = append(o.cancelled, run)
	}
}

func (o *shopOrder) giveUp(reason string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.deadEnd = reason
}

func startShop(t *testing.T, seeds []int, isDeployed bool) *shop {
	s := &shop{t: t, gateway: &gateway{accounts: map[string]*account{}, answered: map[string]answeredRequest{}, started: map[string]time.Time{}}}
	s.isDeployed = isDeployed
	s.port = e2e.FreePorts(t)
	s.awaitEnd = s.awaitExecution
	s.cancel = func(run string) {
		s.running.RLock()
		defer s.running.RUnlock()
		s.node.CLI("runs", "cancel", run)
	}
	for _, seed := range seeds {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		sender := shopSenders[random.IntN(len(shopSenders))]
		o := &shopOrder{name: fmt.Sprint(sender, "-", seed), random: random, last: []string{"visa", "home"},
			workflow: shopWorkflows[random.IntN(len(shopWorkflows))]}
		if sender != "keyed" {
			o.workflow = strings.Replace(o.workflow, "shop/", "shop_variants/", 1)
		}
		s.orders = append(s.orders, o)
		s.accounts[o.name] = &account{
			random:       rand.New(rand.NewPCG(uint64(seed), 1)),
			faults:       random.IntN(4),
			failsBooking: random.IntN(2) == 0,
			provider:     startProvider(t, seed, s.port, s.gateway),
		}
	}
	server := httptest.NewServer(s.gateway)
	t.Cleanup(server.Close)
	s.url = server.URL
	s.startNode(e2e.NewMesh(t))
	faulttest.NoRetry(t)
	return s
}

func (s *shop) startNode(m *e2e.Mesh) {
	for _, name := range []string{"shop_clients.py", "shop_variants.py", "shop_signature.py"} {
		source, err := os.ReadFile(filepath.Join("testdata", "ledger", name))
		m.Must(err)
		m.Write(name, string(source))
	}
	if s.node != nil {
		s.addCoupons(m)
	}
	copyExample(m, "card-payments/services.py", "")
	copyExample(m, "card-payments/shop.py", "\nimport shop_variants\n")
	window := "@task(once_window=" + strconv.Quote(keyLifetime.String()) + ", "
	m.Write("shop.py", strings.NewReplacer("backoff=(1, 60)", "backoff=(0.01, 0.3)", "@task(", window).Replace(m.Read("shop.py")))
	m.Env = append(m.Env, "SERVICES_URL="+s.url, fmt.Sprint("PROVIDER_PORT=", s.port))
	flags := []string{"--python", e2e.LibrariesPython(), "--concurrency", "200"}
	if !s.isDeployed {
		s.node = m.Add(append(flags, "--repo", "shop", "--repo", "shop_variants", "--repo", "shop_signature")...)
		m.Ready()
		return
	}
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop', 'shop_variants', 'shop_signature']\n")
	m.Env = append(m.Env, "HAS_PRICES=1")
	s.node = m.Add(append(flags, "--path", s.t.TempDir())...)
	m.Ready()
	s.node.ExpectCLI("", "deploy", m.Code)
}

// awaitExecution waits until an execution has ended, or the mesh no longer knows it.
func (s *shop) awaitExecution(execution string) {
	run, _, _ := strings.Cut(execution, ":")
	i := strings.LastIndex(execution, ":")
	isRunning := func() bool {
		s.running.RLock()
		defer s.running.RUnlock()
		doc, err := s.node.Client.Run(s.t.Context(), s.node.Mesh.Workspace, run)
		step := doc.Value.Steps[execution[:i]]
		if err != nil || step == nil {
			return false
		}
		attempt, ok := step.Executions[execution[i+1:]]
		return ok && attempt.Result == nil
	}
	for isRunning() {
		time.Sleep(200 * time.Millisecond)
	}
}

// addCoupons inserts a parameter before the card, while the node is down.
func (s *shop) addCoupons(m *e2e.Mesh) {
	m.Write("shop_signature.py", strings.Replace(m.Read("shop_signature.py"), `card=""`, `coupon="", card=""`, 1))
	s.hasCoupons = true
}

func (s *shop) forEachOrder(f func(*shopOrder)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, concurrentOrders)
	for _, o := range s.orders {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(o)
		})
	}
	wg.Wait()
}

// submit starts a run with the card and the address of the last submission.
func (s *shop) submit(o *shopOrder) string {
	s.running.RLock()
	defer s.running.RUnlock()
	module, target, _ := strings.Cut(o.workflow, "/")
	arguments := []any{o.name, orderCents, o.last[0], o.last[1]}
	now := time.Now()
	if s.hasCoupons && module == "shop_signature" {
		arguments = slices.Insert(arguments, 2, any("none"))
	}
	resp, err := s.node.Client.Submit(s.t.Context(), client.SubmitRequest{WorkspaceID: s.node.Mesh.Workspace, Module: module, Target: target,
		Arguments: e2e.Arguments(arguments...)})
	if err != nil {
		s.t.Errorf("submit %s: %v", o.name, err)
	}
	s.noteStart(resp.RunID, now)
	s.logf(o.name, "submitted %s with %v", resp.RunID, o.last)
	return resp.RunID
}

// await returns the outcome of a run, and its error together with the warnings of its last attempt.
func (s *shop) await(o *shopOrder, run string) (result *client.Result, messages string) {
	result, err := e2e.AwaitResult(s.t.Context(), s.node, s.node.Mesh.Workspace, run, 5*time.Minute)
	if err != nil {
		o.giveUp(err.Error())
		return &client.Result{Type: "value"}, ""
	}
	if result.Error != nil {
		messages = strings.Join(append(s.warnings(run), result.Error.Type+": "+result.Error.Message), "\n")
	} else if result.Type == "value" && len(s.effects(o.name, "ship")) == 0 {
		s.update(o.name, func(a *account) { a.problem = "run " + run + " has succeeded without shipping it" })
	} else if result.Type == "value" && strings.HasSuffix(o.workflow, "_and_book") && !s.account(o.name).isBooked {
		s.update(o.name, func(a *account) { a.problem = "run " + run + " has succeeded without booking it" })
	}
	s.logf(o.name, "%s: %s %s", run, result.Type, messages)
	return result, messages
}

// warnings returns those of the last attempt of a run's workflow.
func (s *shop) warnings(run string) []string {
	s.running.RLock()
	defer s.running.RUnlock()
	_, latest := s.node.Mesh.Document(s.node, run).Steps[run+":1"].Latest()
	return latest.Warnings
}

// trade makes the submissions of each order. interrupt is called while a third of them are in progress.
func (s *shop) trade(interrupt func()) {
	s.forEachOrder(func(o *shopOrder) {
		if o == s.orders[len(s.orders)/2] {
			interrupt()
		}
		for range 1 + o.random.IntN(3) {
			o.last = []string{[]string{"visa", "amex", "expired"}[o.random.IntN(3)], []string{"home", "nowhere"}[o.random.IntN(2)]}
			if o.random.IntN(8) == 0 {
				s.account(o.name).provider.crash(func() { time.Sleep(keyLifetime / 2) })
			}
			runs := []string{s.submit(o)}
			if o.random.IntN(4) == 0 { // a redelivery
				runs = append(runs, s.submit(o))
			}
			for _, run := range runs {
				s.await(o, run)
			}
			for _, run := range runs {
				s.attend(o, run)
			}
			if len(o.cancelled) > 0 && o.random.IntN(2) == 0 {
				s.refundIfUnshipped(o)
			}
		}
		s.rerunCancelled(o)
	})
}

func (s *shop) rerunCancelled(o *shopOrder) {
	for reruns := 0; len(o.cancelled) > 0; reruns++ {
		run := o.cancelled[0]
		if reruns == 50 {
			o.giveUp("run " + run + " stays cancelled")
			return
		}
		if o.cancelled = o.cancelled[1:]; s.rerun(o, run) {
			s.attend(o, run)
		}
	}
}

// complete submits a valid order until it has shipped.
func (s *shop) complete(o *shopOrder) {
	o.last = []string{"visa", "home"}
	for range 8 {
		s.attend(o, s.submit(o))
		if s.rerunCancelled(o); len(s.effects(o.name, "ship")) > 0 {
			return
		}
	}
	o.giveUp("it has not shipped")
}

func (s *shop) killNode() {
	s.running.Lock()
	defer s.running.Unlock()
	s.node.HardKill()
	s.addCoupons(s.node.Mesh)
	s.node.Start()
	s.node.Mesh.Ready()
	s.awaitCoupons()
}

// awaitCoupons waits until a restarted node has registered the new parameter.
func (s *shop) awaitCoupons() {
	e2e.Await(s.t, e2e.WaitTimeout, func() string {
		doc, err := s.node.Client.Manifests(s.t.Context(), s.node.Mesh.Workspace)
		if parameters := doc.Value["shop_signature"]["place"].Parameters; err != nil || len(parameters) != 5 {
			return fmt.Sprintf("place has the parameters %v (%v)", parameters, err)
		}
		return ""
	})
}

// tradeAndRestore loses everything after a backup, and then delivers the last submission of each order
// again. If resumesEarly is set, that happens before the operator has the gateway's records.
func (s *shop) tradeAndRestore(resumesEarly bool) {
	backup, position := filepath.Join(s.t.TempDir(), "backup"), 0
	s.trade(func() {
		position = s.position()
		s.node.ExpectCLI("^Saved", "backup", "save", backup)
	})
	s.node.HardKill()
	for _, o := range s.orders { // nothing can keep the restored mesh from repeating these
		s.update(o.name, func(a *account) {
			a.confirmations = slices.DeleteFunc(a.confirmations, func(r gatewayRecord) bool { return r.sequence > position })
		})
	}
	restored := e2e.NewMesh(s.t)
	s.node.ExpectCLI("^Restored", "backup", "restore", backup, "--data-dir", filepath.Join(restored.Dir, "n1"))
	s.running.Lock()
	s.startNode(restored)
	s.running.Unlock()
	s.awaitCoupons()
	if resumesEarly {
		s.node.ExpectCLI("", "resume", "--hold-new-keys")
		s.forEachOrder(func(o *shopOrder) { s.submit(o) })
	}
	s.forEachOrder(func(o *shopOrder) {
		s.logf(o.name, "restored to before record %d", position+1)
		s.reconcile(o, position)
	})
	s.node.ExpectCLI("", "once", "release", "--all", "--yes")
	if !resumesEarly {
		s.node.ExpectCLI("", "resume")
		s.forEachOrder(func(o *shopOrder) { s.submit(o) })
	}
	runs := restored.Runs(s.node)
	s.forEachOrder(func(o *shopOrder) {
		for id, run := range runs {
			if strings.Contains(run.Arguments, `"`+o.name+`"`) && run.Status != "completed" {
				s.attend(o, id)
			}
		}
	})
}
