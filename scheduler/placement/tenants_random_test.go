package placement_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// tenantModel follows the queued runs of a tenantQueue.
type tenantModel struct {
	*tenantQueue
	queued []string // in the order of submission
	// overtaken has the tenants that have started since a run arrived as its tenant's only one.
	overtaken map[string]string
}

func (m *tenantModel) firstOf(tenant string) int {
	return slices.IndexFunc(m.queued, func(id string) bool { return m.names[id] == tenant })
}

func (m *tenantModel) dropEnded() {
	m.queued = slices.DeleteFunc(m.queued, func(id string) bool { return m.Execution(id).Result != nil })
}

func (m *tenantModel) add(tenant string, expires int64) {
	id := m.submit(nil, tenant, func(r *core.SubmitRun) { r.Expires = expires })
	if m.firstOf(tenant) < 0 {
		m.overtaken[id] = ""
	}
	m.queued = append(m.queued, id)
}

func (m *tenantModel) startOne() {
	tenant := m.start(1, 1)
	m.dropEnded()
	if len(m.queued) == 0 && tenant == "" {
		return
	}
	i := m.firstOf(tenant)
	if i < 0 {
		m.Fatalf("started %q, while %d runs are queued", tenant, len(m.queued))
	}
	e := m.Execution(m.queued[i])
	if isLate := e.Job.Expires > 0 && e.ExpiresAt() <= m.Now; isLate || e.Session == "" {
		m.Fatalf("the first run of %s has started late, or was overtaken: %+v", tenant, e)
	}
	m.queued = slices.Delete(m.queued, i, i+1)
	for _, id := range m.queued {
		earlier, isNewcomer := m.overtaken[id]
		if !isNewcomer {
			continue
		}
		if strings.Contains(earlier, tenant) {
			m.Fatalf("the only run of %s has waited for %s", m.names[id], earlier+tenant)
		}
		m.overtaken[id] += tenant
	}
}

// No slot stays idle, each tenant's runs start in order and in time, and a tenant with nothing
// queued waits for at most one run of each other tenant.
func TestTenantsWithRandomCancellationsAndExpiry(t *testing.T) {
	t.Parallel()
	const tenants = "aaaaaabbbcde"
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := &tenantModel{tenantQueue: newTenantQueue(t), overtaken: map[string]string{}}
		for range 150 {
			switch action := rng.IntN(10); {
			case action < 6:
				m.add(string(tenants[rng.IntN(len(tenants))]), int64(rng.IntN(2)*rng.IntN(60)))
			case action == 6 && len(m.queued) > 0:
				m.Occupy("S1", tenantSlots, 0)
				m.OK(&runs.Cancel{Workspace: m.workspace, Execution: m.queued[rng.IntN(len(m.queued))]})
			default:
				m.startOne()
			}
			m.dropEnded()
		}
	}
}
