//go:build e2e

package replay

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// gateway is the payment provider and the carrier of TestLedgerOfShop. Like Stripe, it repeats its
// first response to an idempotency key, and refuses that key with other parameters. It performs every
// request that has no key.
type gateway struct {
	// cancel cancels a run.
	cancel func(run string)

	mu       sync.Mutex
	accounts map[string]*account // by order
	answered map[string]answeredRequest
	sequence int
}

// gatewayRequest is the body of a request.
type gatewayRequest struct{ Order, Card, Address, Payment string }

type answeredRequest struct {
	gatewayRequest
	status int
	id     string
}

// account is what the gateway knows about one order.
type account struct {
	random        *rand.Rand // chooses the faults
	faults        int        // how many are left
	refusesRefund bool       // the next one
	records       []gatewayRecord
	log           []string // for the report of a failure
}

// gatewayRecord is a request that has had its effect, or was refused.
type gatewayRecord struct {
	gatewayRequest
	sequence   int
	action, id string // id is "" after a refusal
	// reference is the idempotency key of the call. The gateway only stores it, for the operator.
	reference string
}

// onceKey returns the key of the call that has caused the record.
func (r gatewayRecord) onceKey() string {
	if r.action == "refund" {
		return "refund:" + r.Payment
	}
	return r.action + ":" + r.Order
}

var gatewayFaults = []string{"lose-before", "lose-after", "lose-after", "crash-before", "crash-after", "cancel-before", "cancel-after"}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req gatewayRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return // its sender was killed
	}
	action := strings.TrimPrefix(r.URL.Path, "/")
	if action == "status" {
		order, _, _ := strings.Cut(req.Payment, "_")
		fmt.Fprintf(w, `{"shipped": %t}`, slices.ContainsFunc(g.effects(order, "ship"), func(r gatewayRecord) bool { return r.Payment == req.Payment }))
		return
	}
	answer, fault := g.answer(action, req, r.Header)
	switch kind, _, _ := strings.Cut(fault, "-"); kind {
	case "lose":
		panic(http.ErrAbortHandler)
	case "crash":
		w.Header().Set("Crash", "yes")
	case "cancel":
		g.cancel(r.Header.Get("Run"))
		<-r.Context().Done()
	default:
		w.WriteHeader(answer.status)
		fmt.Fprintf(w, `{"id": %q, "error": "refused"}`, answer.id)
	}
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
	if action == "refund" && a.faults > 0 && a.random.IntN(3) == 0 {
		a.refusesRefund = true
		a.faults--
	}
	switch first, isRepeated := g.answered[key]; {
	case strings.HasSuffix(fault, "-before"):
	case isRepeated && first.gatewayRequest != req:
		answer.status = http.StatusConflict
	case isRepeated:
		answer = first
	default:
		if answer = g.performLocked(action, req, header.Get("Reference")); key != "" {
			g.answered[key] = answer
		}
	}
	a.log = append(a.log, fmt.Sprintf("gateway: %s %v from %s with %.6s: %d %s %s", action, req, header.Get("Run"), header.Get("Reference"), answer.status, answer.id, fault))
	return answer, fault
}

func (g *gateway) performLocked(action string, req gatewayRequest, reference string) answeredRequest {
	g.sequence++
	answer := answeredRequest{req, http.StatusPaymentRequired, ""}
	a := g.accounts[req.Order]
	if action == "refund" && reference != "" && a.refusesRefund {
		a.refusesRefund = false
	} else if req.Card != "expired" && req.Address != "nowhere" {
		answer.status, answer.id = http.StatusOK, fmt.Sprintf("%s_%s%d", req.Order, action, g.sequence)
	}
	a.records = append(a.records, gatewayRecord{req, g.sequence, action, answer.id, reference})
	return answer
}

// refundByHand refunds a payment without the mesh.
func (g *gateway) refundByHand(order, payment string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.performLocked("refund", gatewayRequest{Order: order, Payment: payment}, "")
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

// violation is the oracle. It describes how the money of an order is wrong, or returns "".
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
	return ""
}
