//go:build e2e

package replay

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// gateway is the payment provider and the carrier of TestLedgerOfShop. Like Stripe, it repeats its
// first response to an idempotency key, and refuses that key with other parameters, until it forgets the
// key. It performs every request that has no key.
type gateway struct {
	// cancel cancels a run.
	cancel func(run string)
	// awaitEnd waits until an execution has ended.
	awaitEnd func(execution string)

	mu       sync.Mutex
	accounts map[string]*account // by order
	answered map[string]answeredRequest
	sequence int
	started  map[string]time.Time // when each run was submitted
}

// keyLifetime is the once_window of the shop's tasks, and how long the gateway remembers a key.
const keyLifetime = time.Second

// gatewayRequest is the body of a request.
type gatewayRequest struct {
	Order, Card, Address, Payment, Run string
	Cents                              int
}

// orderCents is the right amount of every order.
const orderCents = 2500

type answeredRequest struct {
	gatewayRequest
	status int
	id     string
	// first and last are the times of the requests with its key.
	first, last time.Time
}

// account is what the gateway knows about one order.
type account struct {
	random        *rand.Rand // chooses the faults
	faults        int        // how many are left
	refusesRefund bool       // the next one
	records       []gatewayRecord
	confirmations []gatewayRecord // one for each call
	provider      *provider
	guardRemoved  bool
	isBooked      bool
	failsBooking  bool     // the next one
	isAtCustoms   bool     // a run has begun to wait for its clearance
	problem       string   // a violation that the records do not show
	log           []string // for the report of a failure
}

// gatewayRecord is a request that has had its effect, or was refused.
type gatewayRecord struct {
	gatewayRequest
	sequence   int
	action, id string // id is "" after a refusal
	// reference is the idempotency key of the call. The gateway only stores it, for the operator.
	reference string
	run       string // that has sent the request
}

// onceKey returns the key of the call that has caused the record.
func (r gatewayRecord) onceKey() string {
	if r.action == "refund" {
		return "refund:" + r.Payment
	}
	return r.action + ":" + r.Order
}

// gatewayFaults strike before or after the effect of a request.
var gatewayFaults = []string{
	"lose-before", "lose-after", "lose-after", // the connection is closed
	"down-before", "down-after", // and new ones are refused until the attempt has ended
	"busy-after", "busy-before", "timeout-after", "stuck-after", // the response is 503, 504 or 500
	"crash-before", "crash-after", "cancel-before", "cancel-after",
}

var actionPattern = regexp.MustCompile(`charge|ship|refund|status|guard|confirm|book|customs`)

func runOf(header http.Header) string {
	run, _, _ := strings.Cut(header.Get("Execution"), ":")
	return run
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req gatewayRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return // its sender was killed
	}
	action := actionPattern.FindString(r.URL.Path)
	if action == "status" {
		order, _, _ := strings.Cut(req.Payment, "_")
		fmt.Fprintf(w, `{"shipped": %t}`, slices.ContainsFunc(g.effects(order, "ship"), func(r gatewayRecord) bool { return r.Payment == req.Payment }))
		return
	}
	if action == "guard" || action == "confirm" {
		fmt.Fprintf(w, `{"charged": %t}`, g.answerWithoutFaults(action, req, r.Header.Get("Reference")))
		return
	}
	if action == "customs" {
		g.update(req.Order, func(a *account) { a.isAtCustoms = true })
		fmt.Fprint(w, "{}")
		return
	}
	if action == "book" {
		g.book(w, req.Order)
		return
	}
	answer, fault := g.answer(action, req, r.Header)
	switch kind, _, _ := strings.Cut(fault, "-"); kind {
	case "lose":
		panic(http.ErrAbortHandler)
	case "crash":
		w.Header().Set("Crash", "yes")
		fmt.Fprint(w, "{}")
	case "down":
		execution := r.Header.Get("Execution")
		g.account(req.Order).provider.crash(func() { g.awaitEnd(execution) })
	case "busy", "timeout":
		w.WriteHeader(map[string]int{"busy": http.StatusServiceUnavailable, "timeout": http.StatusGatewayTimeout}[kind])
		fmt.Fprint(w, `{"error": {"message": "try again"}}`)
	case "cancel":
		g.cancel(runOf(r.Header))
		<-r.Context().Done()
	default:
		w.WriteHeader(answer.status)
		fmt.Fprintf(w, `{"id": %q, "error": {"message": "refused"}}`, answer.id)
	}
}

// book records that an order was booked, unless that fails.
func (g *gateway) book(w http.ResponseWriter, order string) {
	g.update(order, func(a *account) {
		if a.failsBooking {
			w.WriteHeader(http.StatusInternalServerError)
		}
		a.isBooked = a.isBooked || !a.failsBooking
		a.failsBooking = false
	})
	fmt.Fprint(w, "{}")
}

// answerWithoutFaults records a confirmation, or reports whether the guard of a run lets it return.
func (g *gateway) answerWithoutFaults(action string, req gatewayRequest, reference string) (charged bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.accounts[req.Order]
	if action == "guard" {
		return !a.guardRemoved && slices.ContainsFunc(a.records, func(r gatewayRecord) bool { return r.run == req.Run && r.id != "" })
	}
	switch i := slices.IndexFunc(a.confirmations, func(r gatewayRecord) bool { return r.Run == req.Run }); {
	case i < 0:
		g.sequence++
		a.confirmations = append(a.confirmations, gatewayRecord{gatewayRequest: req, sequence: g.sequence, reference: reference})
	case a.confirmations[i].reference != reference:
		a.problem = "run " + req.Run + " has confirmed it twice"
	}
	return false
}

// forgetIfExpiredLocked forgets a key if the task of a request has certainly started after its lifetime.
// The time of the request itself would make the test depend on the load.
func (g *gateway) forgetIfExpiredLocked(key, run string) {
	answer, ok := g.answered[key]
	if !ok {
		return
	}
	if expiry := answer.first.Add(keyLifetime); answer.last.After(expiry) || g.started[run].After(expiry) {
		delete(g.answered, key)
		return
	}
	answer.last = time.Now()
	g.answered[key] = answer
}

// answer processes a request, unless the fault that it returns strikes before.
func (g *gateway) answer(action string, req gatewayRequest, header http.Header) (answer answeredRequest, fault string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a, key := g.accounts[req.Order], header.Get("Idempotency-Key")
	if a.faults > 0 && a.random.IntN(3) == 0 {
		fault = gatewayFaults[a.random.IntN(len(gatewayFaults))]
		a.faults--
	}
	// boto3 would repeat the effect by itself, which no engine can prevent.
	isRepeatable := slices.Contains([]string{"lose-after", "timeout-after", "stuck-after"}, fault)
	if isRepeatable && strings.HasPrefix(req.Order, "boto3") {
		fault = "down-after"
	}
	if action == "charge" && req.Cents != orderCents {
		a.problem = fmt.Sprintf("it was charged %d cents", req.Cents)
	}
	if action == "refund" && a.faults > 0 && a.random.IntN(3) == 0 {
		a.refusesRefund = true
		a.faults--
	}
	if req.Card != "" && !slices.Contains([]string{"visa", "amex", "expired", "backup"}, req.Card) || action == "ship" && req.Address == "" {
		a.problem = fmt.Sprintf("%v has its values in the wrong fields", req)
	}
	if key == header.Get("Reference") { // a library's own key is never used for long
		g.forgetIfExpiredLocked(key, runOf(header))
	}
	switch first, isRepeated := g.answered[key]; {
	case strings.HasSuffix(fault, "-before"):
	case isRepeated && first.gatewayRequest != req:
		answer.status = http.StatusConflict
	case isRepeated:
		answer = first
	default:
		answer = g.performLocked(action, req, header.Get("Reference"), runOf(header))
		if fault == "stuck-after" { // the error is saved, like any other response
			answer.status = http.StatusInternalServerError
		}
		if answer.first = time.Now(); key != "" {
			g.answered[key] = answer
		}
	}
	a.log = append(a.log, fmt.Sprintf("gateway: %s %v from %s with %.6s: %d %s %s",
		action, req, header.Get("Execution"), header.Get("Reference"), answer.status, answer.id, fault))
	return answer, fault
}

func (g *gateway) performLocked(action string, req gatewayRequest, reference, run string) answeredRequest {
	g.sequence++
	answer := answeredRequest{gatewayRequest: req, status: http.StatusPaymentRequired}
	a := g.accounts[req.Order]
	if action == "refund" && reference != "" && a.refusesRefund {
		a.refusesRefund = false
	} else if req.Card != "expired" && req.Address != "nowhere" {
		answer.status, answer.id = http.StatusOK, fmt.Sprintf("%s_%s%d", req.Order, action, g.sequence)
	}
	a.records = append(a.records, gatewayRecord{req, g.sequence, action, answer.id, reference, run})
	return answer
}

// refundByHand refunds a payment without the mesh.
func (g *gateway) refundByHand(order, payment string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.performLocked("refund", gatewayRequest{Order: order, Payment: payment}, "", "")
}

// update changes the account of an order.
func (g *gateway) update(order string, change func(*account)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(g.accounts[order])
}

// account returns a copy of the account of an order.
func (g *gateway) account(order string) (result account) {
	g.update(order, func(a *account) { result = *a })
	return result
}

// noteStart records a time before which no task of a run has started.
func (g *gateway) noteStart(run string, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.started[run] = at
}

// position returns the sequence number of the last record.
func (g *gateway) position() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sequence
}

func (g *gateway) records(order string) []gatewayRecord {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.accounts[order].records)
}

// effects returns the requests of one kind that have had their effect.
func (g *gateway) effects(order, action string) []gatewayRecord {
	return slices.DeleteFunc(g.records(order), func(r gatewayRecord) bool { return r.action != action || r.id == "" })
}

func (g *gateway) logf(order, format string, args ...any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.accounts[order].log = append(g.accounts[order].log, fmt.Sprintf(format, args...))
}

// unrefunded returns the last payment of an order that has not been refunded, or "".
func (g *gateway) unrefunded(order string) (payment string) {
	refunds := g.effects(order, "refund")
	for _, charge := range g.effects(order, "charge") {
		if !slices.ContainsFunc(refunds, func(r gatewayRecord) bool { return r.Payment == charge.id }) {
			payment = charge.id
		}
	}
	return payment
}

// violation is the oracle. It describes what is wrong with an order, or returns "".
func (g *gateway) violation(order string) string {
	balances, total := map[string]int{}, 0
	for _, charge := range g.effects(order, "charge") {
		balances[charge.id]++
		total++
	}
	for _, refund := range g.effects(order, "refund") {
		total--
		if balances[refund.Payment]--; balances[refund.Payment] < 0 {
			return refund.Payment + " was refunded twice"
		}
	}
	if shipments := len(g.effects(order, "ship")); shipments > 1 || shipments == 1 && total != 1 {
		return fmt.Sprintf("it has shipped %d times, and was paid %d times, net of refunds", shipments, total)
	}
	return g.accounts[order].problem
}
